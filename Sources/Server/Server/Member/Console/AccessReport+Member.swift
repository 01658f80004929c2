import Glibc
import MartletDiagnosis
import MartletPeers
import MartletPrimitives
import MartletTransport
import NIOCore

extension AccessReport {
    /// - Parameter now: in seconds since 1970.
    init(_ configuration: ServerConfiguration, _ peers: PeerNetwork, _ clients: ClientCertificates, now: Double) {
        self.init()
        hasOwnAuthority = configuration.pki != nil
        renewalFault = configuration.pki?.faults.current ?? ""
        expiringClients = clients.current().filter { $0.expiresSoon(now: now) }

        givenPeerURLs = configuration.givenPeerURLs
        // A link that uses a lent connection keeps the URL of its last attempt, which may be outdated.
        dialledURLs = peers.statuses().filter { $0.isConnected && $0.urls.contains($0.url) }.map(\.url)
        borrowers = peers.borrowers().map(\.description)

        let advertised = configuration.initialAdvertisePeerURLs + configuration.advertiseClientURLs
        foreignURLs = advertised.filter(\.isForeign).map(\.description)
    }
}

extension ServerURL {
    /// True if this host lacks the URL's address. False for a name, whose lookup could take long.
    ///
    /// It tries to bind a socket, because the systemd unit forbids the netlink socket that lists addresses.
    var isForeign: Bool {
        guard let host, let address = try? SocketAddress(ipAddress: host, port: 0) else { return false }

        let descriptor = socket(address.protocol.rawValue, Int32(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        guard descriptor >= 0 else { return false }
        defer { close(descriptor) }

        return address.withSockAddr { bind(descriptor, $0, socklen_t($1)) != 0 && errno == EADDRNOTAVAIL }
    }
}

extension ServerConfiguration {
    /// The TCP URLs at which a caller can reach the keys without a certificate or a password. Users protect only the
    /// client URLs, because peers do not log in.
    func openURLs(hasUsers: Bool) -> [String] {
        let gatewayURLs = servesJSON ? listenClientHTTPURLs : []
        let clientURLs = hasUsers ? [] : listenClientURLs + gatewayURLs

        let openClientURLs = clientURLs.filter { !$0.isSecure || trustedCAFile.isEmpty }
        let openPeerURLs = listenPeerURLs.filter { !$0.isSecure || peerTLS.trustedCAFile.isEmpty }
        return (openClientURLs + openPeerURLs).filter { $0.host != nil }.map(\.description)
    }
}
