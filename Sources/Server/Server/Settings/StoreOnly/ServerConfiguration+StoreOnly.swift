import MartletPeers
import MartletPrimitives
import MartletStateMachine
import MartletTransport

extension Flag {
    static let storeOnly: Flag = custom(
        "store-only", "ADDRESS[:PORT]",
        "be the third vote of two servers, which reach this member there (martletctl invite --store-only)"
    ) { (configuration, text) throws(ConfigurationError) in
        configuration.storeOnly = try StoreOnlyAddress(text)
    }

    static let join: Flag = custom(
        "join", "TOKEN", "join the cluster that issued this token (martletctl token create)"
    ) { (configuration, text) throws(ConfigurationError) in
        // The code of `martletctl invite` is a token and further parts.
        let parts: [Substring] = text.trimmed.split(separator: ".", omittingEmptySubsequences: false)
        guard let token = JoinToken(parts.prefix(2).joined(separator: ".")) else {
            throw ConfigurationError(
                "not a join token, or a damaged one: copy the whole last line of `martletctl token create`, or "
                    + "the whole code of `martletctl invite --store-only`")
        }
        guard parts.count == 2 || token.isStoreOnly else {
            throw ConfigurationError(
                "not a join token, but a code for `martletctl join` on a server. For a container, run `martletctl "
                    + "invite --store-only`")
        }
        configuration.joinToken = token
    }
}

/// The value of `--store-only`: the address at which the servers reach this member. The client port is the peer port
/// minus one.
struct StoreOnlyAddress: Sendable {
    private static let defaultPort: Int = 2380

    private let host: String
    private let peerPort: Int

    init(_ text: String) throws(ConfigurationError) {
        // Only brackets separate an IPv6 address from its port.
        let hasPort: Bool = text.hasPrefix("[") ? !text.hasSuffix("]") : text.count { $0 == ":" } == 1
        let end: String.Index = (hasPort ? text.lastIndex(of: ":") : nil) ?? text.endIndex
        host = text[..<end].filter { !"[]".contains($0) }
        peerPort = hasPort ? Int(text[end...].dropFirst()) ?? 0 : Self.defaultPort

        let isPlaceholder: Bool = ["", "ADDRESS", "0.0.0.0", "::"].contains(host)
        let isWellFormed: Bool = host.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-.:".contains($0)) }
        guard !isPlaceholder, isWellFormed, (2...65_535).contains(peerPort) else {
            throw ConfigurationError(
                "must be the address or name at which the servers reach this machine, such as 192.168.1.20 or "
                    + "nas.lan:12380")
        }
    }

    /// The values of the flags for URLs.
    var urls: [(flag: String, text: String)] {
        let everywhere: String = host.contains(":") ? "::" : "0.0.0.0"
        return [
            ("listen-peer-urls", everywhere, peerPort), ("initial-advertise-peer-urls", host, peerPort),
            ("listen-client-urls", everywhere, peerPort - 1), ("advertise-client-urls", host, peerPort - 1),
        ].map { ($0.0, "https://" + ServerAddress.join($0.1, $0.2)) }
    }
}

extension ServerConfiguration {
    /// True for a store-only member on a host without the package's service.
    var isInContainer: Bool { storeOnly != nil && !Self.isOfSetUpHost(effectiveDataDirectory) }

    /// The settings that `--store-only` stands for, except those that are given.
    func settingsOfStoreOnly(besides given: Set<String>) throws(ConfigurationError) -> [Setting] {
        guard let storeOnly else { return [] }
        guard !createsAuthority, !forceNewCluster, joinToken?.isStoreOnly != false else {
            throw ConfigurationError(
                "--store-only needs --join with the code from `martletctl invite --store-only`. It cannot create a "
                    + "cluster, and cannot use the token of a server")
        }

        return (storeOnly.urls + [("name", "store-only")]).filter { !given.contains($0.flag) }.map {
            Setting(name: $0.flag, value: $0.text, source: "--store-only")
        }
    }
}
