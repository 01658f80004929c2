import CMartletLMDB
import MartletMVCC
import MartletPrimitives

/// Reads images of an LMDB file. The reader renews one transaction and one cursor for each image.
final class LMDBReader: BackendReader {
    private let backend: LMDBBackend
    private let transaction: OpaquePointer?
    private let cursor: LMDBCursor
    private let pages: PageGuard
    /// The revision that was read last. Only maintained while pages wait for their check.
    private var position = Revision(main: 0)
    private var isOpen = false

    init(_ backend: LMDBBackend) throws(StoreError) {
        FileAccessCheck.check()

        var transaction: OpaquePointer?
        try LMDBError.check(
            mdb_txn_begin(backend.environment, nil, UInt32(MDB_RDONLY), &transaction), "mdb_txn_begin of a reader")
        do throws(StoreError) { cursor = try LMDBCursor(transaction, backend.revisions) } catch {
            mdb_txn_abort(transaction)
            throw error
        }
        mdb_txn_reset(transaction)

        self.backend = backend
        self.transaction = transaction
        pages = backend.pages
    }

    deinit {
        cursor.close()
        mdb_txn_abort(transaction)
    }

    func begin() throws(StoreError) {
        invariant(!isOpen, "an image is open")
        FileAccessCheck.check()
        if !backend.isOpen { throw .closed }

        try LMDBError.check(mdb_txn_renew(transaction), "mdb_txn_renew")
        let code = cursor.renew(transaction)
        if code != 0 {
            mdb_txn_reset(transaction)
            throw LMDBError.make(code, "mdb_cursor_renew")
        }
        isOpen = true
    }

    func end() {
        if isOpen { mdb_txn_reset(transaction) }
        isOpen = false
    }

    func record(at revision: Revision) throws(StoreError) -> StoredRecord? { try read(MDB_SET_KEY, revision) }

    func seek(_ revision: Revision) throws(StoreError) -> StoredRecord? { try read(MDB_SET_RANGE, revision) }

    func next() throws(StoreError) -> StoredRecord? { try read(MDB_NEXT, .end) }

    @inline(__always)
    private func read(_ operation: MDB_cursor_op, _ revision: Revision) throws(StoreError) -> StoredRecord? {
        invariant(isOpen, "a read without an image")
        FileAccessCheck.check()

        do throws(StoreError) {
            let isGuarded = pages.isPending
            if _slowPath(isGuarded) {
                let start = operation == MDB_NEXT ? position : revision
                try pages.admit(start, isScan: operation != MDB_SET_KEY, listed: countListed)
            }

            guard let row = try cursor.move(operation, revision) else { return nil }
            if _slowPath(isGuarded) { position = row.revision }
            return try StoredValue.decode(row.revision, row.value)
        } catch { throw error.located(backend.path) }
    }

    func scanCatalog(from revision: Revision, _ body: (CatalogBlock) -> Bool) throws(StoreError) {
        invariant(isOpen, "a read without an image")
        guard let table = backend.catalogTable else { return }

        let blocks = try LMDBCursor(transaction, table)
        defer { blocks.close() }

        var row = try blocks.move(MDB_SET_RANGE, revision)
        while let (last, value) = row, body(CatalogBlock(last: last, bytes: value.bytes)) {
            row = try blocks.move(MDB_NEXT)
        }
    }

    private func countListed(_ range: Range<Revision>) throws(StoreError) -> Int {
        var count = 0
        try scanCatalog(from: range.lowerBound) { block in
            guard let listed = block.count(in: range) else { return false }
            count += listed
            return block.last < range.upperBound
        }
        return count
    }

    private func failure(_ code: Int32, _ operation: String) -> StoreError {
        LMDBError.make(code, operation).located(backend.path)
    }

    func recordCount() throws(StoreError) -> Int {
        var statistics = MDB_stat()
        try LMDBError.check(mdb_stat(transaction, backend.revisions, &statistics), "mdb_stat")
        return statistics.ms_entries
    }

    func meta(_ key: Bytes) throws(StoreError) -> Bytes? {
        invariant(isOpen, "a read without an image")

        var value = MDB_val()
        let code = key.withUnsafeBytes { bytes in
            var key = MDB_val(mv_size: bytes.count, mv_data: UnsafeMutableRawPointer(mutating: bytes.baseAddress))
            return mdb_get(transaction, backend.meta, &key, &value)
        }

        if code == MDB_NOTFOUND { return nil }
        if code != 0 { throw failure(code, "reading meta entry \(key)") }
        return try decode(key, value)
    }

    func allMeta() throws(StoreError) -> [(key: Bytes, value: Bytes)] {
        invariant(isOpen, "a read without an image")

        var opened: OpaquePointer?
        try LMDBError.check(mdb_cursor_open(transaction, backend.meta, &opened), "mdb_cursor_open of the meta table")
        defer { mdb_cursor_close(opened) }

        var result: [(key: Bytes, value: Bytes)] = []
        var key = MDB_val()
        var value = MDB_val()
        var code = mdb_cursor_get(opened, &key, &value, MDB_FIRST)
        while code == 0 {
            let name = Bytes(copying: UnsafeRawBufferPointer(start: key.mv_data, count: key.mv_size))
            result.append((name, try decode(name, value)))
            code = mdb_cursor_get(opened, &key, &value, MDB_NEXT)
        }

        if code != MDB_NOTFOUND { throw failure(code, "reading the meta table") }
        return result
    }

    private func decode(_ key: Bytes, _ value: MDB_val) throws(StoreError) -> Bytes {
        do throws(StoreError) { return try MetaValue.decode(key, value) } catch { throw error.located(backend.path) }
    }
}
