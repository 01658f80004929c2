import CMartletLMDB
import MartletFakes
import MartletIOInterfaces
import MartletPrimitives
import MartletSystemIO
import Testing

@testable import MartletLMDBStore
@testable import MartletMVCC

/// Opens stores from their catalog, and stores whose catalog is missing, stale or damaged.
@Suite struct CatalogTests {
    /// Opens the backend without verifying its records. The index must equal the index of `original`.
    private func reopen(_ backend: any Backend, like original: Fixture) throws -> StoreOpening {
        let store = try Fixture(backend, verifies: false).store
        store.withState { $0.index.checkInvariants() }
        #expect(Self.content(store) == Self.content(original.store))
        #expect(store.numbers().liveBytes == original.store.numbers().liveBytes)
        return store.opening
    }

    private static func content(_ store: Store) -> [Bytes: [KeyVersion]] {
        var content: [Bytes: [KeyVersion]] = [:]
        let everything = KeySpan(start: UnsafeRawBufferPointer(start: nil, count: 0), end: nil)
        _ = store.state.pointee.index.scan(everything, descending: false, entriesMax: .max) { entry in
            content[Bytes(copying: entry.pointee.keyBytes)] = entry.pointee.versions
            return true
        }
        return content
    }

    private func write(_ fixture: Fixture, _ numbers: Range<Int>) throws {
        for number in numbers {
            try fixture.put(Bytes(utf8: "key-\(number * 7 % 300)"), "value", lease: LeaseID(Int64(number % 3) - 1))
            if number % 11 == 0 { try fixture.delete(Bytes(utf8: "key-\(number % 300)")) }
        }
        try fixture.persistAll()
    }

    /// Imitates an older Martlet version without a catalog: the commits of `body` neither create nor change the
    /// catalog.
    private func withCatalogUnchanged(_ backend: LMDBBackend, _ body: () throws -> Void) throws {
        var blocks: [(Revision, Bytes)] = []
        let reader = try backend.makeReader()
        try reader.begin()
        try reader.scanCatalog(from: Revision(main: 0)) { block in
            blocks.append((block.last, Bytes(copying: block.bytes)))
            return true
        }
        reader.end()

        try body()

        var transaction: OpaquePointer?
        try #require(mdb_txn_begin(backend.environment, nil, 0, &transaction) == 0)
        let table = try #require(backend.catalogTable)
        #expect(mdb_drop(transaction, table, blocks.isEmpty ? 1 : 0) == 0)
        let tables = LMDBCatalogTransaction(backend: backend, transaction: transaction, table: table)
        for (last, bytes) in blocks { try tables.setBlock(last, bytes) }
        #expect(mdb_txn_commit(transaction) == 0)
    }

    @Test(arguments: [0, 500], [false, true])
    func anEarlierVersionHasWrittenTheFile(listed: Int, compacts: Bool) throws {
        let directory = try TemporaryDirectory()
        let backend = try LMDBBackend.open(path: directory.path + "/data", options: .forTests)
        let fixture = try Fixture(backend)
        try write(fixture, 0..<listed)
        let versions = fixture.store.numbers().versions
        try withCatalogUnchanged(backend) {
            try write(fixture, 500..<1200)
            if compacts { try fixture.compactAndSweep(400) }
        }

        // Inspecting the file does not change it.
        let written = try directory.read("data")
        try directory.write(written, to: "inspected")
        _ = try reopen(try LMDBBackend.open(path: directory.path + "/inspected", options: .forTests), like: fixture)
        #expect(try directory.read("inspected") == written)

        let copy = try LMDBBackend.open(path: try directory.copy("data"), options: .deferring)
        let opening = try reopen(copy, like: fixture)
        #expect(opening.listedVersions == (compacts ? 0 : versions))
        #expect((opening.catalogFault != nil) == (compacts && listed > 0))

        var onFullDisk = PersistBatch()
        onFullDisk.extendsCatalog = false
        try copy.commit(onFullDisk)
        #expect(copy.catalog.isBehind)

        try copy.commit(PersistBatch())
        #expect(!copy.catalog.isBehind)
        #expect(try reopen(copy, like: fixture).scannedVersions == 0)
    }

    @Test(arguments: 0..<12 as Range<UInt64>)
    func aDamagedCatalogIsWrittenAgain(seed: UInt64) throws {
        var random = PRNG(seed: seed)
        let backend = MemoryBackend()
        let fixture = try Fixture(backend)
        try write(fixture, 0..<800)

        backend.damageCatalog(&random)
        let crashed = backend.copy()
        #expect(try reopen(crashed, like: fixture).scannedVersions > 0)

        try crashed.commit(PersistBatch())
        #expect(try reopen(crashed, like: fixture).scannedVersions == 0)

        // The running store finds the damage when it removes records.
        try write(fixture, 0..<300)
        try fixture.compactAndSweep(fixture.store.currentRevision)
        #expect(try reopen(backend, like: fixture).scannedVersions == 0)
    }

