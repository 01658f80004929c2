import Foundation
import MartletClient
import MartletEtcdAPI
import MartletServerProcesses
import MartletTestSupport
import Testing

extension ClusterTests {
    /// New clusters that start from `--initial-cluster`.
    @Suite("bootstrap") struct Bootstrap {
        @Test("every member answers reads and writes, and all list the same members")
        func threeMembers() async throws {
            try await withCluster(3) { cluster in
                var revision: Int64 = 1
                for (number, member) in cluster.members.enumerated() {
                    let before = revision
                    let attempts: Int
                    (revision, attempts) = try await counted {
                        try await member.client.put("k\(number)", "v\(number)")
                    }
                    #expect((1...attempts).contains(Int(revision - before)))

                    for other in cluster.members {
                        let found = try await other.client.get("k\(number)")
                        #expect(found.kvs.first?.value == Data("v\(number)".utf8), "\(other.name) after \(member.name)")
                        // An attempt that an election interrupted may be committed late.
                        #expect((1...attempts).contains(Int(found.header.revision - before)))
                        #expect(found.header.revision >= revision)
                    }
                }

                let lists = try await cluster.members.asyncMap { try await $0.client.memberList().members }
                #expect(lists.allSatisfy { $0 == lists[0] })
                #expect(lists[0].map(\.name).sorted() == ["m1", "m2", "m3"])
                #expect(
                    Set(lists[0].flatMap(\.clientUrls)) == Set(cluster.members.map { $0.server.endpoint }))

                var statuses: [Etcdserverpb_StatusResponse] = []
                try await eventually("all name the same leader") {
                    statuses = try await cluster.members.asyncMap { try await $0.client.status() }
                    return Set(statuses.map(\.leader)).count == 1 && statuses[0].leader != 0
                }
                #expect(Set(statuses.map(\.header.clusterID)).count == 1)
                #expect(Set(statuses.map(\.header.memberID)) == Set(lists[0].map(\.id)))

                try await cluster.waitUntilEqual()
                let health = try await cluster[1].etcdctl("endpoint health --cluster")
                // Some versions of etcdctl print the result to standard error.
                let lines = (health.output + health.errors).split(separator: "\n")
                #expect(health.exitStatus == 0, "\(lines)")
                #expect(lines.count { $0.contains("is healthy") } == 3, "\(lines)")
            }
        }

        @Test("members and cluster have the identities that etcd gives them")
        func identities() async throws {
            let cluster = try await TestCluster.started(3)
            let first = cluster[0]
            let header = try await first.client.status().header
            let arguments = first.arguments
            await cluster.stop()

            // etcd starts with the same flags, and logs the IDs that it derives from them.
            let folder = try TestDirectory("etcd-identity")
            let etcd = try TestServer(
                .etcd, folder: folder, clientPort: first.server.clientPort, peerPort: first.server.peerPort,
                arguments: ["--data-dir", folder.path("data")] + arguments)
            try etcd.launch()

            let wanted = [
                "\"local-member-id\":\"\(String(header.memberID, radix: 16))\"",
                "\"cluster-id\":\"\(String(header.clusterID, radix: 16))\"",
            ]
            try await eventually("etcd names \(wanted)\n\(etcd.logTail)") {
                let log = etcd.logText
                return wanted.allSatisfy { log.contains($0) }
            }

            await etcd.discard()
            await cluster.discard()
        }

        @Test("five members serve without two, and not without three")
        func fiveMembers() async throws {
            try await withCluster(5) { cluster in
                let (leader, followers) = try await cluster.roles()
                try await surely { try await leader.client.put("before", "1") }

                await followers[0].server.killHard()
                await leader.server.killHard()
                let left = Array(followers.dropFirst())
                let client = cluster.client(left)
                _ = try await cluster.leader(among: left)
                try await surely { try await client.put("without two", "2") }
                #expect(try await client.get("before").count == 1)

                await left[0].server.killHard()
                let lonely = cluster.client([left[1]], timeoutSeconds: 3)
                let error = await failure { try await lonely.put("without three", "3") }
                #expect(error != nil)

                try cluster.launchAll()
                try await cluster.waitUntilServing()
                #expect(try await client.get("without two").count == 1)
                try await surely { try await client.put("again", "4") }
                try await cluster.waitUntilEqual()

                await client.close()
                await lonely.close()
            }
        }
    }
}

extension Array where Element: Sendable {
    /// Like `map`, but transforms one element after another.
    func asyncMap<T: Sendable>(
        isolation: isolated (any Actor)? = #isolation, _ transform: (Element) async throws -> T
    ) async rethrows -> [T] {
        var result: [T] = []
        for element in self { result.append(try await transform(element)) }
        return result
    }
}
