import Logging
import MartletEtcdFormats
import MartletMemberCore
import MartletPeers
import MartletPrimitives
import MartletStateMachine
import MartletTransport
import MartletTransportSecurity

/// Checks a member's certificates before its data directory is converted. Members that refuse each other afterwards
/// would have no quorum.
enum OwnCertificates {
    /// Returns warnings. Throws `StartError` if the other members would refuse this one.
    static func check(_ configuration: ServerConfiguration, _ source: EtcdDirectory) throws -> [String] {
        let members = source.store.members.members
        let own = members.first { $0.id == source.identity.memberID }
        return try check(configuration, peerURLs: own?.peerURLs ?? [], memberCount: members.count)
    }

    /// - Parameter peerURLs: the member's URLs in the stored cluster, by which the others dial it.
    static func check(_ configuration: ServerConfiguration, peerURLs: [String], memberCount: Int) throws -> [String] {
        // No member verifies a self-signed certificate, and loading the settings would create one.
        let isAutomatic = configuration.peerTLS.isAutomatic && configuration.peerTLS.certificateFile.isEmpty
        let logger = Logger(label: "martlet") { _ in SwiftLogNoOpLogHandler() }
        if configuration.isDryRun, !configuration.certificateFile.isEmpty {
            _ = try ClientListeners.security(configuration, logger: logger, rejections: RejectionLog(logger: logger))
        }

        guard !isAutomatic else { return [] }
        let tls = try PeerSide.security(configuration, logger: logger)
        var faults: [String] = []
        for url in peerURLs.compactMap({ try? ServerURL($0) }) {
            // One URL that works is enough for the others.
            guard url.isSecure, let host = url.host else { return faults }
            do throws(TLSError) { try tls.rehearse(host: host) } catch {
                faults.append("members with these settings would refuse this one at \(url): \(error.message)")
                continue
            }
            return faults
        }

        let isAlone = memberCount <= 1 || configuration.forceNewCluster
        // A dry run may have the data directory as its only flag.
        let lacksFlags = configuration.isDryRun && tls.certificateFile == nil
        guard let fault = faults.first, !isAlone, !lacksFlags else { return faults }
        throw StartError(
            "\(fault). Nothing was changed. Correct the certificate or the --peer-* flags: they must accept the "
                + "member's own certificate at its stored peer URL")
    }
}
