import Logging
import MartletPeers
import MartletPrimitives
import MartletTransportSecurity

/// The settings that a store-only member takes from the servers, whatever its own flags say.
///
/// It gets them with its certificates, and keeps them in `member/pki/settings`. `MemberUpkeep` replaces them when all
/// servers respond and agree, so the restart that follows never costs the quorum.
///
/// Format: `NAME=VALUE` for each flag, separated by spaces. A reader skips names that it does not follow.
struct FollowedSettings: Equatable, Sendable {
    let text: String

    init(text: String) { self.text = text }

    init(_ configuration: ServerConfiguration) {
        text =
            "quota-backend-bytes=\(configuration.quotaBytes) heartbeat-interval=\(configuration.heartbeatMilliseconds) "
            + "election-timeout=\(configuration.electionMilliseconds) pre-vote=\(configuration.preVote)"
    }

    /// Returns nil if the member has saved no settings.
    init?(savedIn pki: MemberPKI) {
        guard let bytes = try? SecretFile.read(pki.settingsFile) else { return nil }
        text = String(decoding: bytes, as: UTF8.self)
    }

    func save(in pki: MemberPKI) throws { try pki.write(Array(text.utf8), to: pki.settingsFile) }

    /// Returns the configuration with these settings; nil if a value is invalid.
    func applied(to given: ServerConfiguration) -> ServerConfiguration? {
        var configuration: ServerConfiguration = given
        let followed: [Substring] = FollowedSettings(given).pairs.map(\.name)
        for (name, value) in pairs where followed.contains(name) {
            guard case .set(let setter) = FlagTable.flag(String(name))?.effect,
                (try? setter(&configuration, String(value))) != nil
            else { return nil }
        }
        return (try? configuration.validate()) == nil ? nil : configuration
    }

    private var pairs: [(name: Substring, value: Substring)] {
        text.split(separator: " ").map { ($0.prefix { $0 != "=" }, $0.drop { $0 != "=" }.dropFirst()) }
    }
}

extension ServerConfiguration {
    /// Returns this configuration, overridden by the settings that the member has saved from the servers.
    func followingServers(_ logger: Logger) -> ServerConfiguration {
        guard !forceNewCluster, let saved = pki.flatMap({ FollowedSettings(savedIn: $0) }),
            let followed = saved.applied(to: self)
        else { return self }
        logger.info("using the servers' settings", metadata: ["settings": "\(FollowedSettings(followed).text)"])
        return followed
    }
}
