import Logging
import MartletTransport
import MartletTransportSecurity
import NIOCore
import Synchronization

/// TLS between members, for both sides of a connection. Changed certificate files are reloaded. Used by any thread.
final class PeerSecurity: Sendable {
    private let server: TLSContextSource?
    /// Without TLS settings, nil until an https URL is dialled: loading the system's CAs takes about 50 ms.
    private let client: Mutex<TLSContextSource?>
    private let tls: PeerTLS
    /// True if clients must present a certificate.
    private let verifiesClients: Bool

    /// Reads the TLS files. Without `tls`, servers are verified with the system's CAs. Throws `configuration` with the
    /// file and the reason.
    init(_ tls: PeerTLS?, logger: Logger) throws(PeerError) {
        let report: @Sendable (TLSContextSource.Event) -> Void = { event in
            switch event {
            case .reloaded(let count):
                logger.info("peer certificates were reloaded", metadata: ["reloads": "\(count)"])
            case .failed(let error):
                logger.error(
                    "peer certificates on disk are invalid; the old ones stay in use", metadata: ["error": "\(error)"])
            }
        }

        let tls = tls ?? PeerTLS()
        let dialling: TLSContextSource?
        do throws(TLSError) {
            server = if let server = tls.server { try CertificateWatch.makeSource(server, report: report) } else { nil }
            dialling = if tls != PeerTLS() { try CertificateWatch.makeSource(tls.client, report: report) } else { nil }
        } catch { throw PeerError(.configuration, "peer TLS: \(error.message)") }

        client = Mutex(dialling)
        self.tls = tls
        verifiesClients = server?.configuration.verification == .requireClientCertificate
    }

    /// Reads the TLS files for a single call. The threads of tasks must not wait for them, because they also dial the
    /// peers and collect the metrics.
    static func load(_ tls: PeerTLS?) async throws(PeerError) -> PeerSecurity {
        let silent = Logger(label: "peers", factory: { _ in SwiftLogNoOpLogHandler() })
        guard let tls, tls != PeerTLS() else { return try PeerSecurity(nil, logger: silent) }
        return try await FileThread.run { () throws(PeerError) in try PeerSecurity(tls, logger: silent) }
    }

    /// True if this member has a certificate, which it needs to listen on https URLs.
    var hasCertificate: Bool { server != nil }

    /// Returns the TLS handlers for accepted connections; nil without a certificate. `refused` is called on the
    /// connection's event loop with the reason when a client is rejected. `distrusted` is called too if the
    /// reason is a certificate, which sets a member of another CA apart from a monitor or a scanner.
    func listening(
        refused: @escaping @Sendable (SocketAddress?, String) -> Void,
        distrusted: @escaping @Sendable (SocketAddress?, String) -> Void
    ) -> PipelineSecurity? {
        guard let server else { return nil }

        let tls = tls
        let verifiesClients = verifiesClients
        let anonymousConnections = tls.admitsByKey ? AnonymousConnections() : nil
        return PipelineSecurity(
            install: { channel in
                let address = channel.remoteAddress?.unmapped
                let failed: @Sendable (TLSError) -> Void = { error in
                    if !error.isRoutine { refused(address, error.message) }
                    if error.code == .alert || error.code == .peerCertificate { distrusted(address, error.message) }
                }

                let pipeline = channel.pipeline.syncOperations
                try pipeline.addHandler(TLSHandler(source: server))
                try pipeline.addHandler(TLSFailureObserver(failed))
                try anonymousConnections?.watch(channel)
                if verifiesClients {
                    try pipeline.addHandler(ClientCertificateCheck(tls) { refused(address, $0) })
                }
            },
            inspect: Self.inspect)
    }

    /// Returns the TLS handlers for dialling `host`, which is nil for a unix socket. `failed` is called on the
    /// connection's event loop with each error, even after the handshake: only then does the server refuse a client's
    /// certificate (RFC 8446, section 4.4.2).
    ///
    /// If members are admitted by their keys, `key` stands in for the host's name: the certificate of a member that has
    /// moved is still for its old address.
    func dialling(host: String?, key: [UInt8]?, failed: @escaping @Sendable (TLSError) -> Void) -> PipelineSecurity {
        let knownKey: [UInt8]? = tls.admitsByKey ? key : nil
        return client.withLock { client in
            do {
                let source = try client ?? TLSContextSource(tls.client)
                client = source
                return .client(source, serverName: tls.serverName ?? host, knownKey: knownKey, failed: failed)
            } catch {
                return PipelineSecurity(install: { _ in throw error }, inspect: { _ in nil })
            }
        }
    }

    private static let inspect: @Sendable (Any) -> ConnectionSecurity? = { event in
        guard let done = event as? TLSHandshakeCompleted else { return nil }
        return ConnectionSecurity(applicationProtocol: done.negotiatedProtocol, peerIdentity: done.peer)
    }
}
