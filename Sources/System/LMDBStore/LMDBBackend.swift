import CMartletLMDB
import CMartletPlatform
import Glibc
package import MartletMVCC
import MartletPrimitives
import Synchronization

/// Options for opening an LMDB file.
package struct LMDBOptions: Sendable {
    /// The address range reserved for the file, and so its maximum size, in bytes. The reservation costs nothing,
    /// because the file grows only when it is written. The range is far above any sensible size, so that it need not
    /// grow while readers are active. If the system refuses it (a limit on address space), half of it is tried, and so
    /// on.
    package var mapBytes = 256 << 30
    /// The smallest address range to try, in bytes.
    package var mapBytesMin = 1 << 30
    /// The page size of a new file, in bytes. An existing file keeps its own.
    package var pageBytes = 4096
    /// The maximum number of readers at the same time.
    package var readersMax: UInt32 = 512
    /// Commits do not wait for the disk. Unsafe: only for tests and for etcd's `--unsafe-no-fsync`.
    package var isSyncOff = false
    /// With `isSyncOff`: begins to write a commit's pages to disk right after the commit, not half a minute later. A
    /// final sync of the whole file then has less to write.
    package var isWritebackEager = false
    /// Checks the pages of records before their first use instead of at opening. See `PageGuard`.
    package var defersPageCheck = false
    /// Drops the file from the page cache first, so that the checks at opening see what the disk has.
    package var rereadsDisk = false
    /// Adds the catalog's table to the file of an earlier version. Without this, opening such a file writes nothing.
    package var addsCatalog = false
    /// Opens an existing file that nobody writes, also on a read-only disk. Commits fail.
    package var isReadOnly = false

    package init() {}
}

