extension StringProtocol {
    /// The text without white space at both ends. An accent that follows a space stays.
    package var trimmed: String {
        var rest = Substring(self).unicodeScalars.drop { $0.properties.isWhitespace }
        while rest.last?.properties.isWhitespace == true { rest = rest.dropLast() }
        return String(rest)
    }
}
