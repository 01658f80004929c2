import MartletFakes
import MartletIOInterfaces
import MartletPrimitives
import MartletWriteAheadLog
import Testing

/// Tests the background check of a log, and what is done with a damaged segment.
@Suite struct LogCheckTests {
    private let files = MemoryFileSystem(seed: 1)
    private let payload = Bytes([UInt8](repeating: 7, count: 300))

    private func filledLog() throws -> WriteAheadLog {
        let log = try makeLog(files, WALOptions(segmentBytes: 4096, retainedBytes: 0))
        for index in 1...30 as ClosedRange<UInt64> { try log.append([testEntry(index, payload: payload)]) }
        try log.sync()
        return log
    }

    private func segmentPaths() throws -> [String] {
        try files.list("wal").filter { $0.hasSuffix(".wal") }.map { "wal/" + $0 }
    }

    /// Runs one pass, and returns the damaged segments.
    private func pass(betweenSteps: () throws -> Void = {}) throws -> [UInt64] {
        var check = LogCheck(in: "wal", files) { (path) throws(IOError) in try files.open(path, .readOnly) }
        var damaged: [UInt64] = []
        while case let step = try check.step(bytesMax: 700), step != .finished {
            if case .damaged(let segment, _) = step { damaged.append(segment) }
            try betweenSteps()
        }
        return damaged
    }

    @Test("A flipped bit in a header or in a synced record is found in its segment")
    func flips() throws {
        let log = try filledLog()
        #expect(try pass() == [])
        #expect(log.segmentCount == 3)

        for (place, path) in try segmentPaths().enumerated() {
            for offset in stride(from: 0, to: 3000, by: 61) {
                files.flipBit(in: path, atByte: offset, bit: offset % 8)
                #expect(try pass() == [UInt64(place + 1)], "\(path) at \(offset)")
                files.flipBit(in: path, atByte: offset, bit: offset % 8)
            }
        }
    }

    @Test("The newest segment is opened only in the way that spares its appends")
    func newestSegment() throws {
        try filledLog().close()
        let newest = try segmentPaths().last
        func opener(forNewest: Bool) -> LogCheck.Open {
            { (path) throws(IOError) in
                #expect((path == newest) == forNewest)
                return try files.open(path, .readOnly)
            }
        }

        var check = LogCheck(in: "wal", files, open: opener(forNewest: false), openNewest: opener(forNewest: true))
        let steps = try (0..<3).map { _ in try check.step(bytesMax: .max) }
        #expect(steps == [.more, .more, .finished])
    }

    @Test("Appends, cuts and reused files during a pass are no damage", arguments: 0..<20 as Range<UInt64>)
    func inUse(seed: UInt64) throws {
        let log = try filledLog()
        var random = PRNG(seed: seed)

        let damaged = try pass {
            for _ in 0..<random.next(in: 0..<8) where log.lastIndex < LogIndex(200) {
                try log.append([testEntry(log.lastIndex.rawValue + 1, payload: payload)])
                if random.chance(oneIn: 2) { try log.sync() }
                if random.chance(oneIn: 9) { try log.truncatePrefix(through: log.lastIndex) }
            }
        }

        #expect(damaged == [])
    }

    @Test("A damaged segment goes only when the store has its entries, and the log then opens", arguments: 1...3)
    func retirement(segment: Int) throws {
        let log = try filledLog()
        files.flipBit(in: try segmentPaths()[segment - 1], atByte: 600, bit: 0)

        #expect(try !log.retire(segment: UInt64(segment), through: LogIndex(5)))
        #expect(log.firstIndex == LogIndex(1))

        try log.append([testEntry(31)])
        #expect(try log.retire(segment: UInt64(segment), through: LogIndex(30)))
        #expect(try pass() == [])

        files.crash()
        #expect(try openLog(files, after: 30).recovered.entries == [testEntry(31)])
    }

    @Test("A salvage reads all entries but the damaged one")
    func salvage() throws {
        try filledLog().close()
        let paths = try segmentPaths()
        files.flipBit(in: paths[1], atByte: 600, bit: 0)
        files.flipBit(in: paths[2], atByte: 40, bit: 0)

        var entries: [(index: UInt64, isIntact: Bool)] = []
        let salvage = try LogSalvage(
            in: "wal", files, open: { (path) throws(IOError) in try files.open(path, .readOnly) },
            visit: { entries.append(($0.index.rawValue, $1)) })

        #expect(entries.map(\.index) == Array(1...30))
        #expect(entries.filter { !$0.isIntact }.map(\.index) == [11])
        #expect(salvage.lastIndex == LogIndex(30))
        #expect(salvage.knowsEnd)
        #expect(salvage.metadata == testMetadata)
    }
}
