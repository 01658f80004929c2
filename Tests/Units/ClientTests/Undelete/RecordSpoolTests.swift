import MartletBackups
import MartletPrimitives
import Testing

@testable import MartletUndelete

@Suite("changes: values beyond the budget of memory") struct RecordSpoolTests {
    private static func record(_ value: Bytes) -> KeyRecord {
        KeyRecord(key: Bytes(utf8: "key"), value: value, revision: 2, createRevision: 2)
    }

    @Test("each value comes back, and the file does not grow with the number of writes")
    func reuse() {
        let spool = RecordSpool(memoryBytesMax: 300)
        var random = PRNG(seed: 1)
        var kept: [Int: (entry: RecordSpool.Entry, value: Bytes)] = [:]

        for turn in 0..<1000 {
            let key = random.next(in: 0..<10)
            #expect(kept[key]?.entry.load().value == kept[key]?.value)

            let value = Bytes([UInt8](repeating: UInt8(turn % 256), count: random.next(in: 0..<256)))
            kept[key] = (RecordSpool.Entry(Self.record(value), in: spool), value)
        }

        #expect(spool.failure == nil)
        #expect((1...11 * 512).contains(spool.fileBytes))
    }

    @Test("a missing directory is an error only when the file is needed")
    func missingDirectory() {
        let spool = RecordSpool(memoryBytesMax: 3, directory: "/dev/null/missing")
        _ = RecordSpool.Entry(Self.record(Bytes(utf8: "abc")), in: spool)
        #expect(spool.failure == nil)

        _ = RecordSpool.Entry(Self.record(Bytes(utf8: "abcd")), in: spool)
        #expect(spool.failure?.message.contains("set TMPDIR") == true)
    }
}
