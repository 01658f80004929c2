import FoundationEssentials
package import MartletClient
import MartletDataTransfer
package import MartletEtcdAPI
package import MartletHostPlans
import MartletIOInterfaces
import MartletMemberCore
import MartletPrimitives
package import MartletStateMachine
import MartletToolSupport
import MartletTransportSecurity
import NIOCore
import NIOPosix
import RemoteStore
import SwiftProtobuf

/// Collects the facts about the member of this host.
package enum StoreInspector {
    /// Nil if the data directory holds no member.
    package static func facts(_ layout: HostLayout, isRunning: Bool, k3sTokens: [String], keys: [RecoveryFile.Key])
        async throws
        -> StoreFacts?
    {
        let directory = DataDirectory(HostPath.data, logDirectory: layout.log)
        guard try directory.content() != .nothing else { return nil }

        var store = StoreFacts()
        store.isEnrolled = ["peer.crt", "ca.key"].contains { HostFiles.exists(StoreConnector.keyDirectory + $0) }

        // A member that was set up by hand may have only the TLS endpoint or only the socket.
        let ownEndpoints = store.isEnrolled ? [HostRecord().endpoint, HostPath.socket] : [HostPath.socket]
        for endpoint in ownEndpoints where isRunning {
            if let served = try? await StoreConnector.withClient(
                [endpoint], { try await ask($0, store, k3sTokens, keys) })
            {
                return served
            }
        }

        // The member does not respond, so read its files.
        let stored = StoredMembers(directory)
        let members = (stored?.all ?? []).map(StoreFacts.Member.init)
        let ownID = stored?.ownID.rawValue ?? 0
        store.list(members, ownID: ownID == 0 && members.count == 1 ? members[0].id : ownID)
        store.revision = ReplacedData(directory).revision

        // After a power cut, the file `peers` may list members that the store's file does not have yet.
        let peers = (try HostFiles.read(StoreConnector.keyDirectory + "peers") ?? "").split(separator: ",").map {
            String($0)
        }
        for url in peers where !members.contains(where: { $0.peerURL == url }) {
            store.others.append(StoreFacts.Member(id: 0, name: "", peerURL: url))
        }

        // If the other members have a majority, their list is the current one.
        let endpoints = HostNetwork.responding(store.others.map(\.peerURL)).compactMap(MemberURL.client)
        if !endpoints.isEmpty, ownID != 0,
            let list = try? await StoreConnector.withClient(endpoints, { try await $0.memberList() })
        {
            store.list(list.facts, ownID: ownID)
            store.hasQuorum = true
        }
        return store
    }

    /// Asks the other servers that respond for their versions.
    package static func addReleases(to host: inout HostFacts) async {
        for (index, other) in (host.store?.others ?? []).enumerated()
        where !other.isStoreOnly && host.responding.contains(other.peerURL) {
            let endpoints: [String] = [MemberURL.client(ofPeer: other.peerURL)].compactMap { $0 }
            let text: String? = try? await StoreConnector.withClient(endpoints) {
                try await $0.send(HTTPClient.Request("/version"), timeout: .seconds(10)).text
            }
            host.store?.others[index].release = (try? JSONValue(parsing: Array((text ?? "").utf8)))?["martlet"]?.string
        }
    }

    /// Returns those of the peer URLs whose members report that a disk stalls.
    package static func stalledMembers(among peerURLs: Set<String>) async -> [String] {
        var stalled: [String] = []
        for url in peerURLs.sorted() {
            guard let endpoint = MemberURL.client(ofPeer: url) else { continue }
            let status = try? await StoreConnector.withClient([endpoint], seconds: 2) { try await $0.status() }
            if Stall.among(status?.errors ?? []).contains(where: \.isOfDisk) { stalled.append(url) }
        }
        return stalled
    }

    /// Returns whether another host responds as this member at the address that the cluster records for it.
    static func isCopy(_ store: StoreFacts) async -> Bool {
        guard store.isEnrolled, let own = store.own, !store.others.isEmpty,
            let address = MemberURL.host(of: own.peerURL),
            !HostNetwork.leadsHere(address), HostNetwork.listens(address, port: 2379)
        else { return false }

        func memberID(at endpoint: String) async -> UInt64? {
            (try? await StoreConnector.withClient([endpoint], seconds: 5) { try await $0.status() })?.header.memberID
        }
        guard await memberID(at: MemberURL.make(address, port: 2379)) == own.id else { return false }

        // A router may forward that address to this host. If the local member responds, it is no copy, because a copy
        // does not run while its original does.
        guard HostNetwork.listens("localhost", port: 2379) else { return true }
        return await memberID(at: HostRecord().endpoint) == nil
    }

    /// The cluster in the files of a stopped member; nil if they cannot be read.
    static func clusterInFiles(_ layout: HostLayout) -> ClusterFacts? {
        let saved = try? SavedSnapshot(
            path: DataLayout(HostPath.data).store, checksHash: false, logDirectory: layout.log)
        return try? saved?.withStore(in: parentDirectory(of: HostFiles.resolved(HostPath.data))) { try $0.cluster() }
    }

    /// k3s keeps its CAs under the first twelve digits of its token's SHA-256.
    package static func bootstrapKey(of token: String) -> String {
        "/bootstrap/" + Array(token.utf8).withUnsafeBytes(Digest.sha256).prefix(6).hex()
    }

    private static func ask(
        _ client: EtcdClient, _ known: StoreFacts, _ k3sTokens: [String], _ keys: [RecoveryFile.Key]
    ) async throws
        -> StoreFacts
    {
        var store = known
        let list = try await client.memberList(isLinearizable: false)
        store.list(list.facts, ownID: list.header.memberID)
        store.revision = try await client.status().header.revision
        store.cluster = try? await client.cluster()

        // This read needs a majority.
        guard let keyCount = try? await client.count(prefix: "") else { return store }

        var contents = StoreFacts.Contents()
        contents.keyCount = try await keyCount - client.count(prefix: "/martlet/")
        contents.hasK3sData = try await client.count(prefix: "/bootstrap/") > 0
        contents.servers = try await ServerRecords.read(through: client, with: keys).compactMap(\.record)
        for token in (k3sTokens + contents.servers.flatMap(\.tokens)).distinct
        where try await client.entry(bootstrapKey(of: token)) != nil {
            contents.fittingK3sTokens.append(token)
        }
        contents.hasKubernetesData = try await client.count(prefix: "/registry/") > 0
        contents.hasVolatileMark = try await client.entry(HostKey.volatileMark) != nil
        contents.recipient = try await client.entry(HostKey.recipient).map { String(decoding: $0.value, as: UTF8.self) }

        store.contents = contents
        store.hasQuorum = true
        return store
    }
}

