import MartletBackupCore
import MartletPrimitives
import Testing

/// A directory that runs short of room. A snapshot has 50 kB, and a looping writer adds 20 kB in each interval.
@Suite struct RoomTests {
    private static let reserveBytes = 500_000
    private static let evictionBytes = 2_000_000
    private static let imageBytes = 6_000_000

    private let rig = Rig(snapshotSeconds: 600, keep: 4, isBucket: false)

    private var chains: [BackupChain] { BackupChain.group(rig.files.map(\.name)) }
    private var names: Set<String> { Set(rig.files.map(\.text)) }

    private func start(freeBytes: Int, isOwnDisk: Bool = true, percent: Int? = nil) {
        var disk = LocationRoom(freeBytes: freeBytes, diskBytes: freeBytes)
        if isOwnDisk {
            disk = LocationRoom(freeBytes: freeBytes, diskBytes: 20 * Self.evictionBytes)
            disk.reserveBytes = Self.reserveBytes
            disk.sparePods(percent: percent)
            disk.smallBytes = 400_000
        }
        rig.disk = disk
        rig.start()
    }

    /// Lets other files take all but this much.
    private func leaveFree(_ bytes: Int) {
        let takenBytes = (rig.room?.freeBytes ?? 0) - bytes
        rig.disk?.freeBytes -= takenBytes
    }

    private func loop(seconds: Int) {
        rig.payloadBytes = 20_000
        rig.run(seconds: seconds)
        rig.payloadBytes = 0
    }

    private func expectNewestStateWithoutDamage() {
        #expect(chains.last?.spans.last?.end.entry == rig.last)
        #expect(chains.flatMap(\.spans).compactMap(\.gap) == [])
        #expect(rig.lagSeconds == 0)
    }

    @Test(arguments: [2_700_000, 3_500_000, 5_000_000]) func loopLeavesTheKubeletsLimitFree(freeBytes: Int) {
        start(freeBytes: freeBytes)

        for _ in 0..<300 {
            loop(seconds: 10)
            expectNewestStateWithoutDamage()
        }

        #expect(rig.lowestFreeBytes > Self.evictionBytes)
        #expect(rig.status.facts.thinned != nil)
    }

    @Test(arguments: [200_000, 400_000, 2_000_000]) func loopNeverFillsAnotherDisk(freeBytes: Int) {
        start(freeBytes: freeBytes, isOwnDisk: false)

        for _ in 0..<300 {
            loop(seconds: 10)
            expectNewestStateWithoutDamage()
        }
    }

    @Test func loopLeavesTheImagesAndOneSnapshotOfEachInterval() {
        start(freeBytes: 7_200_000)

        loop(seconds: 3000)

        #expect(rig.lowestFreeBytes > Self.imageBytes)
        #expect(rig.snapshotCount >= 4)
        expectNewestStateWithoutDamage()
    }

    @Test(arguments: [(5_900_000, true), (4_000_000, false)])
    func largeHistoryGivesWayByTheNextFileIfThatSavesTheImages(freeBytes: Int, givesWay: Bool) {
        start(freeBytes: 20_000_000)
        loop(seconds: 700)
        let scheduled = chains.flatMap(\.snapshots).map(\.text)

        leaveFree(freeBytes)
        rig.run(seconds: 10)

        #expect((rig.status.facts.thinned != nil) == givesWay)
        #expect((rig.room?.freeBytes ?? 0 > Self.imageBytes) == givesWay)
        #expect(names.isSuperset(of: scheduled))
    }

    @Test(arguments: [0, 5]) func explicitPercentageIsTheOnlyLimit(percent: Int) {
        start(freeBytes: 7_200_000, percent: percent)

        loop(seconds: 1500)

        #expect(rig.lowestFreeBytes < Self.imageBytes)
        #expect(rig.status.facts.thinned == nil)
    }

    @Test func smallHistoryOutlivesALogThatSlowlyFillsTheDisk() {
        start(freeBytes: 9_000_000)
        rig.run(seconds: 700)
        let before = names

        for freeBytes in stride(from: 700_000, to: 400_000, by: -5000) {
            leaveFree(freeBytes)
            rig.run(seconds: 10)
        }
        leaveFree(9_000_000)
        rig.run(seconds: 10)

        #expect(names.isSuperset(of: before))
        expectNewestStateWithoutDamage()
    }

    @Test func ordinaryDayOnASmallCardIsSmall() {
        #expect(LocationRoom(freeBytes: 0, diskBytes: 8 << 30).smallBytes > 8640 * 3 * 4096)
    }

    @Test func tinyFilesCountWithTheirWholeBlocks() {
        start(freeBytes: 500_000, isOwnDisk: false)
        rig.disk?.blockBytes = 16_384

        for _ in 0..<100 {
            rig.run(seconds: 10)
            expectNewestStateWithoutDamage()
        }
    }

    @Test(arguments: [400_000, 900_000, 1_500_000], [false, true])
    func compactionHealsWhereNoSnapshotFitted(freeBytes: Int, restarts: Bool) {
        start(freeBytes: freeBytes, isOwnDisk: false)
        for _ in 0..<110 {
            loop(seconds: 10)
            rig.member.storeBytes += 20_000
            rig.member.historyBytes += 20_000
        }
        #expect(rig.lagSeconds > 0)

        if restarts {
            rig.restart()
            loop(seconds: 300)
        }

        rig.member.storeBytes -= rig.member.historyBytes
        rig.member.historyBytes = 0
        rig.run(seconds: 20)

        expectNewestStateWithoutDamage()
    }

