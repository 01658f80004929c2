import MartletTransport
import MartletTransportSecurity
import NIOCore
import NIOPosix
import Synchronization

extension HostNetwork {
    /// Returns the peer URLs at which a member of this host's cluster may be listening. A listener is ruled out only if
    /// its certificate is from another CA, as with the embedded etcd of a new host at a dead member's address.
    package static func respondingMembers(
        _ urls: [String], rootFile: String = StoreConnector.keyDirectory + "peer-ca.crt"
    ) async -> Set<String> {
        var found: Set<String> = responding(urls)
        for url in found where await showsOtherCA(at: url, rootFile: rootFile) { found.remove(url) }
        return found
    }

    /// Checks the certificate during the handshake, because etcd with TLS 1.2 completes no handshake with a client that
    /// has no certificate.
    private static func showsOtherCA(at text: String, rootFile: String) async -> Bool {
        var tls: TLSConfiguration = .client()
        tls.trustedCAFile = rootFile
        guard let url = try? ServerURL(text), url.isSecure, let source = try? TLSContextSource(tls) else {
            return false
        }

        let isOther = Mutex<Bool>(false)
        let security: PipelineSecurity = .client(source, serverName: url.host) { failure in
            if failure.isOfUnknownCA { isOther.withLock { $0 = true } }
        }

        var configuration = ClientConfiguration()
        configuration.connectTimeout = .seconds(Int64(dialSeconds))
        let channel: RPCChannel? = try? await RPCChannel.connect(
            to: url.address, on: MultiThreadedEventLoopGroup.singleton, configuration: configuration, security: security
        )
        channel?.withConnection { $0.close() }
        return isOther.withLock { $0 }
    }
}
