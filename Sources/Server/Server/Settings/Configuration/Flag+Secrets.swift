/// Keeps passwords and tokens out of errors and logs, which are shared more widely than the settings.
extension Flag {
    private static let secretNames: Set<String> = [
        "auth-token", "discovery", "discovery-password", "discovery-token", "discovery-user", "initial-cluster-token",
        "join",
    ]

    /// True if the value is a secret, or if people put one there by mistake.
    var isSecret: Bool { Self.secretNames.contains(name) }

    /// The value as a message may show it.
    func shown(_ value: String) -> String { isSecret || Self.mayHavePassword(value) ? "(hidden)" : value }

    /// Replaces the error about a list of URLs if it may quote a password.
    static func error(about urls: String, _ description: String) -> ConfigurationError {
        ConfigurationError(mayHavePassword(urls) ? "a URL must not contain a user or a password" : description)
    }

    /// The URL without the user and the password before its host.
    static func withoutPassword(_ url: String) -> String {
        guard let at = url.lastIndex(of: "@") else { return url }
        let scheme = ["https://", "http://"].first(where: url.hasPrefix) ?? ""
        return scheme + url[url.index(after: at)...]
    }

    private static func mayHavePassword(_ value: String) -> Bool { value.utf8.contains(UInt8(ascii: "@")) }
}
