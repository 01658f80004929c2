import MartletFakes
import MartletMVCC
import MartletPrimitives
import Testing

/// The reader of an event loop, and the work that it leaves to others.
@Suite struct HandoverTests {
    private let store: Store
    private let brief: StoreReader
    private let disk: StoreReader

    /// A store with more keys than a brief read may visit, all of them only in the backend.
    init() throws {
        var options = StoreOptions()
        options.tailBytesKept = 0
        options.cacheBytesMax = 10_000
        let backend = MemoryBackend()
        store = try Store.open(backend: backend, options: options)

        try store.write { (transaction) throws(StoreError) in
            for number in 0...ReaderScope.briefKeysMax {
                try Self.key(number).withUnsafeBytes { (key) throws(StoreError) in
                    _ = try transaction.put(key: key, value: key, lease: .none)
                }
            }
        }
        store.entryApplied(index: LogIndex(1), term: Term(1))

        let batch = try #require(store.nextBatch(maxBytes: .max))
        try backend.commit(batch)
        store.persisted(batch)

        brief = store.makeMemoryReader(isBrief: true)
        disk = try store.makeReader()
    }

    private static func key(_ number: Int) -> Bytes { Bytes(utf8: "k\(number + 10_000)") }

    private func plan(
        _ reader: StoreReader, _ key: Bytes = "k", end: Bytes = "l", _ change: (inout RangeQuery) -> Void = { _ in }
    ) throws(StoreError) -> RangePlan {
        try RangeQuery.with(key: key, end: end) { (query) throws(StoreError) -> RangePlan in
            change(&query)
            return try reader.plan(query)
        }
    }

    /// Reads all rows as an event loop does. Also returns the number of fetches.
    private func read(_ plan: consuming RangePlan) throws -> (rows: [UInt8], fetches: Int) {
        var rows = [UInt8]()
        var fetches = 0
        while true {
            let count = plan.prepareSlice(maxBytes: 5000)
            if count == 0 { return (rows, fetches) }

            if let missing = plan.missingRecords() {
                plan.supply(try disk.fetch(missing))
                fetches += 1
            }
            rows += try Bytes(count: count) { try plan.writeSlice(into: $0) }.array
        }
    }

    private func fetches(_ number: Int) throws -> Int { try read(try plan(brief, Self.key(number), end: "")).fetches }

    @Test func cacheKeepsRecentRecordsWithinItsSize() throws {
        #expect(try [fetches(4000), fetches(4000)] == [1, 0])

        _ = try read(try plan(brief))
        #expect(try fetches(4000) == 0, "a long list has displaced a record")

        for number in 1000..<1100 { #expect(try fetches(number) == 1) }
        #expect(try [fetches(1099), fetches(4000)] == [0, 1])
    }

    @Test(arguments: [RangeQuery.SortTarget.mod, .value]) func longSortsMoveToAnotherReader(
        _ target: RangeQuery.SortTarget
    ) throws {
        func sorted(_ reader: StoreReader) throws(StoreError) -> RangePlan {
            try plan(reader) { ($0.target, $0.order) = (target, .descend) }
        }
        #expect(throws: StoreError.wouldBlock(needed: .memory)) { _ = try sorted(brief) }

        var helper = store.makeMemoryReader(isBrief: false)
        if target == .value {
            #expect(throws: StoreError.wouldBlock(needed: .disk)) { _ = try helper.movedPlan(sorted) }
            helper = disk
        }

        var direct = try sorted(disk)
        let expected = try Bytes(count: direct.rowBytes) { try direct.writeAll(into: $0) }
        #expect(try read(try helper.movedPlan(sorted).take()).rows == expected.array)
    }

    @Test func shortAndPlainRangesStayOnTheLoop() throws {
        #expect(try plan(brief).rowCount == ReaderScope.briefKeysMax + 1)
        #expect(try plan(brief) { ($0.keysOnly, $0.limit) = (true, 500) }.rowCount == 500)
        // The keys have the numbers 0 to 4096, so this sort visits only the last 97.
        #expect(try plan(brief, Self.key(4000)) { ($0.target, $0.order) = (.create, .descend) }.rowCount == 97)
    }
}
