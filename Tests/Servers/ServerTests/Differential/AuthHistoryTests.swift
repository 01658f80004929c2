import MartletClient
import MartletEtcdAPI
import MartletTestSupport
import Testing

extension ServerTests {
    /// Random users change users, roles and keys. Martlet must allow, refuse and respond as etcd 3.5.1 does.
    @Suite("differential authentication") struct DifferentialAuth {
        @Test("the same answers to every user", arguments: 1...6 as ClosedRange<UInt64>)
        func histories(seed: UInt64) async throws {
            try await withBothServers(["--bcrypt-cost=4"]) { martlet, etcd in
                var expected = try AuthHistory(seed: seed, server: etcd)
                var actual = try AuthHistory(seed: seed, server: martlet)

                var last: [String] = []
                for _ in 0..<500 {
                    let theirs = await expected.next()
                    let ours = await actual.next()
                    last = last.suffix(12) + [theirs]
                    guard theirs == ours else {
                        Issue.record("seed \(seed):\n\(last.joined(separator: "\n"))\nmartlet:\n\(ours)")
                        break
                    }
                }

                await expected.close()
                await actual.close()
            }
        }
    }
}
