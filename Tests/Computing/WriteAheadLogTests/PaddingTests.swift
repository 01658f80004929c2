import MartletFakes
import MartletPrimitives
import MartletWriteAheadLog
import Testing

/// Tests that padding keeps a small append within one block.
@Suite struct PaddingTests {
    /// Counts the syncs of 200 small entries that dirty two blocks.
    private func crossings(paddedBytesMax: Int) throws -> Int {
        var options = WALOptions(segmentBytes: 1 << 20)
        options.paddedBytesMax = paddedBytesMax
        let log = try makeLog(MemoryFileSystem(seed: 1), options)
        let before = log.statistics.bytesWritten
        func offset() -> Int { 512 + Int(log.statistics.bytesWritten - before) }

        var count = 0
        for index in 1...200 as ClosedRange<UInt64> {
            let start = offset()
            try log.append([testEntry(index, payload: Bytes([UInt8](repeating: 1, count: 600)))])
            try log.sync()
            if start / 4096 != (offset() - 1) / 4096 { count += 1 }
        }

        #expect(try log.entries(from: LogIndex(1), to: LogIndex(201), bytesMax: .max).count == 200)
        return count
    }

    @Test func aSmallWriteDirtiesOneBlock() throws {
        #expect(try crossings(paddedBytesMax: 0) > 20)
        #expect(try crossings(paddedBytesMax: 768) == 0)
    }
}
