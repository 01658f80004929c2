import CMartletLMDB
import MartletMVCC
import MartletPrimitives

/// A cursor over a table whose keys are revisions.
struct LMDBCursor {
    private let handle: OpaquePointer?

    /// Opens a cursor. The caller closes it.
    init(_ transaction: OpaquePointer?, _ table: MDB_dbi) throws(StoreError) {
        var handle: OpaquePointer?
        try LMDBError.check(mdb_cursor_open(transaction, table, &handle), "mdb_cursor_open")
        self.handle = handle
    }

    func close() { mdb_cursor_close(handle) }

    /// Binds the cursor to a renewed read transaction. Returns LMDB's result.
    func renew(_ transaction: OpaquePointer?) -> Int32 { mdb_cursor_renew(transaction, handle) }

    /// Moves the cursor, and returns the row there; nil if there is none. Only searches use `revision`.
    @inline(__always)
    func move(
        _ operation: MDB_cursor_op, _ revision: Revision = .end
    ) throws(StoreError) -> (revision: Revision, value: MDB_val)? {
        var value = MDB_val()
        var found: Revision?
        let code = MDB_val.with(revision) { key in
            let code = mdb_cursor_get(handle, &key, &value, operation)
            if code == 0 { found = RevisionKey.read(key.bytes) }
            return code
        }

        if code == MDB_NOTFOUND { return nil }
        try LMDBError.check(code, revision == .end ? "reading the next revision" : "reading revision \(revision.main)")
        guard let found else { throw .corrupted(revision: nil, detail: "a key is not a revision") }
        return (found, value)
    }
}

extension MDB_val {
    var bytes: UnsafeRawBufferPointer { UnsafeRawBufferPointer(start: mv_data, count: mv_size) }

    /// Passes the key of a revision to a call of LMDB, and returns the call's result.
    @inline(__always)
    static func with(_ revision: Revision, _ call: (inout MDB_val) -> Int32) -> Int32 {
        var space = (UInt64(0), UInt64(0))
        return withUnsafeMutableBytes(of: &space) { buffer in
            RevisionKey.write(revision, to: buffer.baseAddress.unsafelyUnwrapped)
            var key = MDB_val(mv_size: RevisionKey.byteCount, mv_data: buffer.baseAddress)
            return call(&key)
        }
    }
}
