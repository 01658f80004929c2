import Logging
import MartletPeers
import MartletTransport

/// The objects that are built from the flags. Building them first reveals invalid flags before the data directory is
/// converted or gets an identity.
struct CheckedFlags: Sendable {
    let autoCompaction: AutoCompaction
    let tokens: TokenKind
    let rejections: RejectionLog
    let clientSecurity: PipelineSecurity?
    let peerTLS: PeerTLS
    let backups: BackupThread?

    init(_ configuration: ServerConfiguration, logger: Logger) throws {
        try AddressCheck.run(configuration)
        autoCompaction = try AutoCompaction(
            mode: configuration.autoCompactionMode, retention: configuration.autoCompactionRetention)
        tokens = try TokenKind(configuration.authToken)

        rejections = RejectionLog(logger: logger)
        clientSecurity = try ClientListeners.security(configuration, logger: logger, rejections: rejections)
        peerTLS = try PeerSide.security(configuration, logger: logger)

        for warning in configuration.warnings { logger.warning("\(warning)") }
        backups = try BackupThread(configuration, logger: logger)
    }
}
