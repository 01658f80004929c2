import CMartletLMDB
import CMartletPlatform
import Glibc
package import MartletMVCC
import MartletPrimitives

/// Replaces a store's file by a new file with the same entries, which erases the remains of removed values.
///
/// LMDB does not clear a removed value from its page. It also reuses its page buffers without clearing them, so for as
/// long as a file is open, any commit can write old values into the unused part of any page. Only a new file has none.
///
/// The old file is only read. The copy is synced and verified before it is renamed over the old file, so a crash leaves
/// one of two equal stores, and perhaps an unfinished copy for `removeLeftover`.
package enum LMDBRewrite {
    /// The approximate size of one commit of the copy. LMDB keeps a commit's pages in memory.
    private static let commitBytes = 2 << 20
    /// The disk space that the copy must leave free.
    private static let reserveBytes = 16 << 20

    /// Rewrites the file at `path`. The caller holds the directory's lock. A backend that had the old file open must
    /// not commit again.
    ///
    /// - Throws: `.noSpace` if the disk has no room for the copy, and `.corrupted` for a damaged store.
    package static func run(path: String) throws(StoreError) {
        let path = resolved(path)
        removeLeftover(of: path)
        defer { removeLeftover(of: path) }

        let copy = copyPath(of: path)
        try write(copy, from: path)
        try syncWithOwner(copy, of: path)
        try openToRead(copy).verifyCached()

        try LMDBError.check(-martlet_rename(copy, path), "renaming \(copy)")
        let directory = path.prefix(beforeLastByte: "/").map { $0 + "/" } ?? "."
        try LMDBError.check(-martlet_sync_directory(directory), "syncing \(directory)")
    }

    /// Removes the copy that an interrupted rewrite of the file at `path` has left.
    package static func removeLeftover(of path: String) {
        let copy = copyPath(of: resolved(path))

        // `lstat` also finds a dangling symlink, through which LMDB would create a file elsewhere.
        var status = stat()
        for file in [copy, copy + "-lock"] where lstat(file, &status) == 0 { unlink(file) }
    }

    // MARK: Files

    private static func copyPath(of path: String) -> String { path + ".rewrite" }

    /// Follows symlinks, so that a store on another disk stays there.
    private static func resolved(_ path: String) -> String {
        guard let target = realpath(path, nil) else { return path }
        defer { free(target) }
        return String(cString: target)
    }

    private static func openToRead(_ path: String) throws(StoreError) -> LMDBBackend {
        var options = LMDBOptions()
        options.isReadOnly = true
        return try LMDBBackend.open(path: path, options: options)
    }

    /// Gives the copy the original's owner and mode, because root may rewrite a service's file. Then syncs the copy.
    private static func syncWithOwner(_ copy: String, of original: String) throws(StoreError) {
        var status = stat()
        guard stat(original, &status) == 0 else { throw LMDBError.make(errno, "stat \(original)") }

        let descriptor = open(copy, O_RDWR | O_CLOEXEC | O_NOFOLLOW)
        guard descriptor >= 0 else { throw LMDBError.make(errno, "opening \(copy)") }
        defer { close(descriptor) }

        var created = stat()
        guard fstat(descriptor, &created) == 0 else { throw LMDBError.make(errno, "stat \(copy)") }

        // A service's filter of system calls may forbid `fchown`, so it is called only if it changes something.
        let hasOwner = created.st_uid == status.st_uid && created.st_gid == status.st_gid
        guard hasOwner || fchown(descriptor, status.st_uid, status.st_gid) == 0,
            fchmod(descriptor, status.st_mode & 0o777) == 0
        else { throw LMDBError.make(errno, "setting the owner and mode of \(copy)") }

        guard fsync(descriptor) == 0 else { throw LMDBError.make(errno, "syncing \(copy)") }
    }

    // MARK: Entries

    private static func write(_ copy: String, from path: String) throws(StoreError) {
        let source = try openToRead(path)
        defer { withExtendedLifetime(source) {} }

        var freeBytes: UInt64 = 0
        try LMDBError.check(-martlet_free_bytes(path, &freeBytes), "measuring the disk of \(path)")
        guard freeBytes >= source.sizes.inUseBytes + reserveBytes else { throw .noSpace }

        var options = LMDBOptions()
        options.isSyncOff = true
        let target = try LMDBBackend.open(path: copy, options: options)

        var tables = [(from: source.revisions, to: target.revisions), (from: source.meta, to: target.meta)]
        if let from = source.catalogTable, let to = target.catalogTable { tables.append((from, to)) }

        // The entries of LMDB's main table are the other tables. None of them may be lost.
        var main = MDB_stat()
        try LMDBError.check(mdb_env_stat(source.environment, &main), "mdb_env_stat")
        guard main.ms_entries == tables.count else {
            throw .corrupted(revision: nil, detail: "a table is damaged, or belongs to a later version", file: path)
        }

        var reading: OpaquePointer?
        try LMDBError.check(mdb_txn_begin(source.environment, nil, UInt32(MDB_RDONLY), &reading), "mdb_txn_begin")
        defer { mdb_txn_abort(reading) }

        for table in tables {
            var cursor: OpaquePointer?
            try LMDBError.check(mdb_cursor_open(reading, table.from, &cursor), "mdb_cursor_open")
            defer { mdb_cursor_close(cursor) }
            while try appendEntries(after: cursor, to: table.to, of: target) {}
        }

        // A salvage may fall back to the older of the two roots, so that root must lead to all entries too.
        try target.commitNothing()
    }

    /// Copies the next entries in one commit. A new cursor is before the first entry. Returns false at the table's end.
    private static func appendEntries(
        after cursor: OpaquePointer?, to table: MDB_dbi, of target: LMDBBackend
    ) throws(StoreError) -> Bool {
        var writing: OpaquePointer?
        try LMDBError.check(mdb_txn_begin(target.environment, nil, 0, &writing), "mdb_txn_begin")

        var bytes = 0
        do throws(StoreError) {
            while bytes < commitBytes {
                var key = MDB_val()
                var value = MDB_val()
                let code = mdb_cursor_get(cursor, &key, &value, MDB_NEXT)
                if code == MDB_NOTFOUND { break }
                try LMDBError.check(code, "reading an entry")

                bytes += key.mv_size + value.mv_size
                try LMDBError.check(mdb_put(writing, table, &key, &value, UInt32(MDB_APPEND)), "copying an entry")
            }
        } catch {
            mdb_txn_abort(writing)
            throw error
        }

        try LMDBError.check(mdb_txn_commit(writing), "mdb_txn_commit")
        return bytes >= commitBytes
    }
}
