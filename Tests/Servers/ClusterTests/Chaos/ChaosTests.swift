import Foundation
import MartletTestSupport
import Testing

extension ClusterTests {
    /// Clients write, read and watch while members are killed, suspended and cut off. The clients must see the history
    /// of a single store. The simulator tests the same in simulated time. `ClusterSoak` does it for hours, with all
    /// faults.
    @Suite("chaos", .besideFew) struct Chaos {
        @Test("clients see the history of one store in spite of faults")
        func chaos() async throws {
            let faults: [Nemesis.Fault] = [.killLeader, .cutWayOut, .pauseLeader, .split, .killAll]
            try await ChaosRun(members: 3, seed: 1, faults: faults).run(for: .zero)
        }

        @Test("a single member that is killed under load keeps every acknowledged write")
        func singleMember() async throws {
            try await ChaosRun(members: 1, seed: 1, faults: Self.ofSingleMember).run(for: .zero)
        }

        static let ofSingleMember: [Nemesis.Fault] =
            [.terminateLeader] + (0..<4).flatMap { _ in [.killAll, .killWhileStarting, .killWhileCompacting] }
    }
}

/// The chaos test for hours. It is not in `ClusterTests`, whose time limit would end it.
@Suite("cluster soak", .serialized) struct ClusterSoak {
    @Test("chaos", .soak)
    func chaos() async throws {
        let end = ContinuousClock.now + Soak.duration
        var seed = ChaosRun.chosenSeed

        while ContinuousClock.now < end {
            // A new cluster every few minutes keeps the history small enough for the check.
            let members = [1, 3, 5][Int(seed % 3)]
            let faults = members == 1 ? ClusterTests.Chaos.ofSingleMember : Nemesis.Fault.allCases
            try await ChaosRun(members: members, seed: seed, faults: faults).run(for: .seconds(180))
            seed += 1
        }
    }
}
