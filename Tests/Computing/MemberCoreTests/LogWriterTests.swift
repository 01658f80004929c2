import MartletFakes
import MartletIOInterfaces
import MartletMemberCore
import MartletPrimitives
import MartletRaftCore
import MartletWriteAheadLog
import Testing

@testable import MartletMemberCore

/// Tests how the log writer handles batches that were written before the disk was full.
@Suite struct LogWriterTests {
    private static func batch(_ number: UInt64, index: UInt64, bytes: Int) -> AppendBatch {
        let payload = Bytes([UInt8](repeating: UInt8(number), count: bytes))
        let entry = Entry(term: Term(1), index: LogIndex(index), payload: payload)
        return AppendBatch(
            number: number, hardState: nil, entries: [entry], mustSync: true, messagesAfterAppend: [])
    }

    private static func refusal(_ writer: LogWriter, _ batches: [AppendBatch], _ written: inout Int) -> WALError? {
        do throws(WALError) {
            _ = try writer.write(batches[...], written: &written)
            return nil
        } catch {
            return error
        }
    }

    @Test("With --unsafe-no-fsync only a new term or vote is synced", arguments: [false, true])
    func skipsSyncs(syncsEntries: Bool) throws {
        let log = try WriteAheadLog.create(
            in: "wal", MemoryFileSystem(seed: 1), metadata: WALMetadata(clusterID: 1, memberID: MemberID(1)), salt: 1,
            options: WALOptions(segmentBytes: 64 << 10, retainedBytes: 0))
        let writer = LogWriter(log: log, syncsEntries: syncsEntries)

        let states: [(term: UInt64, vote: UInt64, isNew: Bool)] = [
            (1, 0, true), (1, 0, false), (1, 2, true), (1, 2, false), (2, 2, true),
        ]
        for (number, state) in zip(UInt64(1)..., states) {
            let hardState = HardState(term: Term(state.term), vote: MemberID(state.vote), commit: LogIndex(number - 1))
            let batch = AppendBatch(
                number: number, hardState: hardState, entries: Self.batch(number, index: number, bytes: 9).entries,
                mustSync: true, messagesAfterAppend: [])

            var written = 0
            let progress = try writer.write([batch], written: &written)
            #expect(progress?.durableThrough == number)
            #expect(log.hasUnsynced != (syncsEntries || state.isNew))
        }
    }

    @Test("A damaged segment asks for a commit until the store has its last entry")
    func damagedSegment() throws {
        let fileSystem = MemoryFileSystem(seed: 1)
        let log = try WriteAheadLog.create(
            in: "wal", fileSystem, metadata: WALMetadata(clusterID: 1, memberID: MemberID(1)), salt: 1,
            options: WALOptions(segmentBytes: 4096))
        var turn = LogTurn(writer: LogWriter(log: log))
        var actions = LogActions()
        let resting = turn.patienceNanoseconds
        func step(_ items: [LogItem]) throws -> Bool {
            try turn.write(items, into: &actions)
            try turn.maintainSegments(now: 0, into: &actions)
            return turn.keepsDamagedSegment
        }

        #expect(try !step([.append(Self.batch(1, index: 1, bytes: 10))]))

        turn.damagedSegment = 1
        // This entry arrives after the first commit has begun.
        #expect(try step([.append(Self.batch(2, index: 2, bytes: 10)), .cut(through: LogIndex(1))]))
        #expect(turn.patienceNanoseconds < resting)

        #expect(try !step([.cut(through: LogIndex(2))]))
        #expect(try fileSystem.list("wal").allSatisfy { !$0.hasPrefix("0000000000000001-") })
    }

    @Test("Batches written before the disk was full are synced with the next ones")
    func fullDisk() throws {
        let fileSystem = MemoryFileSystem(seed: 1, capacityBytes: 4096)
        var options = WALOptions(segmentBytes: 4096)
        options.recyclesSegments = false
        let log = try WriteAheadLog.create(
            in: "wal", fileSystem, metadata: WALMetadata(clusterID: 1, memberID: MemberID(1)), salt: 1,
            options: options)
        let writer = LogWriter(log: log)

        var waiting = [
            Self.batch(1, index: 1, bytes: 1000), Self.batch(2, index: 2, bytes: 1000),
            Self.batch(3, index: 3, bytes: 3000), Self.batch(4, index: 4, bytes: 10),
        ]
        for expected in [2, 0] {
            var written = 0
            let refusal = Self.refusal(writer, waiting, &written)
            #expect(refusal?.code == .noSpace)
            #expect(written == expected)
            waiting.removeFirst(written)
        }

        fileSystem.setCapacity(bytes: .max)
        var written = 0
        let rest = try writer.write(waiting[...], written: &written)
        let progress = try #require(rest)
        #expect(written == 2)
        #expect(progress.durableThrough == 4)
        #expect(progress.didSync)

        written = 0
        let last = try writer.write([Self.batch(5, index: 5, bytes: 1)], written: &written)
        #expect(last?.durableThrough == 5)

        fileSystem.crash()
        let (_, recovered) = try WriteAheadLog.open(in: "wal", fileSystem, after: .zero, options: options)
        #expect(recovered.entries.map(\.index.rawValue) == [1, 2, 3, 4, 5])
    }

