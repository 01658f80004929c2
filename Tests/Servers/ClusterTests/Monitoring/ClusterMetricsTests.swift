import Foundation
import MartletClient
import MartletRepository
import MartletTestSupport
import Testing

extension ClusterTests {
    /// Metrics that only a cluster has.
    @Suite("metrics of a cluster") struct Metrics {
        @Test("families of other members have the labels that docs/reference/metrics.md names")
        func labels() async throws {
            let rows = try Self.rows()
            try await withCluster(3) { cluster in
                for member in cluster.members {
                    var samples: [Substring] = []
                    // Each member has a sample of each family for both other members, as soon as they are connected.
                    try await eventually("there are samples of the others") {
                        let page = try await HTTPProbe.get(
                            port: member.server.clientPort, "/metrics", timeoutSeconds: 30
                        ).body
                        samples = page.split(separator: "\n").filter {
                            $0.hasPrefix("etcd_network_") && !$0.hasPrefix("etcd_network_client")
                        }
                        return samples.count > 20
                    }

                    for sample in samples {
                        var name = String(sample.prefix { $0 != "{" })
                        for end in ["_bucket", "_sum", "_count"] where rows[name] == nil && name.hasSuffix(end) {
                            name.removeLast(end.count)
                        }

                        // The names of labels stand between their quoted values.
                        let labels = sample.split(separator: "\"", omittingEmptySubsequences: false).dropLast()
                            .enumerated().filter { $0.offset % 2 == 0 }
                            .map { $0.element.trimmingCharacters(in: CharacterSet(charactersIn: ",=")) }
                            .map { String($0.split(separator: "{").last ?? "") }.filter { $0 != "le" }
                        #expect(rows[name] == Set(labels), "\(sample)")
                    }
                }
            }
        }

        @Test("a read that waits for the others counts as slow")
        func slowReads() async throws {
            try await withCluster(3, TestCluster.rareElections) { cluster in
                let (leader, followers) = try await cluster.roles()
                // Reads that waited for the first leader may have been slow.
                let before = try await Self.value("etcd_server_slow_read_indexes_total", leader)

                for follower in followers { follower.server.signal(SIGSTOP) }
                defer { for follower in followers { follower.server.signal(SIGCONT) } }
                let client = cluster.client([leader], timeoutSeconds: 60)
                let read = Task { _ = try? await client.get("k") }
                try await eventually("the read is slow") {
                    try await Self.value("etcd_server_slow_read_indexes_total", leader) > before
                }

                for follower in followers { follower.server.signal(SIGCONT) }
                await read.value
                await client.close()
            }
        }

        @Test("a leader that was suspended counts the heartbeats that it sent late")
        func lateHeartbeats() async throws {
            try await withCluster(3) { cluster in
                try await eventually("a leader was late") {
                    let leader = try await cluster.leader()
                    leader.server.signal(SIGSTOP)
                    // The leader is suspended for more than two heartbeats, but not long enough to be replaced.
                    try await Task.sleep(for: TestCluster.electionTimeout / 2)
                    leader.server.signal(SIGCONT)
                    try await Task.sleep(for: TestCluster.electionTimeout / 5)

                    return try await Self.value("etcd_server_heartbeat_send_failures_total", leader) >= 2
                }
            }
        }

        private static func value(_ name: String, _ member: TestMember) async throws -> Int {
            let page = try await HTTPProbe.get(port: member.server.clientPort, "/metrics", timeoutSeconds: 30).body
            let line = try #require(page.split(separator: "\n").first { $0.hasPrefix(name + " ") })
            return try #require(Int(line.dropFirst(name.count + 1)))
        }

        /// The labels of each family in the document's tables.
        private static func rows() throws -> [String: Set<String>] {
            var rows: [String: Set<String>] = [:]
            for line in try Repository.text(of: "docs/reference/metrics.md").split(separator: "\n") {
                let cells = line.split(separator: "|").map { $0.trimmingCharacters(in: .whitespaces) }
                guard line.hasPrefix("| `"), cells.count == 4 else { continue }
                rows[cells[0].trimmingCharacters(in: ["`"])] = Set(
                    cells[2].split(separator: ",").map { $0.trimmingCharacters(in: .whitespaces) })
            }
            return rows
        }
    }
}
