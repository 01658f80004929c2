import Foundation
import MartletPrimitives
import MartletRaftCore
import MartletRepository
import Testing

/// Checks the properties of figure 3 of the paper with many seeds, and that the cluster works again when the faults
/// end.
@Suite struct SimulationTests {
    /// `MARTLET_SEEDS=N` runs N seeds. `MARTLET_SEED=S` only runs S.
    static let seeds: Range<UInt64> = {
        let environment = ProcessInfo.processInfo.environment
        if let seed = environment["MARTLET_SEED"].flatMap(UInt64.init) { return seed..<seed + 1 }
        return 0..<(environment["MARTLET_SEEDS"].flatMap(UInt64.init) ?? 30)
    }()

    @Test(.longSearch, arguments: seeds) func safetyAndConvergence(_ seed: UInt64) {
        let simulation = Simulation(seed: seed)
        for _ in 0..<3 {
            simulation.rage(steps: 5000)
            let converged = simulation.heal()
            #expect(converged, "\(simulation.label)\n\(simulation.status)")
            if !converged { return }

            for node in simulation.nodes {
                #expect(node.image.payloads == simulation.checker.payloads(through: node.image.last.index))
            }
            SafetyChecker.checkLogMatching(simulation.nodes, simulation.label)
        }

        #expect(simulation.readsAnswered > 0)
    }

    /// The same seed always gives the same run. Nothing depends on hashes, addresses or time.
    @Test func sameSeedSameHistory() {
        let histories = (0..<2).map { _ in
            let simulation = Simulation(seed: 11)
            simulation.rage(steps: 4000)
            return simulation.status + "\(simulation.proposals) \(simulation.random.next())"
        }
        #expect(histories[0] == histories[1])
    }

    /// The simulation really causes the intended faults.
    @Test(.longSearch) func exercisesWhatItIsFor() {
        var counts: [String: Int] = [:]
        for seed in 0..<30 as Range<UInt64> {
            let simulation = Simulation(seed: seed)
            for _ in 0..<3 {
                simulation.rage(steps: 3000)
                _ = simulation.heal()
            }

            counts["reads of evicted entries", default: 0] += simulation.nodes.reduce(0) { $0 + $1.disk.reads }
            counts["truncations", default: 0] += simulation.nodes.reduce(0) { $0 + $1.disk.truncations }
            counts["installed snapshots", default: 0] += simulation.nodes.reduce(0) { $0 + $1.disk.installs }
            counts["crashes while writing", default: 0] += simulation.crashesWhileWriting
            counts["joint configurations", default: 0] += simulation.jointSeen
            counts["served reads", default: 0] += simulation.readsAnswered
            counts["aborted reads", default: 0] += simulation.readsAborted
            counts["leaders", default: 0] += simulation.checker.leadersCount
        }

        for (event, count) in counts { #expect(count > 5, "\(event)") }
    }
}