/// Connects to the member of this host, or with its certificate to others.
package enum StoreConnector {
    package static let keyDirectory = HostPath.data + "/member/pki/"

    /// - Parameter endpoints: Nil for this host's member. Until that has a CA, its socket is used.
    package static func withClient<Value>(
        _ endpoints: [String]? = nil, seconds: Int64 = 10, keys record: HostRecord = HostRecord(),
        _ body: (EtcdClient) async throws -> Value
    ) async throws -> Value {
        let texts = endpoints ?? [HostFiles.exists(record.certificateFile) ? record.endpoint : HostPath.socket]
        var configuration = EtcdClient.Configuration(endpoints: texts.compactMap { Endpoint($0) })
        if texts != [HostPath.socket] {
            configuration.tls = TLSConfiguration.client(
                trustedCAFile: record.caFile, certificateFile: record.certificateFile, keyFile: record.keyFile)
            configuration.tls?.applicationProtocols = ["h2"]
        }
        configuration.dialTimeout = .seconds(5)
        configuration.requestTimeout = .seconds(seconds)

        let client = EtcdClient(configuration, group: MultiThreadedEventLoopGroup.singleton)
        do {
            let value = try await body(client)
            await client.close()
            return value
        } catch {
            await client.close()
            throw error
        }
    }
}

extension EtcdClient {
    /// Returns the cluster in this member's data. It works even without a majority.
    package func cluster() async throws -> ClusterFacts {
        let keyCount = try await count(prefix: "", isLocal: true) - count(prefix: "/martlet/", isLocal: true)
        let namespace = try await entry(HostKey.systemNamespace, isLocal: true)
        let origin = try await entry(HostKey.etcdOrigin, isLocal: true)
        return ClusterFacts(
            namespace: namespace.map { Array($0.value) }, keyCount: keyCount, origin: origin.map { Array($0.value) })
    }

    package func count(prefix: String, isLocal: Bool = false) async throws -> Int64 {
        var request = Etcdserverpb_RangeRequest()
        request.serializable = isLocal
        request.key = prefix.isEmpty ? Data([0]) : Data(prefix.utf8)
        request.rangeEnd = Data(KeyRange.prefixEnd(Array(prefix.utf8)))
        request.countOnly = true
        return try await range(request).count
    }

    package func entry(_ key: String, isLocal: Bool = false) async throws -> Mvccpb_KeyValue? {
        var request = Etcdserverpb_RangeRequest()
        request.serializable = isLocal
        request.key = Data(key.utf8)
        return try await range(request).kvs.first
    }

    /// Returns the revision of the write.
    ///
    /// - Parameter seconds: The time after which the key expires; nil for never.
    @discardableResult
    package func set(_ key: String, to value: [UInt8], forSeconds seconds: Int64? = nil) async throws -> Int64 {
        var request = Etcdserverpb_PutRequest()
        request.key = Data(key.utf8)
        request.value = Data(value)
        if let seconds {
            var grant = Etcdserverpb_LeaseGrantRequest()
            grant.ttl = seconds
            request.lease = try await leaseGrant(grant).id
        }
        return try await put(request).header.revision
    }

    package func remove(_ key: String) async throws {
        var request = Etcdserverpb_DeleteRangeRequest()
        request.key = Data(key.utf8)
        _ = try await deleteRange(request)
    }
}

extension StoreFacts {
    fileprivate mutating func list(_ members: [Member], ownID: UInt64) {
        own = members.first { $0.id == ownID }
        others = members.filter { $0.id != ownID }
    }
}

extension StoreFacts.Member {
    package init(_ member: ClusterMember) {
        self.init(
            id: member.id.rawValue, name: member.name, peerURL: member.peerURLs.first ?? "", isLearner: member.isLearner
        )
        take(member.role)
    }

    fileprivate mutating func take(_ role: ClusterMember.Role) {
        isStoreOnly = role != .server
        isContainer = role == .storeOnlyContainer
    }

    package init(_ member: Etcdserverpb_Member) {
        self.init(id: member.id, name: member.name, peerURL: member.peerUrls.first ?? "", isLearner: member.isLearner)
    }
}

extension Etcdserverpb_MemberListResponse {
    /// The members with their roles.
    package var facts: [StoreFacts.Member] {
        let roles: [MemberID: ClusterMember.Role] = MemberRoles.decode(Bytes(Array(unknownFields.data)))
        return members.map { member in
            var found = StoreFacts.Member(member)
            found.take(roles[MemberID(member.id)] ?? .server)
            return found
        }
    }
}
