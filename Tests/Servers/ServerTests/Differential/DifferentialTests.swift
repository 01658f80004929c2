import Foundation
import MartletClient
import MartletEtcdAPI
import MartletTestSupport
import Testing

extension ServerTests {
    /// Makes the same random calls to Martlet and to etcd 3.5.1. All responses and events must be equal.
    ///
    /// A failure names the seed and the shortest prefix of its sequence that still fails, and prints the last calls of
    /// the prefix. To repeat a seed, add it to `seeds`. A seed that has found a fault stays in the list. `make soak`
    /// runs more seeds.
    @Suite("differential") struct Differential {
        static let seeds: [UInt64] = Soak.isOn ? Array(1...500) : [1, 2, 3, 126, 138]
        static let operations = 300

        /// The sequences run at the same time, because they mostly wait.
        @Test("same answers and events")
        func sequences() async throws {
            try await forEach(Self.seeds, atOnce: 4) { seed in
                guard let failure = try await run(seed: seed, operations: Self.operations) else { return }
                let shortest = try await minimise(seed: seed, failure)
                Issue.record("seed \(seed), \(shortest)")
            }
        }

        /// Looks for a shorter failing prefix, at a quarter, a half and three quarters of the failed sequence. A prefix
        /// fails only if a watch delivered a wrong event before the step that noticed the error.
        private func minimise(seed: UInt64, _ failure: SequenceFailure) async throws -> SequenceFailure {
            var shortest = failure
            for length in [failure.step / 4, failure.step / 2, failure.step * 3 / 4] where length > 0 {
                if let again = try await run(seed: seed, operations: length) {
                    shortest = again
                    break
                }
            }
            return shortest
        }

        private func run(seed: UInt64, operations: Int) async throws -> SequenceFailure? {
            try await withBothServers { martlet, etcd in
                var runner = try await DifferentialRun(seed: seed, martlet: martlet, etcd: etcd)
                let failure = try await runner.run(operations: operations)
                await runner.close()
                return failure
            }
        }
    }
}
