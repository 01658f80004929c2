import MartletPrimitives
import MartletTransport

/// Spellings that etcd refuses, but with which Martlet 0.1.0 starts. Its command lines must keep working.
extension Flag {
    /// The flags that have no effect in 0.1.0, and take any value or none there.
    private static let tolerantNames: Set<String> = [
        "auth-token-ttl", "bcrypt-cost", "compact-hash-check-time", "compaction-batch-limit",
        "compaction-sleep-interval", "corrupt-check-time", "cors", "discovery-cacert", "discovery-cert",
        "discovery-dial-timeout", "discovery-insecure-skip-tls-verify", "discovery-insecure-transport",
        "discovery-key", "discovery-password", "discovery-request-timeout", "discovery-user", "enable-grpc-gateway",
        "experimental-compact-hash-check-enabled", "experimental-initial-corrupt-check",
        "experimental-stop-grpc-service-on-defrag", "host-whitelist", "log-rotation-config-json", "max-snapshots",
        "socket-reuse-address", "v2-deprecation", "warning-apply-duration", "warning-unary-request-duration",
    ]

    /// True if a wrong or missing value is only a warning.
    var isTolerant: Bool {
        if case .ignored = effect { true } else { Self.tolerantNames.contains(currentName) }
    }

    /// Takes the flag's value from the words that follow it without `=`. Returns nil if it is missing.
    func takeValue(from words: inout ArraySlice<String>) -> String? {
        if form == .boolean {
            guard let next = words.first, !next.hasPrefix("-"), isTolerant || Self.truth(of: next) != nil else {
                return "true"
            }
        } else if isTolerant {
            // An empty variable in a script leaves the flag without a value. The next flag must not be lost to it.
            guard let next = words.first else { return "" }
            let name = String(next.drop { $0 == "-" }.prefix { $0 != "=" })
            if next.hasPrefix("-"), FlagTable.flag(name) != nil || name == "config-file" { return "" }
        }

        return words.popFirst()
    }

    /// Tidies a list of URLs, or of `name=URL`: drops empty parts and a slash after the port.
    ///
    /// - Parameter emptyHost: replaces a missing host.
    static func tidy(urls text: String, emptyHost: String = "") -> String {
        text.split(separator: ",").map { part in
            var url = part.trimmed
            // Only HTTP URLs are changed, because the path of a Unix socket has no host or port.
            let components = url.split(atByte: "/", omittingEmptySubsequences: false)
            guard components.count >= 3, ["http:", "https:"].contains(where: components[0].lowercased().hasSuffix)
            else {
                return url
            }

            if components[2].hasPrefix(":") { url.insert(contentsOf: emptyHost, at: components[2].startIndex) }
            if components.count == 4, components[3].isEmpty { url.removeLast() }
            return url
        }.joined(separator: ",")
    }

    /// A flag with URLs by which others reach the member.
    static func advertisedURLs(_ name: String, _ help: String, _ path: Path<[ServerURL]>) -> Flag {
        urls(name, help, path, emptyHost: "0.0.0.0")
    }
}
