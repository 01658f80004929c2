import Logging
import MartletTransport
import NIOCore
import NIOPosix

/// Finds the members of a cluster for a member without data: in DNS, or at a discovery service.
enum Discovery {
    /// Returns the configuration as if `--initial-cluster` had named the members. Changes nothing without the flags
    /// of discovery.
    static func complete(
        _ configuration: ServerConfiguration, group: any EventLoopGroup, logger: Logger
    ) async throws -> ServerConfiguration {
        var complete = configuration
        if !configuration.discovery.token.isEmpty {
            complete.initialCluster = try await TokenDiscovery(configuration, group: group, logger: logger).cluster()
            complete.initialClusterToken = configuration.discovery.token
        } else if !configuration.discovery.domain.isEmpty {
            complete.initialCluster = try await NIOThreadPool.singleton.runIfActive { try clusterInDNS(configuration) }
        } else {
            return configuration
        }

        logger.info("discovered the cluster", metadata: ["initial-cluster": "\(complete.initialCluster)"])
        return complete
    }

    /// Looks up the members with blocking calls. Every SRV record counts, even if its host has no address yet, because
    /// all initial members must get the same list. SRV records carry no member names, so the other members are named by
    /// their URLs.
    private static func clusterInDNS(_ configuration: ServerConfiguration) throws -> String {
        let dns = configuration.discovery
        let records = try NameLookup.servers(of: .peers, name: dns.serviceName, domain: dns.domain)
        let urls = Set(records.map(\.url)).sorted { $0.description < $1.description }

        let own = urls.filter { url in
            configuration.initialAdvertisePeerURLs.contains { ServerURL.areEqual([$0], [url], timeout: .zero) }
        }
        guard !own.isEmpty else {
            throw ConfigurationError(
                "cannot find local etcd member \"\(configuration.name)\" in SRV records: "
                    + "--initial-advertise-peer-urls has none of \(urls)")
        }
        guard own.count == 1 else {
            throw ConfigurationError("several SRV records lead to this member, but each counts as a member: \(own)")
        }

        return urls.map { "\($0 == own[0] ? configuration.name : $0.description)=\($0)" }.joined(separator: ",")
    }
}
