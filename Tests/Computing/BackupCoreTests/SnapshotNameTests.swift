import MartletBackupCore
import Testing

/// Tests that snapshots get distinct names.
@Suite struct SnapshotNameTests {
    @Test("a verified snapshot is not overwritten by one of the same second")
    func sameSecond() {
        let rig = Rig(snapshotSeconds: 1, isContinuous: false)
        rig.start()
        rig.runRound(.snapshots)
        let bytes = rig.uploadedBytes
        #expect(rig.snapshotCount == 1)

        // A name has the time at which the store was ready, and the interval counts from the round's start.
        rig.member.milliseconds += 1000
        rig.runRound(.snapshots)
        #expect(rig.uploadedBytes == bytes)

        rig.member.milliseconds += 1000
        rig.member.seconds += 1
        rig.runRound(.snapshots)
        #expect(rig.uploadedBytes == 2 * bytes)
    }
}
