import MartletFakes
import MartletIOInterfaces
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletRaftCore
import MartletStateMachine
import MartletWriteAheadLog
import Testing

@testable import MartletMemberCore

/// Tests the operations on files around the installation of a snapshot.
@Suite struct SnapshotInstallTests {
    private static func files() throws -> MemoryFileSystem {
        let fileSystem = MemoryFileSystem(seed: 3)
        try fileSystem.createDirectory("store")
        try fileSystem.syncDirectory(".")

        let files: [(String, [UInt8])] = [("db", [1]), ("incoming.mdb", [2]), ("incoming.mdb-lock", [3])]
        for (name, bytes) in files {
            let file = try fileSystem.open("store/" + name, .create)
            try Bytes(bytes).withUnsafeBytes { try file.write($0, at: 0) }
            try file.syncData()
            try file.close()
        }
        try fileSystem.syncDirectory("store")
        return fileSystem
    }

    @Test("An interrupted installation leaves either the old store or the snapshot")
    func publish() throws {
        for number in 1...7 {
            let fileSystem = try Self.files()
            fileSystem.inject(MemoryFault(after: number))
            var failed = false
            do {
                try SnapshotInstall.publish(in: "store", fileSystem)
            } catch {
                failed = true
            }
            #expect(failed == (number < 7))

            fileSystem.clearFaults()
            fileSystem.crash()
            let data = fileSystem.contents(of: "store/db")
            if failed {
                #expect(data == [1] || data == [2])
            } else {
                #expect(data == [2])
            }

            try SnapshotInstall.removeLeftover(in: "store", fileSystem)
            let names = try fileSystem.list("store")
            let isUntouched = names == ["db"] && data == [1]
            if !isUntouched { #expect(names == ["db", SnapshotInstall.copyMarkerName]) }
        }
    }

    @Test("A member needs a snapshot of its own cluster that is ahead of its state")
    func judge() {
        var offer = Message(type: .snapshot, to: MemberID(1), from: MemberID(2), term: Term(3), bootstrap: 5)
        offer.snapshot = SnapshotMetadata(
            configurationState: ConfigurationState(voters: []), index: LogIndex(258), term: Term(3))
        func receiver(bootstrap: UInt64 = 5, commit: UInt64 = 257, mayBeForged: Bool = false) -> SnapshotReceiver {
            SnapshotReceiver(
                offer: offer, clusterID: 7, bootstrap: bootstrap,
                committed: EntryID(term: Term(3), index: LogIndex(commit)), mayBeForged: mayBeForged)
        }

        #expect(receiver().needsImage)
        #expect(receiver(bootstrap: 0).needsImage)
        for other in [receiver(bootstrap: 6), receiver(commit: 258), receiver(mayBeForged: true)] {
            #expect(!other.needsImage)
        }

        #expect(receiver().refusal(clusterID: 7, appliedIndex: LogIndex(258)) == nil)
        #expect(receiver().refusal(clusterID: 8, appliedIndex: LogIndex(258)) == .otherCluster)
        #expect(receiver().refusal(clusterID: 7, appliedIndex: LogIndex(259)) == .notAsOffered)
        #expect(receiver(commit: 258).refusal(clusterID: 7, appliedIndex: LogIndex(258)) == .notNews)

        var meta = [MetaChange(key: "a", value: "b"), MetaChange(key: MetaKeys.installed, value: "old")]
        #expect(receiver(commit: 258).accept(&meta) == .notNews)
        #expect(receiver().accept(&meta) == nil)
        let mark = MetaChange(key: MetaKeys.installed, value: Bytes([0, 0, 0, 0, 0, 0, 1, 2]))
        #expect(meta == [MetaChange(key: "a", value: "b"), mark])
    }

    @Test("Entries for lagging members are read from the log, or reported as removed")
    func reads() throws {
        let fileSystem = MemoryFileSystem(seed: 1)
        let log = try WriteAheadLog.create(
            in: "wal", fileSystem, metadata: WALMetadata(clusterID: 1, memberID: MemberID(1)), salt: 1,
            options: WALOptions(segmentBytes: 4096, retainedBytes: 0))
        let writer = LogWriter(log: log)

        for index in 1...20 as ClosedRange<UInt64> {
            let kind = index == 15 ? EntryKind.configurationChangeV2 : .normal
            let entry = Entry(
                term: Term(2), index: LogIndex(index), kind: kind, payload: Bytes([UInt8](repeating: 1, count: 1000)))
            var written = 0
            _ = try writer.write(
                [
                    AppendBatch(
                        number: index, hardState: nil, entries: [entry], mustSync: true, messagesAfterAppend: [])
                ][...], written: &written)
        }

        func read(_ from: UInt64, _ to: UInt64) throws -> [UInt64]? {
            let event = try writer.prepare(LogRead(from: LogIndex(from), to: LogIndex(to), bytesMax: 3000)).run()
            guard case .logEntries(let entries) = event else { return nil }
            #expect(entries.allSatisfy { ($0.kind == .configurationChangeV2) == ($0.index == LogIndex(15)) })
            return entries.map(\.index.rawValue)
        }

        #expect(try read(1, 3) == [1, 2])
        #expect(try read(14, 21) == [14, 15, 16])
        #expect(try read(21, 30) == nil)

        try writer.cut(through: LogIndex(12))
        let first = try #require(writer.takeNewFirstIndex())
        #expect(first > LogIndex(1))
        #expect(first <= LogIndex(13))

        try writer.cut(through: LogIndex(12))
        #expect(writer.takeNewFirstIndex() == nil)
        #expect(try read(first.rawValue - 1, 20) == nil)
        #expect(try read(first.rawValue, first.rawValue + 1) == [first.rawValue])
    }
}
