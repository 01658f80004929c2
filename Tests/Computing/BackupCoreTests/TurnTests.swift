import MartletBackupCore
import MartletPrimitives
import Testing

/// Tests a leader's decisions about backups, in simulated time.
@Suite struct TurnTests {
    private static let day = 86_400

    private func announcement(keep: Int, isEncrypted: Bool = false, lagSeconds: Int = 0) -> PeerAnnouncement {
        let schedule = Rig(snapshotSeconds: 60, keep: keep, isEncrypted: isEncrypted).schedule
        return PeerAnnouncement(id: MemberID(2), announcement: BackupAnnouncement(schedule, lagSeconds: lagSeconds))
    }

    private func pair(keep: Int = 2) -> Rig {
        let rig = Rig(snapshotSeconds: 60, keep: keep)
        rig.member.others = [BackupMember.Other(id: MemberID(2), name: "m2")]
        return rig
    }

    /// The location keeps a day of files. The second day is counted, and then a day without writes.
    @Test(arguments: [3600, day]) func bucketIsCheap(snapshotSeconds: Int) {
        let rig = Rig(snapshotSeconds: snapshotSeconds, keep: Self.day / snapshotSeconds)
        rig.start()
        rig.run(seconds: Self.day)

        rig.uploadedBytes = 0
        rig.downloadedBytes = 0
        rig.run(seconds: Self.day - 600)
        #expect(rig.downloadedBytes <= 10 * rig.uploadedBytes)
        #expect(rig.snapshotCount == Self.day / snapshotSeconds)
        #expect(rig.lagSeconds == 0)

        rig.run(seconds: 3600, isWriting: false)
        rig.requests = 0
        rig.run(seconds: Self.day, isWriting: false)
        #expect(rig.requests <= 1500)
    }

    @Test(arguments: [true, false]) func lossIsNoticedInTheManualsTime(isWriting: Bool) {
        let rig = Rig()
        func chains() -> Int { Set(rig.files.map(\.name.chain)).count }
        rig.start()
        rig.run(seconds: 2600)

        // An incremental file loses its last byte. The audit is due before the hourly snapshot could heal the chain.
        rig.files[100].sizeBytes = 599
        #expect(chains() == 1)
        rig.run(seconds: 900, isWriting: isWriting)
        #expect(chains() == 2)

        rig.files = []
        rig.run(seconds: isWriting ? 10 : 120, isWriting: isWriting)
        #expect(rig.snapshotCount == 1)
    }

    @Test func lagOutlivesARestartAndItsNoteIsWrittenOnce() {
        let rig = Rig()
        rig.start()
        rig.run(seconds: 100)
        #expect(rig.lagNote == .missing)

        rig.isDown = true
        rig.run(seconds: 100)
        let note = rig.lagNote
        rig.run(seconds: 900)
        #expect(note != .missing)
        #expect(rig.lagNote == note)

        rig.start()
        rig.run(seconds: 10)
        #expect(rig.lagSeconds >= 1000)

        rig.isDown = false
        rig.run(seconds: 20)
        #expect(rig.lagSeconds == 0)
        #expect(rig.lagNote == .missing)
        #expect(rig.snapshotCount == 2)
    }

    @Test func refusedSnapshotIsRepeatedAsSoonAsChangesAreTakenAgain() {
        let rig = Rig()
        rig.isFull = true
        rig.start()
        rig.run(seconds: 40)
        #expect(rig.files.isEmpty)
        #expect(rig.lagSeconds > 0)

        rig.isFull = false
        rig.run(seconds: 10)
        #expect(rig.snapshotCount == 1)
        #expect(rig.lagSeconds == 0)
    }

    @Test func nextLeaderGoesOnFromItsLeadersLag() {
        let rig = pair()
        let term = rig.member.leadingTerm.take()
        rig.member.leader = MemberID(2)
        rig.responses = [announcement(keep: 2, lagSeconds: 5000)]
        rig.isDown = true

        rig.start()
        rig.run(seconds: 10)
        #expect(rig.lagSeconds == 0)

        rig.member.leader = rig.member.id
        rig.member.leadingTerm = term
        rig.run(seconds: 10)
        #expect(rig.lagSeconds >= 5000)
    }

    @Test func leaderKeepsWhatAMemberKeepsAlsoWhileThatIsDown() {
        let rig = pair()
        rig.start()
        rig.run(seconds: 600)
        #expect(rig.snapshotCount == 10, "nothing goes before the member has answered")

        rig.responses = [announcement(keep: 5)]
        rig.run(seconds: 600)
        rig.responses = []
        rig.start()
        rig.run(seconds: 600)
        #expect(rig.snapshotCount == 5)

        // A member of release 0.4.0 does not tell its numbers.
        rig.responses = [
            PeerAnnouncement(id: MemberID(2), announcement: BackupAnnouncement(decoding: Bytes([1, 0] as [UInt8])))
        ]
        rig.run(seconds: 120)
        #expect(rig.snapshotCount == 2)
    }

    @Test func unreadableListOfPeersMeansThatTheyMayEncrypt() {
        let writer = pair()
        writer.responses = [announcement(keep: 2)]
        writer.start()
        writer.run(seconds: 10)
        guard case .text(let sound) = writer.peersNote else {
            Issue.record("the list of peers was not saved: \(writer.peersNote)")
            return
        }

        let damaged = [String(sound.dropLast(2)) + "1\n", String(sound.prefix(13)), "", "\u{0}\u{0}", "2\nx\n"]
        for note in damaged.map(BackupNote.text) + [.unreadable] {
            let rig = pair()
            rig.peersNote = note
            rig.start()
            rig.run(seconds: 100)

            // m2 may encrypt, so nothing is written until it responds.
            #expect(rig.files.isEmpty)
            #expect(rig.status.facts.unknownRecipients == "m2")
            #expect(rig.peersNote == note)

            rig.responses = [announcement(keep: 2)]
            rig.run(seconds: 20)
            #expect(rig.snapshotCount == 1)
            #expect(rig.peersNote == .text(sound))
        }

        // The last is a file of release 0.4.0.
        for (note, isWritten) in [(BackupNote.missing, true), (.text(sound), true), (.text("2\n"), false)] {
            let rig = pair()
            rig.peersNote = note
            rig.start()
            rig.run(seconds: 100)
            #expect(rig.files.isEmpty != isWritten)
            #expect(rig.status.facts.unknownRecipients.isEmpty)
        }
    }

    @Test(arguments: [true, false]) func onlyASilentHistoryMayBeLostData(isWriting: Bool) {
        let rig = Rig(snapshotSeconds: 60)
        func addOther(_ index: UInt64, at seconds: Int) {
            let entry = EntryID(term: Term(2), index: LogIndex(index))
            let end = BackupMoment(entry: entry, revision: 9000, seconds: seconds)
            rig.files.append(
                BackupFile(BackupName(member: MemberID(5), history: 8, end: end, isEncrypted: false), sizeBytes: 700))
        }

        addOther(9000, at: Rig.monday - 100)
        rig.start()
        rig.run(seconds: 200)

        if isWriting { addOther(9001, at: rig.member.seconds) }
        rig.start()
        rig.run(seconds: 10)

        #expect(rig.status.facts.mayHaveLostData != isWriting)
        #expect(rig.status.facts.others.map(\.sizeBytes) == [isWriting ? 1400 : 700])
    }
}
