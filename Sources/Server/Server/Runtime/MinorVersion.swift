/// A version without its patch number.
struct MinorVersion: Equatable, Sendable {
    let major: Int
    let minor: Int

    var previous: MinorVersion { MinorVersion(major: major, minor: minor - 1) }
    var short: String { "\(major).\(minor)" }
    var full: String { short + ".0" }
}

extension MinorVersion {
    /// Parses `3.6`, or a semantic version such as `3.6.1-rc.0`.
    init?(_ text: String) {
        let core = text.prefix { $0 != "-" && $0 != "+" }
        let numbers = core.split(separator: ".", omittingEmptySubsequences: false).map { Int($0) }

        let hasValidShape = numbers.count == 3 || (numbers.count == 2 && core == text)
        guard hasValidShape, !numbers.contains(nil),
            let major = numbers[0], let minor = numbers[1]
        else { return nil }
        self.init(major: major, minor: minor)
    }
}
