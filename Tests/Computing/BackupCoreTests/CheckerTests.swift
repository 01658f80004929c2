import MartletPrimitives
import MartletStateMachine
import Testing

@testable import MartletBackupCore
@testable import MartletBackupSimulator

/// The simulation's checker allows what the manual allows, and no more.
@Suite final class CheckerTests {
    private let world: BackupSimulation
    private let cluster: SimulatedCluster
    private let process: SimulatedProcess
    private let writtenSeconds: Int

    /// A leader with a bucket. It began to serve long after the five writes of its log, and has reported a lag since then.
    init() {
        let options = BackupSimulation.Options(
            changesMilliseconds: 4000, isBucket: true, hidesFullness: false, hasWrongClocks: false,
            hasEqualSettings: true)
        let world = BackupSimulation(options, random: PRNG(seed: 0), seed: 0)
        let records = (1...5).map { SimulatedLog.Record(term: Term(1), revision: $0, time: world.now) }
        cluster = SimulatedCluster(number: 0, history: 7, log: SimulatedLog(records: records), past: SimulatedPast())
        writtenSeconds = world.now / 1000
        world.now += 100_000

        let schedule = Rig().schedule
        process = SimulatedProcess(
            number: 1, schedule: schedule, backlog: ChangeBacklog(), startTime: world.now, clockErrorSeconds: 0)
        process.servingTime = world.now
        process.shownTerm = process.term
        process.chainTerm = process.term
        process.status.lossSince = process.milliseconds(at: world.now)

        let leader = SimulatedMember(cluster, id: MemberID(1), rule: schedule.rule)
        leader.applied = cluster.log.lastIndex
        leader.process = process
        cluster.leader = leader
        self.world = world
    }

    private func putSnapshot(history: UInt64 = 7, at index: UInt64) {
        let entry = EntryID(term: Term(1), index: LogIndex(index))
        let end = BackupMoment(entry: entry, revision: Int64(index), seconds: writtenSeconds)
        let name = BackupName(member: MemberID(9), history: history, end: end, isEncrypted: false)
        world.location.put(SimulatedLocation.Stored(file: BackupFile(name, sizeBytes: 1)))
    }

    private func objects(afterSeconds seconds: Int) -> Bool {
        world.now += seconds * 1000
        return (try? BackupChecker(world).checkLag(of: cluster)) == nil
    }

    /// An audit of a bucket has 33 intervals of 4 s. A listing of 400 names is due 70 intervals later.
    @Test(arguments: [true, false]) func longListingExcusesAShortLagButNotALagOfZero(isLagging: Bool) {
        putSnapshot(at: 2)
        for index in 1..<400 { putSnapshot(history: 8, at: UInt64(index)) }
        if !isLagging { process.status.lossSince = nil }
        world.location.noteDamage(at: world.now)

        #expect(!objects(afterSeconds: 33 * 4))
        #expect(objects(afterSeconds: 70 * 4) != isLagging)
        #expect(objects(afterSeconds: 1))
    }

    @Test func leaderHasOneListingToFindAClonesFirstSnapshot() {
        #expect(!objects(afterSeconds: 10))

        putSnapshot(at: 2)
        #expect(!objects(afterSeconds: 33 * 4))
        #expect(objects(afterSeconds: 1))
    }

    /// Otherwise a restore over a store that has only its first entry would end the files of every branch.
    @Test(arguments: [[3], [3, 3, 8]] as [[UInt64]]) func simulatedStoreKnowsItsFirstTerm(terms: [UInt64]) {
        let log = SimulatedLog(records: terms.map { SimulatedLog.Record(term: Term($0), revision: 1, time: 0) })
        let known = terms.indices.map { log.branch.terms.term(at: LogIndex(UInt64($0 + 1)))?.rawValue }
        #expect(known == terms)
    }
}