    @Test func compactionDuringARefusedSnapshotCounts() {
        start(freeBytes: 900_000, isOwnDisk: false)
        loop(seconds: 200)
        leaveFree(70_000)
        rig.member.storeBytes += 50_000
        rig.member.historyBytes = 50_000
        rig.afterSnapshot = { [unowned rig] in
            rig.member.storeBytes -= rig.member.historyBytes
            rig.member.historyBytes = 0
        }

        loop(seconds: 10)

        expectNewestStateWithoutDamage()
    }

    @Test func snapshotReplacesChangesThatAreLargerThanTheDirectory() {
        start(freeBytes: 300_000, isOwnDisk: false)
        rig.run(seconds: 10)

        rig.payloadBytes = 400_000
        rig.run(seconds: 50)

        expectNewestStateWithoutDamage()
    }

    @Test func extraSnapshotsDisplaceNoScheduledOnesAndTheNoteEnds() {
        start(freeBytes: 500_000, isOwnDisk: false)
        rig.run(seconds: 610)
        let scheduled = chains.flatMap(\.snapshots).map(\.text)

        loop(seconds: 1000)
        #expect(names.isSuperset(of: scheduled))
        #expect(rig.snapshotCount <= 4)

        leaveFree(10_000_000)
        rig.run(seconds: 2500)
        #expect(rig.status.facts.thinned == nil)
    }

    @Test func onlyTheOldestIncrementalFilesGo() {
        start(freeBytes: 4_000_000, isOwnDisk: false)

        loop(seconds: 1900)

        #expect(chains[0].incrementalFiles[0].first == chains[0].snapshots[1].end.index.advanced(by: 1))
    }

    @Test(arguments: [2_300_000, 2_010_000, 1_990_000, 700_000])
    func smallBackupsLoseNothingToOtherFiles(freeBytes: Int) {
        start(freeBytes: 9_000_000)
        rig.run(seconds: 700)
        let before = names

        leaveFree(freeBytes)
        rig.run(seconds: 700)

        #expect(names.isSuperset(of: before))
        #expect(rig.snapshotCount == 3)
        expectNewestStateWithoutDamage()
    }

    @Test func nothingGoesUntilItWouldHelpThePods() {
        start(freeBytes: 9_000_000)
        loop(seconds: 400)
        let before = names

        leaveFree(900_000)
        rig.run(seconds: 300)
        #expect(names.isSuperset(of: before))

        leaveFree(1_800_000)
        rig.run(seconds: 130, isWriting: false)
        #expect(rig.room?.freeBytes ?? 0 > Self.evictionBytes)
    }

    @Test func reliefThatLostItsReasonDoesNotDelayTheNext() {
        start(freeBytes: 9_000_000)
        loop(seconds: 400)

        leaveFree(1_800_000)
        rig.runRound(.changes)
        leaveFree(900_000)
        rig.runRound(.snapshots)
        #expect(rig.status.facts.thinned == nil)

        leaveFree(1_800_000)
        rig.run(seconds: 10)
        #expect(rig.room?.freeBytes ?? 0 > Self.evictionBytes)
    }

    @Test func nothingGoesWhenOtherFilesTakeTheReserve() {
        start(freeBytes: 9_000_000)
        rig.run(seconds: 1300)
        let before = names

        leaveFree(100_000)
        rig.run(seconds: 700)

        #expect(names == before)
        #expect(rig.status.facts.isFull)
    }

    @Test func fullDirectoryRecoversAndKeepsAnotherHistory() {
        let end = BackupMoment(entry: EntryID(term: Term(2), index: LogIndex(3)), revision: 2, seconds: Rig.monday)
        let chain = ChainID(number: 0, history: 8)
        let foreign = BackupName(.changes, of: chain, first: LogIndex(3), end: end, isEncrypted: false)
        rig.files = [BackupFile(foreign, sizeBytes: 1_000_000)]
        start(freeBytes: 9_000_000, isOwnDisk: false)
        loop(seconds: 900)

        leaveFree(0)
        rig.start()
        rig.run(seconds: 20)

        expectNewestStateWithoutDamage()
        #expect(names.contains(foreign.text))
    }

    @Test(arguments: [true, false]) func failedReliefLosesNothingAndSparesThePods(refusesRemovals: Bool) {
        start(freeBytes: 3_300_000)
        loop(seconds: 100)
        let before = names

        rig.refusesRemovals = refusesRemovals
        rig.refusesReadingSnapshots = !refusesRemovals
        loop(seconds: 590)
        #expect(names.isSuperset(of: before))
        #expect(rig.snapshotCount == 2)
        #expect(rig.lowestFreeBytes > Self.evictionBytes)

        rig.refusesRemovals = false
        rig.refusesReadingSnapshots = false
        rig.run(seconds: 200)
        expectNewestStateWithoutDamage()
    }

    @Test func snapshotOfAGrownStoreIsWithheldForThePods() {
        rig.member.storeBytes = 600_000
        start(freeBytes: 3_700_000)

        rig.run(seconds: 2000)

        #expect(rig.snapshotCount == 2)
        #expect(rig.lowestFreeBytes > Self.evictionBytes)
        #expect(rig.status.facts.isFull)
        expectNewestStateWithoutDamage()
    }

    @Test func sleepDoesNotAgeTheLastSnapshot() {
        rig.start()
        rig.run(seconds: 700)

        rig.member.seconds += 14 * 3600
        rig.runRound(.snapshots)

        #expect(rig.status.lastSuccessMilliseconds == 600_000)
    }
}
