package import MartletTransport
import NIOCore

extension InitialCluster {
    /// A cluster of this member alone, with its advertised URLs.
    package init(alone configuration: ServerConfiguration) {
        self.init(name: configuration.name, urls: configuration.initialAdvertisePeerURLs)
    }
}

extension ServerConfiguration {
    /// The local address of connections to other members: the first advertised address that others can reach. Nil for
    /// the system's choice. Source: etcd's gate SetMemberLocalAddr.
    var memberLocalAddress: String? {
        guard featureGates[.setMemberLocalAddress] else { return nil }
        return initialAdvertisePeerURLs.lazy.compactMap(\.host).first { host in
            guard let address = try? SocketAddress(ipAddress: host, port: 0).unmapped else { return false }
            return !["0.0.0.0", "::", "::1"].contains(host) && address.ipAddress?.hasPrefix("127.") == false
        }
    }

    /// Checks the flags by which a member bootstraps or joins a cluster. Call it only for a member without data. As in
    /// etcd, a member with data ignores these flags. Blocks while names are looked up.
    package func validateFirstStart() throws(ConfigurationError) {
        do throws(ServerURLError) {
            try InitialCluster(parsing: effectiveInitialCluster)
                .validate(own: name, advertised: initialClusterState == .new ? initialAdvertisePeerURLs : nil)
        } catch { throw Flag.error(about: initialCluster, error.description) }
    }
}