    @Test func aStoreOutlivesALostPageOfItsCatalog() throws {
        let directory = try TemporaryDirectory()
        let fixture = try Fixture(try LMDBBackend.open(path: directory.path + "/data", options: .forTests))
        try write(fixture, 0..<800)

        var bytes = try directory.read("data")
        // The values are small, so only the catalog has overflow pages.
        let page = try #require(stride(from: 0, to: bytes.count, by: 4096).first { bytes[$0 + 10] == 4 })
        bytes.replaceSubrange(page..<page + 4096, with: repeatElement(0, count: 4096))
        try directory.write(bytes, to: "damaged")

        let backend = try LMDBBackend.open(path: directory.path + "/damaged", options: .deferring)
        #expect(try reopen(backend, like: fixture).catalogFault?.hasSuffix("offset \(page)") == true)

        let survivor = try Fixture(backend)
        try write(survivor, 0..<100)
        try survivor.compactAndSweep(850)
        #expect(try reopen(backend, like: survivor).isVerified)
        #expect(!backend.catalog.isBehind)
    }

    @Test func longKeysAreListedBySeveralCommits() throws {
        let backend = MemoryBackend()
        let fixture = try Fixture(backend)
        for number in 0..<100 { try fixture.put(Bytes([UInt8](repeating: 7, count: 65_500 + number * 7 % 90)), "v") }
        let batch = try #require(fixture.store.nextBatch(maxBytes: .max))
        try backend.commit(batch)

        let opening = try reopen(backend.copy(), like: fixture)
        #expect(backend.catalog.isBehind)
        #expect(opening.listedVersions > 0)
        #expect(opening.scannedVersions > 0)

        try backend.commit(PersistBatch())
        #expect(try reopen(backend, like: fixture).listedVersions == 100)
    }

    @Test func openingReadsNoValueAndServesNoDamage() throws {
        let backend = MemoryBackend()
        let fixture = try Fixture(backend)
        try fixture.put("key", "value", lease: LeaseID(9))
        try fixture.persistAll()
        #expect(backend.corrupt(Revision(main: 2), byte: 14))

        let reopened = try Fixture(backend, verifies: false)
        var leases: [LeaseID] = []
        try reopened.store.forEachLeasedKey { leases.append($1) }
        #expect(leases == [LeaseID(9)])
        #expect(!reopened.store.opening.isVerified)

        let reader = try reopened.store.makeReader()
        let damage = StoreError.corrupted(
            revision: Revision(main: 2), detail: "its checksum does not match", key: "\"key\"", file: "memory")
        #expect(throws: damage) { try reopened.value(reader, "key") }
        #expect(throws: damage) { try reader.scrub(after: nil, maxRecords: 10) }
    }

    /// Each commit removes a few records. No crash may bring back a deleted key or an old value.
    @Test func aCrashAfterEveryCommitOfASweep() throws {
        let backend = MemoryBackend()
        try write(try Fixture(backend), 0..<500)
        var options = StoreOptions()
        options.batchDeletionsMax = 5
        let store = try Store.open(backend: backend, options: options)
        let existing = { Self.content($0).compactMapValues(\.last).filter { !$0.value.isTombstone } }
        let expected = existing(store)

        try store.compact(to: store.currentRevision)
        store.entryApplied(index: store.appliedIndex.advanced(by: 1), term: Term(1))
        while let batch = store.nextBatch(maxBytes: 1) {
            try backend.commit(batch)
            store.persisted(batch)

            let crashed = try Store.open(backend: backend.copy())
            #expect(existing(crashed) == expected)
            #expect(crashed.opening.scannedVersions == 0)
            #expect(crashed.numbers().sweptRevision < 0 || crashed.numbers().versions == expected.count)
            _ = store.sweepStep(maxKeys: 100)
        }

        #expect(backend.commitCount > 40)
        #expect(store.numbers().versions == expected.count)
    }
}

extension KeyEntry {
    var versions: [KeyVersion] { (0..<historyCount).map(older) + [latest] }
}

extension LMDBOptions {
    static var deferring: LMDBOptions {
        var options = forTests
        options.defersPageCheck = true
        options.addsCatalog = true
        return options
    }
}