    /// A log writer with segments of 64 KB, or 4 KB on a full disk, on a volume of limited size.
    private static func smallLog(_ fileSystem: MemoryFileSystem) throws -> LogWriter {
        let log = try WriteAheadLog.create(
            in: "wal", fileSystem, metadata: WALMetadata(clusterID: 1, memberID: MemberID(1)), salt: 1,
            options: WALOptions(segmentBytes: 64 << 10, retainedBytes: 1 << 30))
        return LogWriter(log: log)
    }

    @Test("A write without room removes the log that the store has persisted, and reports the new first index")
    func givesUpRoom() throws {
        let fileSystem = MemoryFileSystem(seed: 1, capacityBytes: 40 << 10)
        let writer = try Self.smallLog(fileSystem)

        var number: UInt64 = 0
        var refused: WALError?
        while refused == nil {
            number += 1
            var written = 0
            refused = Self.refusal(writer, [Self.batch(number, index: number, bytes: 3000)], &written)
        }
        #expect(refused?.code == .noSpace)
        #expect(number > 8)
        #expect(writer.takeNewFirstIndex() == nil)

        // The log may keep half of the free space. No space is free, so the persisted entries are removed.
        let persisted = LogIndex(number - 3)
        try writer.cut(through: persisted)
        let first = try #require(writer.takeNewFirstIndex())
        #expect(first > LogIndex(2))
        #expect(first <= persisted.advanced(by: 1))
        var written = 0
        #expect(Self.refusal(writer, [Self.batch(number, index: number, bytes: 3000)], &written) == nil)

        let read = try writer.prepare(LogRead(from: LogIndex(1), to: LogIndex(2), bytesMax: 1))
        guard case .logUnavailable = try read.run() else {
            Issue.record("an entry that is gone was read")
            return
        }

        // The entries were kept while there was room. The write that finds no room removes them.
        fileSystem.setCapacity(bytes: 400 << 10)
        for _ in 0..<40 {
            number += 1
            #expect(Self.refusal(writer, [Self.batch(number, index: number, bytes: 3000)], &written) == nil)
        }
        try writer.cut(through: LogIndex(number))
        _ = writer.takeNewFirstIndex()
        #expect(writer.bytesOnDisk > 60 << 10)

        fileSystem.setCapacity(bytes: writer.bytesOnDisk)
        var given: LogIndex?
        for _ in 0..<30 where given == nil {
            number += 1
            #expect(Self.refusal(writer, [Self.batch(number, index: number, bytes: 3000)], &written) == nil)
            given = writer.takeNewFirstIndex()
        }
        #expect(try #require(given) > first)
    }

    @Test("The free space is checked at intervals and after each new segment, and the log recovers when there is room")
    func looksSeldom() throws {
        let fileSystem = MemoryFileSystem(seed: 1)
        let writer = try Self.smallLog(fileSystem)
        #expect(try writer.reserve(now: 0))
        #expect(writer.isNextSegmentReserved)

        let spare = writer.bytesOnDisk
        fileSystem.setCapacity(bytes: spare + 1000)
        let looks = fileSystem.operationCount(of: .freeBytes)
        for _ in 0..<1000 { #expect(try writer.reserve(now: 999_999_999)) }
        #expect(fileSystem.operationCount(of: .freeBytes) == looks)

        // A small spare segment replaces the large one.
        #expect(try writer.reserve(now: 1_000_000_000))
        #expect(writer.bytesOnDisk < spare)

        fileSystem.setCapacity(bytes: 0)
        var number: UInt64 = 0
        var hasRoom = true
        while hasRoom, number < 100 {
            number += 1
            var written = 0
            _ = Self.refusal(writer, [Self.batch(number, index: number, bytes: 1000)], &written)
            #expect(written == 1)
            hasRoom = try writer.reserve(now: 1_000_000_000)
        }
        #expect(!hasRoom)

        let operations = fileSystem.operationCount
        for _ in 0..<1000 { #expect(try !writer.reserve(now: 1_199_999_999)) }
        #expect(fileSystem.operationCount == operations)

        fileSystem.setCapacity(bytes: .max)
        #expect(try writer.reserve(now: 1_200_000_000))
    }
}
