import Foundation
import MartletClient
import MartletEtcdAPI
import MartletServerProcesses
import MartletTestSupport
import NIOCore
import Synchronization
import Testing

/// A cluster of the previous release is upgraded one member at a time. `make upgrade` builds that release.
@Suite(.enabled(if: Binaries.environment("MARTLET_PREVIOUS") != nil, "runs in `make upgrade` and `make soak` only"))
struct RollingUpgradeTests {
    private static let flags = ["--heartbeat-interval", "20", "--election-timeout", "2000"]

    private let folder: TestDirectory
    private let previous = (Binaries.environment("MARTLET_PREVIOUS") ?? "") + "/martlet"
    private let members: [ServerProcess]
    private let clients: [EtcdClient]

    init() throws {
        folder = try TestDirectory("upgrade")
        let all = try (1...3).map { [previous, folder] in
            try ServerProcess.Settings(command: [previous], folder: folder.path("m\($0)"), name: "m\($0)")
        }
        members = all.map { settings in
            var settings = settings
            settings.initialCluster = all.map(\.clusterEntry).joined(separator: ",")
            settings.flags = Self.flags
            return ServerProcess(settings)
        }
        clients = members.map { $0.client(timeout: .seconds(30)) }
    }

    @Test("no write fails beyond a change of leader, with either version leading")
    func upgrade() async throws {
        for member in members { try member.launch() }
        for member in members { try await member.waitUntilServing() }

        let acknowledged = Acknowledged()
        for place in members.indices {
            // The member leads when it stops, so its successor may be of either version.
            try await lead(place)
            try await whileWriting(through: members.indices.filter { $0 != place }, acknowledged) {
                #expect(await members[place].terminate() != nil)
                members[place].settings.command = [try Binaries.martlet()]
                try await members[place].start()
            }

            for leader in [0, 2] {
                try await whileWriting(through: Array(members.indices), acknowledged) { try await lead(leader) }
                try await keepLeaseAndRest()
                guard place == 0 else { continue }
                try await join(leader == 0 ? previous : try Binaries.martlet(), beside: leader)
            }
        }

        let revision = try await clients[0].put("end", "")
        for client in clients {
            let keys = try await client.list("written/").kvs.map { String(decoding: $0.key, as: UTF8.self) }
            #expect(acknowledged.keys.withLock { $0.subtracting(keys) } == [])
            #expect(try await client.hashKV(revision: revision).hash == clients[0].hashKV(revision: revision).hash)
            #expect(try await client.alarm(Etcdserverpb_AlarmRequest()).alarms == [])
        }

        for client in clients { await client.close() }
        for member in members { await member.discard() }
        folder.remove()
    }

    private func lead(_ place: Int) async throws {
        let status = try await clients[place].status()
        for client in clients where try await client.status().header.memberID == status.leader {
            _ = try await client.moveLeader(to: status.header.memberID)
        }

        try await eventually("member \(place) leads") {
            try await clients[place].status().leader == status.header.memberID
        }
    }

    /// Writes through each of these members before, during and after `change`.
    private func whileWriting(
        through places: [Int], _ acknowledged: Acknowledged, _ change: () async throws -> Void
    ) async throws {
        let writers = places.map { place in
            Task { [client = clients[place]] in
                while !acknowledged.isStopping.load(ordering: .relaxed) {
                    let key = "written/\(UUID())"
                    let term = try await client.status().raftTerm
                    if let error = await failure(of: { try await client.put(key, "") }) {
                        #expect(try await client.status().raftTerm > term, "a write failed within a term: \(error)")
                    } else {
                        acknowledged.keys.withLock { _ = $0.insert(key) }
                    }
                }
            }
        }
        defer { acknowledged.isStopping.store(false, ordering: .relaxed) }

        try await acknowledged.waitForMore()
        try await change()
        try await acknowledged.waitForMore()

        acknowledged.isStopping.store(true, ordering: .relaxed)
        for writer in writers { try await writer.value }
    }

    /// Calls that followers forward to the leader, and then the 100 idle heartbeats after which 0.2.0 offers a pause.
    private func keepLeaseAndRest() async throws {
        var grant = Etcdserverpb_LeaseGrantRequest()
        grant.ttl = 600
        var revoke = Etcdserverpb_LeaseRevokeRequest()
        revoke.id = try await clients[1].leaseGrant(grant).id

        var question = Etcdserverpb_LeaseTimeToLiveRequest()
        question.id = revoke.id
        for client in clients { #expect(try await client.leaseTimeToLive(question).grantedTtl == 600) }

        let term = try await clients[1].leaseRevoke(revoke).header.raftTerm
        try await Task.sleep(for: .seconds(8))
        for client in clients { #expect(try await client.get("any").header.raftTerm == term) }
    }

    /// A learner of the other version receives the leader's snapshot, and leaves again.
    private func join(_ program: String, beside leader: Int) async throws {
        var settings = try ServerProcess.Settings(command: [program], folder: folder.path("learner"), name: "learner")
        settings.initialCluster = members[0].settings.initialCluster + "," + settings.clusterEntry
        settings.isJoining = true
        settings.flags = Self.flags

        var add = Etcdserverpb_MemberAddRequest()
        add.peerUrls = [settings.peerURL]
        add.isLearner = true
        let id = try await clients[leader].memberAdd(add).member.id
        let revision = try await clients[leader].put("joined", "")

        let learner = ServerProcess(settings)
        try learner.launch()
        let client = learner.client(timeout: .seconds(5))
        try await eventually("the learner has caught up") { (try? await client.status())?.header.revision == revision }

        await client.close()
        _ = try await clients[leader].memberRemove(id: id)
        await learner.discard()
    }
}

/// The keys of the writes that succeeded.
private final class Acknowledged: Sendable {
    let keys = Mutex<Set<String>>([])
    let isStopping = Atomic(false)

    func waitForMore() async throws {
        let count = keys.withLock(\.count)
        try await eventually("writes succeed") { keys.withLock(\.count) > count + 100 }
    }
}
