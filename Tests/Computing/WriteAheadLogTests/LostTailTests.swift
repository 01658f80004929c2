import MartletFakes
import MartletIOInterfaces
import MartletPrimitives
import MartletWriteAheadLog
import Testing

/// A log that has lost synced entries is refused, whatever shortened it. A log with a tail that a crash has torn is
/// accepted.
@Suite struct LostTailTests {
    private let fileSystem = MemoryFileSystem(seed: 4)
    private let options = WALOptions(segmentBytes: 8192, retainedBytes: 0)
    /// Copies of the newest segment after each sync.
    private let copies: [[UInt8]]
    private let path: String

    /// The log of a killed process, with 45 entries in two segments. Each entry was synced separately.
    init() throws {
        let log = try makeLog(fileSystem, options)
        var copies: [[UInt8]] = []
        for index in 1...45 as ClosedRange<UInt64> {
            try log.append([testEntry(index, payload: Bytes([UInt8](repeating: UInt8(index), count: 200)))])
            try log.sync()
            if log.segmentCount == 2 {
                let path = try #require(try segmentPaths(fileSystem).last)
                copies.append(try #require(fileSystem.contents(of: path)))
            }
        }

        self.copies = copies
        path = try #require(try segmentPaths(fileSystem).last)
    }

    /// The error for a changed log; nil if the log opens.
    private func refusal(_ change: (MemoryFileSystem) throws -> Void) throws -> WALError? {
        let damaged = fileSystem.copy(seed: 1)
        try change(damaged)

        do throws(WALError) {
            let recovered = try WriteAheadLog.open(
                in: "wal", damaged, expecting: testMetadata, after: .zero, options: options
            ).recovered
            #expect(recovered.lastIndex == LogIndex(45))
            return nil
        } catch {
            #expect(error.isLoss, "\(error)")
            #expect(error.file != nil, "\(error)")
            return error
        }
    }

    @Test func aKilledProcessLosesNothing() throws { #expect(try refusal { _ in } == nil) }

    @Test("A truncated segment is refused")
    func cut() throws {
        let bytes = try #require(copies.last)
        for length in stride(from: 0, to: bytes.count, by: 8) {
            let error = try refusal { $0.replaceContents(of: path, with: Array(bytes[..<length])) }
            #expect(error?.file == path, "cut at \(length)")
        }
    }

    @Test("A segment with zeros instead of some records is refused")
    func zeros() throws {
        let bytes = try #require(copies.last)
        let end = try #require(bytes.lastIndex { $0 != 0 }) + 1

        for start in stride(from: 512, to: end, by: 8) {
            for count in [8, 600, bytes.count] {
                var damaged = bytes
                for offset in start..<min(start + count, bytes.count) { damaged[offset] = 0 }
                // The padding has zeros anyway.
                if damaged == bytes { continue }

                let error = try refusal { $0.replaceContents(of: path, with: damaged) }
                #expect(error != nil, "\(count) zeros at \(start)")
            }
        }
    }

    @Test("For an older copy of the newest segment the error names the lost entries")
    func olderCopy() throws {
        #expect(copies.count > 5)

        for (place, copy) in copies.dropLast().enumerated() {
            let error = try refusal { $0.replaceContents(of: path, with: copy) }

            let first = 45 - (copies.count - 1 - place) + 1
            let lost = first == 45 ? "entry 45 is lost" : "entries \(first) to 45 are lost"
            #expect(error?.message.contains(lost) == true, "\(String(describing: error))")
            #expect((error?.offset ?? 0) > 512)
        }
    }

    @Test("A log without its newest segment is refused")
    func missing() throws {
        let error = try refusal { try $0.remove(path) }
        #expect(error?.code == .missingSegment)
        #expect(error?.message.contains("to 45 are lost") == true)
    }

    @Test("After a power failure the mark may be older, and the log still opens", arguments: 0..<60)
    func powerCut(seed: Int) throws {
        let log = try openLog(fileSystem, options).log
        for index in 46..<UInt64(50 + seed) {
            try log.append([testEntry(index)])
            if index % 3 != 0 { try log.sync() }
        }

        let last = UInt64(49 + seed)
        let synced = last % 3 == 0 ? last - 1 : last

        fileSystem.crash()

        #expect(try openLog(fileSystem, options).recovered.lastIndex >= LogIndex(synced))
    }

    @Test("A log of version 0.1.0 opens without a mark and a length")
    func earlierVersion() throws {
        var bytes = [UInt8](repeating: 0, count: 8192)
        bytes.replaceSubrange(0..<Self.earlierHead.count, with: Self.earlierHead)
        bytes.replaceSubrange(508..<508 + Self.earlierRecords.count, with: Self.earlierRecords)

        let files = MemoryFileSystem(seed: 1)
        try files.createDirectory("wal")
        let path = "wal/0000000000000001-0000000000000002.wal"
        _ = try files.open(path, .create)
        files.replaceContents(of: path, with: bytes)

        let (log, recovered) = try WriteAheadLog.open(in: "wal", files, after: LogIndex(1))
        #expect(
            recovered.entries.map(\.index.rawValue) == [2, 3, 4, 5, 6, 7].prefix(recovered.entries.count).map { $0 })
        #expect(recovered.entries.count >= 5)
        #expect(recovered.tornBytes == 0)

        try log.append([testEntry(log.lastIndex.rawValue + 1, term: 2)])
        try log.sync()
        #expect(try WriteAheadLog.open(in: "wal", files, after: LogIndex(1)).recovered.lastIndex == log.lastIndex)

        // A truncated segment is still detected by its length.
        files.replaceContents(of: path, with: Array(bytes[..<8000]))
        #expect(walError { _ = try WriteAheadLog.open(in: "wal", files, after: LogIndex(1)) }?.code == .corrupt)
    }

    private static func hexadecimal(_ text: String) -> [UInt8] {
        let digits = text.compactMap(\.hexDigitValue)
        return stride(from: 0, to: digits.count, by: 2).map { UInt8(digits[$0] << 4 | digits[$0 + 1]) }
    }

    /// The first segment of a member that was killed after four puts: the non-zero part of its header, and the bytes
    /// from the header's checksum on.
    private static let earlierHead = hexadecimal(
        """
        4d52544c57414c000100000002000000010000000000000015116db378dac98cb093c10eef977cac715d5820302dfcef01000000
        0000000001000000000000000100000000000000000000000000000001000000000000000000000000000000
        """)
    private static let earlierRecords = hexadecimal(
        """
        f207445d06e25d0bf207445d000000000400000000020000be70d2f03a0031a106e25d0b180000000200000018020000c802d156
        0200000000000000b093c10eef977cac0100000000000000501890ca3a0031a11000000001000000480200005a24186402000000
        000000000200000000000000be140030501890ca2600000001000000700200004064f3d803000000000000000200000000000000
        22060a0161120162a2060b0881d2bc9fd69080d8930100005387757abe14003018000000020000007002000045ae5cf802000000
        00000000b093c10eef977cac0200000000000000b3beedff5387757a2800000001000000e00200002f14fd790400000000000000
        020000000000000022080a026b3112027631a2060b0881d2bc9fd6b080d8930174fa4933b3beedff1800000002000000e0020000
        6d43173c0200000000000000b093c10eef977cac03000000000000000a40a10774fa49332800000001000000500300005628120a
        0500000000000000020000000000000022080a026b3212027632a2060b0882d2bc9fd69080d8930170ff10c90a40a10718000000
        0200000050030000d03c0f520200000000000000b093c10eef977cac0400000000000000370d10a170ff10c92800000001000000
        c0030000ed860d980600000000000000020000000000000022080a026b3312027633a2060b0882d2bc9fd6b080d8930157822c80
        370d10a11800000002000000c0030000d4693ab30200000000000000b093c10eef977cac05
        """)
}
