import NIOCore
import NIOPosix
import Synchronization
import Transport
import TransportSecurity

extension HostNetwork {
    /// The peer URLs at which a member of this host's cluster may listen. Only a certificate of another CA proves that
    /// the listener is none, such as the embedded etcd of a new host that has a dead member's address.
    package static func answeringMembers(
        _ urls: [String], rootFile: String = StoreAccess.keyFolder + "peer-ca.crt"
    ) async -> Set<String> {
        var found: Set<String> = answering(urls)
        guard let root = try? PeerCertificate(file: rootFile) else { return found }
        for url in found where await certificate(at: url)?.isSigned(by: root) == false { found.remove(url) }
        return found
    }

    /// The certificate that a server shows in its handshake, unverified; nil if it shows none.
    private static func certificate(at text: String) async -> PeerCertificate? {
        var tls: TLSConfiguration = .client()
        tls.insecureSkipVerify = true
        tls.applicationProtocols = ["h2"]
        guard let url = try? ServerURL(text), url.isSecure, let source = try? TLSContextSource(tls) else { return nil }
        let shown = Mutex<PeerCertificate?>(nil)
        let client: PipelineSecurity = .client(source, serverName: url.host)
        let observed = PipelineSecurity(install: client.install) { event in
            if let done = event as? TLSHandshakeCompleted { shown.withLock { $0 = done.peer } }
            return client.inspect(event)
        }
        var configuration = ClientConfiguration()
        configuration.connectTimeout = .seconds(Int64(dialSeconds))
        // etcd ends the connection after the handshake, because this caller has no certificate.
        let channel: RPCChannel? = try? await RPCChannel.connect(
            to: url.address, on: MultiThreadedEventLoopGroup.singleton, configuration: configuration, security: observed
        )
        channel?.withConnection { $0.close() }
        return shown.withLock { $0 }
    }
}
