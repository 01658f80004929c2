import Logging
import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
import MartletTransport
import MartletTransportSecurity
import NIOCore

/// etcd's v3 discovery protocol. Under `/_etcd/registry/TOKEN/` in another cluster, the operator puts the number of
/// members into `_config/size`, and each member puts `name=URL` into `members/ID`. The oldest keys form the cluster.
///
/// Owner: the task that starts the member.
struct TokenDiscovery {
    private static let pollInterval = Duration.milliseconds(250)

    private let service: DiscoveryClient
    private let logger: Logger
    private let directory: String
    private let name: String
    private let ownKey: String
    private let ownValue: String

    init(_ configuration: ServerConfiguration, group: any EventLoopGroup, logger: Logger) throws {
        guard configuration.initialClusterState == .new else {
            throw ConfigurationError("--discovery-token only bootstraps a cluster: use --initial-cluster to join one")
        }

        let token = configuration.discovery.token
        let id = ClusterIdentity.memberID(
            peerURLs: configuration.initialAdvertisePeerURLs.map(\.description), token: token, sha1: Digest.sha1)

        service = try DiscoveryClient(configuration.discovery, group: group, logger: logger)
        self.logger = logger
        directory = "/_etcd/registry/" + token.split(atByte: "/").joined(separator: "/")
        name = configuration.name
        ownKey = "\(directory)/members/\(id)"
        ownValue = InitialCluster(alone: configuration).description
    }

    /// Registers this member and waits for the others. Returns the members in the form of `--initial-cluster`.
    func cluster() async throws -> String {
        defer { service.disconnect() }
        let size = try await size()
        var reported = 0

        while true {
            let members = try await members().prefix(size)
            let others = members.filter { $0.key != ownKey }
            guard others.count < size else { throw ConfigurationError("discovery: cluster is full") }
            if let twin = others.first(where: { $0.value.hasPrefix(name + "=") }) {
                let key = shown(twin.key)
                throw ConfigurationError("discovery: \(key) has the name \"\(name)\" too: choose another --name")
            }

            guard members.contains(where: { $0.key == ownKey && $0.value == ownValue }) else {
                try await service.put(ownKey, ownValue)
                try await Task.pause(for: Self.pollInterval)
                continue
            }

            let names = Set(members.map { $0.value.prefix { $0 != "=" } })
            if members.count == size, names.count == size {
                return members.map(\.value).joined(separator: ",")
            }

            if members.count != reported {
                logger.info(
                    "waiting for peers from discovery service",
                    metadata: ["cluster-size": "\(size)", "found-peers": "\(members.count)"])
            }
            reported = members.count
            try await Task.pause(for: Self.pollInterval)
        }
    }

    private func size() async throws -> Int {
        let key = directory + "/_config/size"
        guard let text = try await service.range(key).first?.value else {
            throw ConfigurationError("discovery: size key not found: put the number of members into \(shown(key))")
        }
        guard let size = Int(text), size > 0 else {
            throw ConfigurationError("discovery: size key is bad: \(shown(key)) is \"\(text)\"")
        }
        return size
    }

    /// Returns a key with the token hidden, for messages. Anyone who has the token can register a member.
    private func shown(_ key: String) -> String { "/_etcd/registry/TOKEN" + key.dropFirst(directory.count) }

    /// The registered members, the oldest first.
    private func members() async throws -> [DiscoveryClient.Pair] {
        let members = try await service.range(directory + "/members/", end: directory + "/members0")
        if let bad = members.first(where: { (try? InitialCluster(parsing: $0.value))?.names.count != 1 }) {
            throw ConfigurationError("discovery: invalid peer URL: \(shown(bad.key)) is \"\(bad.value)\"")
        }
        return members.sorted { $0.createRevision < $1.createRevision }
    }
}