/// The store's backend: one LMDB file with three tables, `revisions`, `meta` and `catalog`.
///
/// Owner: the backend thread commits and releases space. Other threads read through a reader of their own.
///
/// Invariants:
/// - LMDB follows no page before `PageGuard` has checked it.
/// - After a commit has failed for any reason but a full disk, the backend is poisoned and refuses further commits.
///
/// Pages are written with `pwrite`, not through the memory map (no `MDB_WRITEMAP`). LMDB never overwrites a page that
/// the last commit refers to, and a commit is valid only when its root page has been written and synced. So a crash at
/// any instruction leaves the last commit intact. The map is read-only, so a stray write of this process cannot damage
/// the file. Later commits reuse free pages when no open image contains them. `releaseSpace` returns their space to the
/// file system.
package final class LMDBBackend: Backend, @unchecked Sendable {
    // The environment is thread-safe, and `isPoisoned` is atomic. Only the backend thread commits; LMDB's writer lock
    // enforces this.
    package let path: String
    let environment: OpaquePointer
    let revisions: MDB_dbi
    let meta: MDB_dbi
    /// Nil if the table is missing or cannot be used.
    let catalogTable: MDB_dbi?
    package let catalog: Catalog
    let pages: PageGuard
    let pageBytes: Int
    private let isWritebackEager: Bool
    let isPoisoned = Atomic<Bool>(false)
    private let isClosed = Atomic<Bool>(false)

    /// Opens the tables, and creates those that are missing.
    private init(
        path: String, _ environment: OpaquePointer, _ pages: PageGuard, _ options: LMDBOptions
    ) throws(StoreError) {
        var statistics = MDB_stat()
        try LMDBError.check(mdb_env_stat(environment, &statistics), "mdb_env_stat")

        // The store also works without its catalog. `obstacle` is the reason why the catalog cannot be used.
        var obstacle = pages.catalogDamage.map { "its pages are damaged: \($0)" }
        var tables: [MDB_dbi] = []
        let wantsCatalog = options.addsCatalog || !pages.lacksCatalog
        if obstacle == nil, wantsCatalog {
            // The file of an earlier version must open on a full disk, too.
            do throws(StoreError) {
                tables = try Self.openTables(["revisions", "meta", "catalog"], environment, options)
            } catch {
                obstacle = "its table cannot be created: \(error)"
            }
        }
        if tables.isEmpty { tables = try Self.openTables(["revisions", "meta"], environment, options) }

        self.path = path
        self.environment = environment
        self.pages = pages
        revisions = tables[0]
        meta = tables[1]
        catalogTable = tables.dropFirst(2).first
        catalog = Catalog(obstacle: obstacle)
        pageBytes = Int(statistics.ms_psize)
        isWritebackEager = options.isWritebackEager
    }

    deinit { LMDBFiles.close(environment) }

    /// Opens or creates the file at `path`. Only one process may use the file: the caller locks the directory.
    ///
    /// Checks the structure of the file first, because LMDB trusts it.
    package static func open(path: String, options: LMDBOptions = LMDBOptions()) throws(StoreError) -> LMDBBackend {
        let pages = try PageGuard(
            path: path, defers: options.defersPageCheck, rereadsDisk: options.rereadsDisk, isForTool: options.isReadOnly
        )
        if !options.isReadOnly { try EmptyLMDBFile.create(path: path, pageBytes: options.pageBytes) }
        let environment = try openEnvironment(path: path, options: options)

        do throws(StoreError) {
            var stale: Int32 = 0
            try LMDBError.check(mdb_reader_check(environment, &stale), "mdb_reader_check")
            if !options.isReadOnly { try extendToLastPage(path: path, environment) }
            return try LMDBBackend(path: path, environment, pages, options)
        } catch {
            LMDBFiles.close(environment)
            throw error
        }
    }

    private static func openTables(_ names: [String], _ environment: OpaquePointer, _ options: LMDBOptions)
        throws(StoreError) -> [MDB_dbi]
    {
        var transaction: OpaquePointer?
        let access = options.isReadOnly ? UInt32(MDB_RDONLY) : 0
        let creation = options.isReadOnly ? 0 : UInt32(MDB_CREATE)
        try LMDBError.check(mdb_txn_begin(environment, nil, access, &transaction), "mdb_txn_begin")

        var tables = [MDB_dbi](repeating: 0, count: names.count)
        for (index, name) in names.enumerated() {
            let code = mdb_dbi_open(transaction, name, creation, &tables[index])
            if code != 0 { mdb_txn_abort(transaction) }
            try LMDBError.check(code, "mdb_dbi_open \(name)")
        }

        try LMDBError.check(mdb_txn_commit(transaction), "mdb_txn_commit of the tables")
        return tables
    }

    /// Opens the environment, and halves its address range for as long as the system refuses the range.
    private static func openEnvironment(path: String, options: LMDBOptions) throws(StoreError) -> OpaquePointer {
        var mapBytes = max(options.mapBytes, 1 << 16)
        while true {
            var created: OpaquePointer?
            try LMDBError.check(mdb_env_create(&created), "mdb_env_create")
            guard let environment = created else { throw .system(code: ENOMEM, operation: "mdb_env_create") }

            var code = mdb_env_set_mapsize(environment, mapBytes)
            if code == 0 { code = mdb_env_set_maxdbs(environment, 4) }
            if code == 0 { code = mdb_env_set_maxreaders(environment, options.readersMax) }
            if code == 0 { code = mdb_env_set_assert(environment) { LMDBDamage.found(in: $0, $1) } }

            var flags = UInt32(MDB_NOSUBDIR) | UInt32(MDB_NOTLS)
            if options.isSyncOff { flags |= UInt32(MDB_NOSYNC) }
            if options.isReadOnly { flags |= UInt32(MDB_RDONLY) | UInt32(MDB_NOLOCK) }
            if code == 0 { code = LMDBFiles.open(environment, path: path, flags: flags) }
            if code == 0 { return environment }

            LMDBFiles.close(environment)
            guard code == ENOMEM, mapBytes / 2 >= options.mapBytesMin else {
                throw LMDBError.make(code, "opening \(path)")
            }
            mapBytes /= 2
        }
    }

    /// Extends the file to the length that its newest root requires. LMDB reads the file through a memory map, and a
    /// read after the end of the file would kill the process with a signal. In the extended file, a lost page reads as
    /// zeros and is reported as damaged. Free pages that were never written are not read.
    private static func extendToLastPage(path: String, _ environment: OpaquePointer) throws(StoreError) {
        var info = MDB_envinfo()
        var statistics = MDB_stat()
        var file = stat()
        try LMDBError.check(mdb_env_info(environment, &info), "mdb_env_info")
        try LMDBError.check(mdb_env_stat(environment, &statistics), "mdb_env_stat")
        guard stat(path, &file) == 0 else { throw .system(code: errno, operation: "stat \(path)") }

        let bytes = off_t(info.me_last_pgno + 1) * off_t(statistics.ms_psize)
        guard file.st_size < bytes else { return }
        guard truncate(path, bytes) == 0 else { throw .system(code: errno, operation: "extending \(path)") }
    }

    package func close() { isClosed.store(true, ordering: .releasing) }

    var isOpen: Bool { !isClosed.load(ordering: .acquiring) }

    package func makeReader() throws(StoreError) -> any BackendReader {
        if !isOpen { throw .closed }
        return try LMDBReader(self)
    }

    package var sizes: BackendSizes {
        FileAccessCheck.check()
        guard isOpen else { return BackendSizes(fileBytes: 0, inUseBytes: 0) }

        var info = MDB_envinfo()
        var transaction: OpaquePointer?
        guard mdb_env_info(environment, &info) == 0,
            mdb_txn_begin(environment, nil, UInt32(MDB_RDONLY), &transaction) == 0
        else { return BackendSizes(fileBytes: 0, inUseBytes: 0) }
        defer { mdb_txn_abort(transaction) }

        // The file begins with two root pages.
        var pages = 2
        // LMDB's counts have no checksum, so a damaged one must not overflow the sums.
        let filePages = Int(min(UInt(truncatingIfNeeded: info.me_last_pgno), 1 << 40)) + 1
        for case let table? in [MDB_dbi(0), MDB_dbi(1), revisions, meta, catalogTable] {
            var statistics = MDB_stat()
            guard mdb_stat(transaction, table, &statistics) == 0 else { continue }
            for count in [statistics.ms_branch_pages, statistics.ms_leaf_pages, statistics.ms_overflow_pages] {
                pages += min(max(count, 0), filePages)
            }
        }

        let inUseBytes = pages * pageBytes
        let fileBytes = occupiedBytes ?? (filePages * pageBytes)
        return BackendSizes(fileBytes: max(fileBytes, inUseBytes), inUseBytes: inUseBytes)
    }

    /// The disk space of the file: its length without holes, and without blocks that some file systems reserve after
    /// its end.
    private var occupiedBytes: Int? {
        var descriptor: Int32 = -1
        var file = stat()
        guard mdb_env_get_fd(environment, &descriptor) == 0, fstat(descriptor, &file) == 0 else { return nil }
        return min(Int(file.st_blocks) * 512, Int(file.st_size))
    }

    // MARK: Committing

    package func commit(_ batch: PersistBatch) throws(StoreError) {
        FileAccessCheck.check()
        if isPoisoned.load(ordering: .acquiring) { throw .poisoned }
        if !isOpen { throw .closed }

        do throws(StoreError) {
            try store(batch)
        } catch {
            // If the disk is full while pages are written, nothing has changed: these pages are still free, and the
            // next attempt writes all of them again. If the root cannot be written, LMDB itself refuses all further
            // commits. After any other error, memory and disk may differ.
            if error != .noSpace { isPoisoned.store(true, ordering: .releasing) }
            throw error.located(path)
        }
    }

    /// Writes the records, the meta entries and the catalog of a batch in one transaction.
    private func store(_ batch: PersistBatch) throws(StoreError) {
        if batch.deletions.isEmpty { try pages.checkAllRegions() } else { try pages.finish() }

        var transaction: OpaquePointer?
        try LMDBError.check(mdb_txn_begin(environment, nil, 0, &transaction), "mdb_txn_begin")

        do throws(StoreError) {
            var cursor: OpaquePointer?
            try LMDBError.check(mdb_cursor_open(transaction, revisions, &cursor), "mdb_cursor_open")
            defer { mdb_cursor_close(cursor) }

            for revision in batch.deletions { try delete(revision, cursor) }
            for entry in batch.revisions {
                try entry.visit { (event, revision) throws(StoreError) in
                    try append(revision, count: event.storedCount, cursor) { StoredValue.write(event, to: $0) }
                }
            }
            for record in batch.imageRecords {
                try append(record.revision, count: record.count, cursor) { StoredValue.write(record, to: $0) }
            }
        } catch {
            mdb_txn_abort(transaction)
            throw error
        }

        var hasUnlisted = false
        do throws(StoreError) {
            for change in batch.meta { try apply(change, transaction) }
            if let catalogTable {
                var tables = LMDBCatalogTransaction(backend: self, transaction: transaction, table: catalogTable)
                hasUnlisted = try catalog.update(for: batch, in: &tables)
            }
        } catch {
            mdb_txn_abort(transaction)
            throw error
        }

        let code = mdb_txn_commit(transaction)
        // LMDB reports EIO if a full disk cuts a write short.
        if code == EIO, isDiskFull { throw .noSpace }
        try LMDBError.check(code, "mdb_txn_commit")

        catalog.note(hasUnlisted: hasUnlisted)
        if isWritebackEager { try beginWriteback() }
    }

    /// True if so little disk space is free that a write may have been cut short.
    private var isDiskFull: Bool {
        var freeBytes: UInt64 = 0
        return martlet_free_bytes(path, &freeBytes) == 0 && freeBytes < 1 << 20
    }

    private func beginWriteback() throws(StoreError) {
        var descriptor: Int32 = -1
        try LMDBError.check(mdb_env_get_fd(environment, &descriptor), "mdb_env_get_fd")
        let result = martlet_begin_writeback(descriptor)
        if result < 0 { throw LMDBError.make(-result, "beginning to write out \(path)") }
    }

    private func delete(_ revision: Revision, _ cursor: OpaquePointer?) throws(StoreError) {
        let code = MDB_val.with(revision) { key in
            let found = mdb_cursor_get(cursor, &key, nil, MDB_SET)
            return found == 0 ? mdb_cursor_del(cursor, 0) : found
        }
        if code == MDB_NOTFOUND { throw .corrupted(revision: revision, detail: "a record to remove is missing") }
        try LMDBError.check(code, "removing revision \(revision.main)")
    }

    @inline(__always)
    private func append(
        _ revision: Revision, count: Int, _ cursor: OpaquePointer?, _ write: (UnsafeMutableRawPointer) -> Void
    ) throws(StoreError) {
        let code = MDB_val.with(revision) { key in
            // LMDB reserves the space and the record is written there directly, which saves a copy.
            var value = MDB_val(mv_size: StoredValue.headBytes + count, mv_data: nil)
            let code = mdb_cursor_put(cursor, &key, &value, UInt32(MDB_APPEND) | UInt32(MDB_RESERVE))
            if code == 0 { write(value.mv_data) }
            return code
        }

        if code == MDB_KEYEXIST {
            throw .corrupted(revision: revision, detail: "the file already has this revision or a later one")
        }
        try LMDBError.check(code, "appending revision \(revision.main)")
    }

    private func apply(_ change: MetaChange, _ transaction: OpaquePointer?) throws(StoreError) {
        let code = change.key.withUnsafeBytes { keyBytes in
            var key = MDB_val(mv_size: keyBytes.count, mv_data: UnsafeMutableRawPointer(mutating: keyBytes.baseAddress))
            guard let content = change.value else {
                let code = mdb_del(transaction, meta, &key, nil)
                return code == MDB_NOTFOUND ? 0 : code
            }

            return content.withUnsafeBytes { bytes in
                var value = MDB_val(mv_size: 4 + bytes.count, mv_data: nil)
                let code = mdb_put(transaction, meta, &key, &value, UInt32(MDB_RESERVE))
                if code == 0, let target = value.mv_data {
                    target.storeBytes(of: MetaValue.checksum(keyBytes, bytes).littleEndian, as: UInt32.self)
                    if let base = bytes.baseAddress { (target + 4).copyMemory(from: base, byteCount: bytes.count) }
                }
                return code
            }
        }

        try LMDBError.check(code, "writing meta entry \(change.key)")
    }
}
