import CMartletLMDB
import MartletMVCC
import MartletPrimitives

/// The catalog and the records in a write transaction of LMDB.
struct LMDBCatalogTransaction: CatalogTransaction {
    let backend: LMDBBackend
    let transaction: OpaquePointer?
    let table: MDB_dbi

    func lastListed() throws(StoreError) -> Revision? { try find(MDB_LAST, .end)?.last }

    func block(from revision: Revision) throws(StoreError) -> CatalogBlock? { try find(MDB_SET_RANGE, revision) }

    private func find(_ operation: MDB_cursor_op, _ revision: Revision) throws(StoreError) -> CatalogBlock? {
        let cursor = try LMDBCursor(transaction, table)
        defer { cursor.close() }
        return try cursor.move(operation, revision).map { CatalogBlock(last: $0.revision, bytes: $0.value.bytes) }
    }

    func setBlock(_ last: Revision, _ bytes: Bytes?) throws(StoreError) {
        let code = MDB_val.with(last) { key in
            guard let bytes else { return mdb_del(transaction, table, &key, nil) }
            return bytes.withUnsafeBytes { bytes in
                var value = MDB_val(mv_size: bytes.count, mv_data: UnsafeMutableRawPointer(mutating: bytes.baseAddress))
                return mdb_put(transaction, table, &key, &value, 0)
            }
        }
        try LMDBError.check(code, "writing the catalog at revision \(last.main)")
    }

    func removeAllBlocks() throws(StoreError) {
        try LMDBError.check(mdb_drop(transaction, table, 0), "emptying the catalog")
    }

    @inline(__always)
    func scanRecords(from revision: Revision, _ body: (StoredRecord) -> Bool) throws(StoreError) {
        let cursor = try LMDBCursor(transaction, backend.revisions)
        defer { cursor.close() }

        var row = try cursor.move(MDB_SET_RANGE, revision)
        while let (revision, value) = row, body(try StoredValue.decodeUnverified(revision, value)) {
            row = try cursor.move(MDB_NEXT)
        }
    }
}
