import MartletBackupSimulator
import Testing

/// Runs the simulation of backups with fixed seeds, and proves that its checker finds planted bugs.
@Suite struct SimulationTests {
    /// In these seeds, a stopping leader adds or thins files after its successor has listed them.
    @Test(arguments: [1872, 1_798_793_820_064, 1_798_793_823_781, 1_798_793_824_004, 1_798_793_824_724])
    func formerLeadersLastFilesCount(seed: UInt64) {
        let report = BackupSimulation.run(seed: seed)
        #expect(report.violation == nil, "\(report.failureText ?? "")")
    }

    /// In this seed, the neighbour frees the disk so slowly that one file decides whether a thinning regains the limit.
    @Test func lastFileOfARoundCountsOnce() {
        let report = BackupSimulation.run(seed: 1_798_793_820_260)
        #expect(report.violation == nil, "\(report.failureText ?? "")")
    }

    /// In this seed, the location is full, and an idle clone has saved the latest snapshot.
    @Test func baseOfTheNewestChangesIsNotNeedless() {
        let report = BackupSimulation.run(seed: 1_798_793_823_997)
        #expect(report.violation == nil, "\(report.failureText ?? "")")
    }

    /// This shows a limit. A clone's later files might need the member's own, so a looping writer's backups pause.
    @Test func cloneThatIsAheadInTheSameChainPreventsThinning() {
        let report = BackupSimulation.run(seed: 1_798_793_825_277)
        #expect(report.violation?.checker == "liveness")
    }

    @Test func fixedSeedsPassAndCauseWhatTheyAreFor() {
        var counters: [String: Int] = [:]
        for seed in 1...24 as ClosedRange<UInt64> {
            let report = BackupSimulation.run(seed: seed)
            #expect(report.violation == nil, "\(report.failureText ?? "")")
            counters.merge(report.counters, uniquingKeysWith: +)
        }

        let kinds = [
            "chains resumed", "files removed", "files of ended histories removed", "ended histories that live on",
            "writes without room", "forks noticed", "the backup location has lost backups", "mishap rehearsal",
            "thinnings", "interruptions beside a neighbour",
        ]
        for kind in kinds { #expect(counters[kind] ?? 0 > 0, "\(kind) never happened") }
    }

    @Test func sameSeedSameRun() {
        let runs = (0..<2).map { _ in BackupSimulation.run(seed: 7) }
        #expect(runs[0].steps == runs[1].steps)
        #expect(runs[0].counters == runs[1].counters)
    }

    @Test(arguments: BackupBug.allCases) func findsPlantedBug(_ bug: BackupBug) {
        let isFound = (1...BackupBug.seedsMax).contains {
            BackupSimulation.run(seed: $0, bug: bug).violation?.checker == bug.checker
        }
        #expect(isFound)
    }
}
