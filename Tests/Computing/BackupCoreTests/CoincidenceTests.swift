import MartletBackupCore
import MartletPrimitives
import Testing

/// Coincidences that the simulation meets in one seed of thousands. Each has lost backups, or hidden a lag.
@Suite struct CoincidenceTests {
    private func response(keep: Int, daily: Int = 0, lagSeconds: Int = 0) -> [PeerAnnouncement] {
        var schedule = Rig().schedule
        schedule.rule = RetentionRule(.init(newest: keep, daily: daily), intervalSeconds: 60)
        return [PeerAnnouncement(id: MemberID(2), announcement: BackupAnnouncement(schedule, lagSeconds: lagSeconds))]
    }

    private func pair() -> Rig {
        let rig = Rig(snapshotSeconds: 60, keep: 2)
        rig.member.others = [BackupMember.Other(id: MemberID(2), name: "m2")]
        return rig
    }

    private func name(_ kind: BackupName.Kind, _ index: UInt64, in chain: ChainID, at seconds: Int) -> BackupName {
        let entry = EntryID(term: Term(2), index: LogIndex(index))
        let end = BackupMoment(entry: entry, revision: Int64(index), seconds: seconds)
        return BackupName(kind, of: chain, first: entry.index, end: end, isEncrypted: false)
    }

    /// A leader takes a snapshot each minute, from second 20 on.
    /// With the eleventh, it removes the first. Before it removes the second, its peer gives a new response.
    private func pruning(interruptedBy news: [PeerAnnouncement]) -> Rig {
        let rig = pair()
        rig.start()
        rig.run(seconds: 620)
        #expect(rig.snapshotCount == 10)

        rig.responses = response(keep: 2)
        rig.afterRemoval = {
            rig.afterRemoval = nil
            rig.responses = news
            // A response of less than a second ago would count as fresh.
            rig.member.milliseconds += 1000
            rig.runRound(.changes)
        }

        rig.run(seconds: 10)
        #expect(rig.afterRemoval == nil, "nothing was removed")
        return rig
    }

    @Test func settingsThatArriveDuringARemovalSaveTheRest() {
        #expect(pruning(interruptedBy: response(keep: 5)).snapshotCount == 5)
    }

    @Test func removedSnapshotIsNotTheFirstOfItsDayForNewSettings() {
        let rig = pruning(interruptedBy: response(keep: 2, daily: 1))
        let times = rig.files.map(\.name).filter { $0.kind == .snapshot }.map { $0.end.seconds - Rig.monday }
        #expect(times == [80, 560, 620])
    }

    /// A clone's files make each listing of the chain begin after the refused snapshots, so none shows that they are missing.
    @Test func refusedSnapshotsDisplaceNoOthers() throws {
        let rig = Rig(snapshotSeconds: 60, keep: 60)
        rig.start()
        rig.run(seconds: 3700)

        let chain = try #require(rig.files.last?.name.chain)
        let ahead = rig.last.index.rawValue + 40
        let cloned = [
            name(.snapshot, ahead, in: chain, at: rig.member.seconds + 400),
            name(.changes, ahead + 1, in: chain, at: rig.member.seconds + 410),
        ]
        rig.files += cloned.map { BackupFile($0, sizeBytes: 600) }

        rig.dropsSnapshots = true
        rig.run(seconds: 390)
        rig.dropsSnapshots = false

        let oldest = rig.files.first { $0.name.kind == .snapshot }?.name
        var fewest = rig.snapshotCount
        for _ in 0..<20 {
            rig.run(seconds: 10)
            fewest = min(fewest, rig.snapshotCount)
        }

        #expect(!rig.files.contains { $0.name == oldest }, "nothing was removed")
        #expect(fewest == 60)
    }

    @Test func snapshotThatIsReadBackLateDisplacesNoLaterOne() {
        let chain = ChainID(number: 1, history: 7)
        let names = (1...4).map { name(.snapshot, UInt64(10 * $0), in: chain, at: Rig.monday + 60 * $0) }
        let branch = Branch(entry: EntryID(term: Term(2), index: LogIndex(50)))
        let retention = BackupRetention(.leader, history: 7, branch: branch, counts: .init(newest: 2))

        #expect(retention.expired(among: names, newest: names[1]) == [names[0], names[1]])
    }

    /// The side file is not written again if the lag's start moves by two seconds.
    @Test func restartShortensNoLagWhoseStartHasWavered() {
        let rig = pair()
        let term = rig.member.leadingTerm.take()
        rig.member.leader = MemberID(2)
        rig.isDown = true
        rig.start()

        for lagSeconds in [5000, 5012] {
            rig.responses = response(keep: 2, lagSeconds: lagSeconds)
            rig.run(seconds: 10)
        }

        rig.member.leader = rig.member.id
        rig.member.leadingTerm = term
        rig.start()
        rig.run(seconds: 10)

        #expect(rig.lagSeconds >= 5012 + 20)
    }
}
