/// The kind of token that users get when they authenticate: `--auth-token`.
enum TokenKind: Sendable {
    /// Random strings that the members remember.
    case simple
    /// Signed JSON Web Tokens, which the members need not store.
    case jwt(JSONWebTokens)

    /// Reads the options, and the keys that they name.
    ///
    /// - Parameter text: `simple`, or `jwt` and its options, separated by commas.
    init(_ text: String) throws(ConfigurationError) {
        let parts = text.split(separator: ",", omittingEmptySubsequences: false).map(String.init)
        switch parts[0] {
        case "jwt":
            var options: [String: String] = [:]
            for part in parts.dropFirst() {
                let pair = part.split(separator: "=", omittingEmptySubsequences: false).map(String.init)
                guard pair.count == 2, options.updateValue(pair[1], forKey: pair[0]) == nil else {
                    throw ConfigurationError("--auth-token: invalid option \"\(part)\"")
                }
            }
            self = .jwt(try JSONWebTokens(options))
        default: self = .simple
        }
    }
}
