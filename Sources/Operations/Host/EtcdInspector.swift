import FoundationEssentials
package import MartletClient
import MartletDataTransfer
import MartletEtcdAPI
package import MartletHostPlans
import MartletIOInterfaces
import MartletPrimitives
import MartletStateMachine
import MartletSystemIO
import MartletToolSupport
import RemoteStore

/// Collects the facts about k3s' embedded etcd: from its member, or else from its files and the other members.
package enum EtcdInspector {
    package static let ownEndpoint = "https://127.0.0.1:2379"
    private static let nodes = "/registry/minions/"

    /// Connects with the certificate of k3s' API server.
    package static func withClient<Value>(
        _ endpoints: [String], of layout: HostLayout, seconds: Int64 = 5, _ body: (EtcdClient) async throws -> Value
    ) async throws -> Value {
        var keys = HostRecord()
        let directory = layout.k3sServer + "/tls/etcd/"
        keys.caFile = directory + "server-ca.crt"
        keys.certificateFile = directory + "client.crt"
        keys.keyFile = directory + "client.key"
        return try await StoreConnector.withClient(endpoints, seconds: seconds, keys: keys, body)
    }

    static func add(to host: inout HostFacts) async {
        let layout = host.layout
        var etcd = EtcdFacts()

        // Get the members from the running etcd, or else from its files.
        if host.running.contains(.k3s), HostNetwork.listens("127.0.0.1", port: 2379),
            let list = try? await withClient(
                [ownEndpoint], of: layout, { try await $0.memberList(isLinearizable: false) })
        {
            etcd.ownID = list.header.memberID
            etcd.setMembers(list.members.map(StoreFacts.Member.init))
        } else {
            do { host.k3s.cluster = try readFiles(layout, into: &etcd) } catch { etcd.problem = "\(error)" }
        }

        // Find the members that serve, and ask the first one about the cluster.
        let endpoints = (host.running.contains(.k3s) ? [ownEndpoint] : []) + etcd.others.map(\.clientURL)
        var served: [String] = []
        for endpoint in endpoints where HostNetwork.responding([endpoint]).contains(endpoint) {
            // This read needs a majority.
            let count = try? await withClient([endpoint], of: layout) { try await $0.count(prefix: nodes) }
            if count != nil { served.append(endpoint) }
        }
        if etcd.problem == nil, let endpoint = served.first {
            do {
                host.k3s.cluster = try await withClient([endpoint], of: layout, seconds: 20) {
                    try await ask($0, &etcd)
                }
            } catch { etcd.problem = "\(error)" }
        }

        etcd.silent = etcd.others.filter { !served.contains($0.clientURL) }.map(\.id)
        let reached = HostNetwork.responding(etcd.others.filter { !etcd.silent.contains($0.id) }.map(\.peerURL))
        etcd.unreached = etcd.others.filter { !reached.contains($0.peerURL) }.map(\.id)
        etcd.whereabouts = await whereabouts(of: etcd, layout)

        let member = HostFiles.resolved(layout.etcd) + "/member"
        etcd.innerMount = MountTable().points.first { ($0 + "/").hasPrefix(member + "/") }
        // k3s writes this file when its member learns of the removal.
        if HostFiles.exists(layout.etcd + "/tombstone") { etcd.isRemoved = true }
        etcd.sizeBytes = UInt64((try? SystemFileSystem().size(layout.etcd + "/member/snap/db")) ?? 0)
        etcd.freeBytes = DiskInspector.freeBytes(at: layout.k3sServer)
        etcd.freeBytesForStore = DiskInspector.freeBytes(at: host.disks.directoryBesideK3s ?? HostPath.data)
        host.k3s.etcd = etcd
    }

    /// Finds out whether this disk is a copy. A copy's files name the original's member, which must not be removed.
    private static func whereabouts(of etcd: EtcdFacts, _ layout: HostLayout) async -> EtcdFacts.Ownership {
        guard !etcd.others.isEmpty, let address = etcd.ownAddress, !HostNetwork.leadsHere(address) else { return .here }
        guard HostNetwork.listens(address, port: 2379) else { return .unknown }
        let status = try? await withClient([MemberURL.make(address, port: 2379)], of: layout) { try await $0.status() }
        return status?.header.memberID == etcd.ownID ? .elsewhere : .unknown
    }

    private static func readFiles(_ layout: HostLayout, into etcd: inout EtcdFacts) throws -> ClusterFacts? {
        guard let stopped = try StoppedEtcd(layout.etcd) else { throw CommandError.failure("it does not respond") }
        etcd.ownID = stopped.ownID.rawValue
        etcd.setMembers(stopped.members.map(StoreFacts.Member.init))

        let scratch = parentDirectory(of: HostFiles.resolved(layout.etcd))
        guard let copy = try? stopped.copy(in: scratch) else { return nil }
        etcd.setMembers(copy.members.map(StoreFacts.Member.init))
        return try? copy.snapshot.withStore(in: scratch) { try $0.cluster() }
    }

    private static func ask(_ client: EtcdClient, _ etcd: inout EtcdFacts) async throws -> ClusterFacts {
        etcd.setMembers(try await client.memberList().members.map(StoreFacts.Member.init))
        etcd.hasQuorum = true

        let alarms = try await client.alarm(Etcdserverpb_AlarmRequest()).alarms
        etcd.alarms = Set(alarms.map { "\($0.alarm)".uppercased() }).sorted()

        var request = Etcdserverpb_RangeRequest()
        request.key = Data(nodes.utf8)
        request.rangeEnd = Data(KeyRange.prefixEnd(Array(nodes.utf8)))
        for node in try await client.range(request).kvs.compactMap({ ObjectHeader(Array($0.value)) }) {
            // k3s records its flags and the settings of its files in this annotation.
            let text = node.annotations["k3s.io/node-args"] ?? ""
            let words = (try? JSONValue(parsing: Array(text.utf8)))?.array?.compactMap(\.string) ?? []
            var k3s = K3sFacts()
            k3s.settings = K3sInspector.flagSettings(words[...])
            etcd.partialServers += k3s.partialRoles.map { (node.name, $0.name) }
        }

        return try await client.cluster()
    }
}

extension EtcdFacts {
    fileprivate mutating func setMembers(_ members: [StoreFacts.Member]) {
        isRemoved = !members.contains { $0.id == ownID }
        ownAddress = members.first { $0.id == ownID }.flatMap { MemberURL.host(of: $0.peerURL) }
        others = members.filter { $0.id != ownID }
    }
}
