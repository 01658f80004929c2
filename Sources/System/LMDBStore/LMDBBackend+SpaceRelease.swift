import CMartletLMDB
import CMartletPlatform
import Glibc
package import MartletMVCC
import MartletPrimitives
import Synchronization

/// Returns the disk space of free pages to the file system.
///
/// LMDB keeps a table of the pages that each commit freed: the key is the commit's number T, the value is the count of
/// pages and their numbers, descending. Images before T may contain these pages, images from T on do not. A page can be
/// overwritten, or made a hole, when no image before T can be read any more:
/// - by a reader: no process has an image open that is older than T (LMDB's table of readers);
/// - after a crash: the file has two roots, that of the newest commit N and that of N-1. LMDB itself overwrites pages
///   with T < N. Holes are made only for T < N - 2, so that an error of one commit in either place does no harm.
///
/// A reader that opens an image meanwhile gets commit N. LMDB's writer lock is held while the list is read and while
/// holes are made, so no page is reused in between. A list stays valid as long as N is the newest commit.
///
/// Nothing reads a free page. Without `MDB_WRITEMAP`, LMDB builds each page in memory and writes all of it. LMDB never
/// reduces the number of pages in the file. Space after the last page belongs to a failed commit and is returned, too.
///
/// The list has no checksum. It is used only if it is in order, and names no page twice and no impossible page.
extension LMDBBackend {
    /// Runs one slice of a pass, on the backend thread. Throws the errors of a commit, and `.corrupted` for an
    /// impossible list of free pages. If the file system refuses to make a hole, the pass finishes, and
    /// `SpaceRelease.failure` contains the reason.
    package func releaseSpace(_ pass: inout SpaceRelease) throws(StoreError) {
        try releaseSpace(&pass, runsMax: SpaceRelease.sliceRunsMax, bytesMax: pass.sliceBytesMax)
    }

    /// Runs one slice with the given limits.
    func releaseSpace(_ pass: inout SpaceRelease, runsMax: Int, bytesMax: Int) throws(StoreError) {
        if isPoisoned.load(ordering: .acquiring) { throw .poisoned }
        if !isOpen { throw .closed }
        if pass.isFinished { return }

        try pages.finish()
        if pass.commitsLeft > 0 {
            pass.commitsLeft -= 1
            return try commitNothing()
        }

        // This transaction writes nothing. It only holds the writer lock.
        var writing: OpaquePointer?
        try LMDBError.check(mdb_txn_begin(environment, nil, 0, &writing), "mdb_txn_begin")
        defer { mdb_txn_abort(writing) }

        let newest = mdb_txn_id(writing) - 1
        if pass.snapshot != newest { try collect(&pass, newest) }
        try makeHoles(&pass, runsMax: runsMax, bytesMax: bytesMax)
    }

    // MARK: The list of free pages

    /// Collects the free pages that no image can contain any more, starting at `pass.firstRecord`.
    private func collect(_ pass: inout SpaceRelease, _ newest: Int) throws(StoreError) {
        let limit = min(oldestImage(), newest - SpaceRelease.marginCommits)
        var info = MDB_envinfo()
        try LMDBError.check(mdb_env_info(environment, &info), "mdb_env_info")
        pass.pages = PageSet(limit: info.me_last_pgno + 1)
        pass.nextRecord = nil
        pass.snapshot = newest

        // LMDB shows the list only to read transactions. The image of this one is the newest commit.
        var reading: OpaquePointer?
        try LMDBError.check(
            mdb_txn_begin(environment, nil, UInt32(MDB_RDONLY), &reading), "mdb_txn_begin for the list of free pages")
        defer { mdb_txn_abort(reading) }
        invariant(mdb_txn_id(reading) == newest, "a commit beside the backend thread's")

        var cursor: OpaquePointer?
        try LMDBError.check(mdb_cursor_open(reading, 0, &cursor), "mdb_cursor_open of the list of free pages")
        defer { mdb_cursor_close(cursor) }

        var value = MDB_val()
        var (code, record) = seek(cursor, pass.firstRecord, &value)
        while code == 0, record < limit {
            if pass.pages.count >= SpaceRelease.collectedPagesMax {
                pass.nextRecord = record
                return
            }

            try add(value, of: record, to: &pass.pages)
            var key = MDB_val()
            code = mdb_cursor_get(cursor, &key, &value, MDB_NEXT)
            if code == 0 { record = key.mv_data.loadUnaligned(as: Int.self) }
        }

        if code != 0, code != MDB_NOTFOUND { throw LMDBError.make(code, "reading the list of free pages") }
    }

    private func seek(_ cursor: OpaquePointer?, _ first: Int, _ value: inout MDB_val) -> (code: Int32, record: Int) {
        var wanted = first
        return withUnsafeMutableBytes(of: &wanted) { bytes in
            var key = MDB_val(mv_size: bytes.count, mv_data: bytes.baseAddress)
            let code = mdb_cursor_get(cursor, &key, &value, MDB_SET_RANGE)
            return (code, code == 0 ? key.mv_data.loadUnaligned(as: Int.self) : 0)
        }
    }

    private func add(_ value: MDB_val, of record: Int, to pages: inout PageSet) throws(StoreError) {
        let wordBytes = MemoryLayout<Int>.size
        guard value.mv_size >= wordBytes, let base = UnsafeRawPointer(value.mv_data) else {
            throw damagedList(record, "\(value.mv_size) bytes")
        }

        let count = base.loadUnaligned(as: Int.self)
        guard count >= 0, count < value.mv_size / wordBytes else { throw damagedList(record, "\(count) pages") }

        var previous = pages.limit
        for position in 0..<count {
            let page = base.loadUnaligned(fromByteOffset: (position + 1) * wordBytes, as: Int.self)
            // The first two pages are the roots.
            guard page < previous, page >= 2, pages.insert(page) else { throw damagedList(record, "page \(page)") }
            previous = page
        }
    }

    private func damagedList(_ record: Int, _ detail: String) -> StoreError {
        .corrupted(revision: nil, detail: "the list of free pages, record \(record), has \(detail)", file: path)
    }

    /// The number of the oldest image that any process has open; `.max` if there is none, 0 if it is unknown.
    private func oldestImage() -> Int {
        var oldest = Int.max
        let code = mdb_reader_list(
            environment,
            { line, context in
                guard let line, let oldest = context?.assumingMemoryBound(to: Int.self) else { return -1 }
                let image = LMDBBackend.image(ofReaderLine: String(cString: line))
                oldest.pointee = min(oldest.pointee, image)
                return 0
            }, &oldest)
        return code < 0 ? 0 : oldest
    }

    /// The image in a line of LMDB's list of readers. The line has a process, a thread, and a number or `-`. Returns
    /// `.max` if it names no image, 0 if it cannot be parsed.
    static func image(ofReaderLine line: String) -> Int {
        let words = line.split { $0 == " " || $0 == "\n" }
        // A line without a process ID is the heading, or says that there are no readers.
        guard let first = words.first, Int(first) != nil else { return .max }
        guard words.count == 3 else { return 0 }
        return words[2] == "-" ? .max : Int(words[2]) ?? 0
    }

    // MARK: Holes

    private func makeHoles(_ pass: inout SpaceRelease, runsMax: Int, bytesMax: Int) throws(StoreError) {
        var descriptor: Int32 = -1
        try LMDBError.check(mdb_env_get_fd(environment, &descriptor), "mdb_env_get_fd")

        var runs = 0
        var bytes = 0
        while let run = pass.pages.run(from: pass.nextPage) {
            guard runs < runsMax, bytes < bytesMax else { return }
            runs += 1

            let end = min(run.upperBound, run.lowerBound + max(1, (bytesMax - bytes) / pageBytes))
            let range = run.lowerBound * pageBytes..<end * pageBytes
            let before = pass.releasedBytes
            let next = makeHole(range, descriptor, &pass)
            if pass.isFinished { return }

            bytes += pass.releasedBytes - before
            pass.nextPage = min(next / pageBytes, pass.pages.limit)
        }

        if let next = pass.nextRecord {
            pass.firstRecord = next
            pass.nextRecord = nil
            pass.nextPage = 0
            pass.snapshot = nil
            return
        }

        // A failed commit may have left data after the last page.
        var file = stat()
        var rest = pass.pages.limit * pageBytes
        let length = fstat(descriptor, &file) == 0 ? Int(file.st_size) : 0
        while rest < length, !pass.isFinished { rest = makeHole(rest..<length, descriptor, &pass) }
        pass.isFinished = true
    }

    /// Frees the first allocated part of `range`, up to the next hole. Returns the offset at which to continue.
    private func makeHole(_ range: Range<Int>, _ descriptor: Int32, _ pass: inout SpaceRelease) -> Int {
        let data = Int(martlet_next_data(descriptor, Int64(range.lowerBound)))
        // Everything before `data` is a hole already.
        guard data < range.upperBound else { return data }

        let start = data - data % pageBytes
        let hole = Int(martlet_next_hole(descriptor, Int64(data)))
        let isHoleWithin = hole < range.upperBound - pageBytes
        let end = isHoleWithin ? (hole + pageBytes - 1) / pageBytes * pageBytes : range.upperBound

        let code = martlet_punch_hole(descriptor, Int64(start), Int64(end - start))
        if code < 0 {
            pass.failure = SpaceRelease.Failure(
                words: LMDBError.text(-code), isUnsupported: [EOPNOTSUPP, ENOSYS, ENODEV].contains(-code))
            pass.isFinished = true
        } else {
            pass.releasedBytes += end - start
        }
        return end
    }

    // MARK: Empty commits

    /// Commits one entry unchanged. All pages that were freed before are then one commit older.
    func commitNothing() throws(StoreError) {
        do throws(StoreError) { try rewriteFormat() } catch {
            if error != .noSpace { isPoisoned.store(true, ordering: .releasing) }
            throw error
        }
    }

    private func rewriteFormat() throws(StoreError) {
        var transaction: OpaquePointer?
        try LMDBError.check(mdb_txn_begin(environment, nil, 0, &transaction), "mdb_txn_begin")

        let code = MetaKey.format.withUnsafeBytes { bytes -> Int32 in
            var key = MDB_val(mv_size: bytes.count, mv_data: UnsafeMutableRawPointer(mutating: bytes.baseAddress))
            var value = MDB_val()
            let found = mdb_get(transaction, meta, &key, &value)
            // A new file has no space to return.
            if found == MDB_NOTFOUND { return 0 }
            if found != 0 { return found }

            // Copy the value first: the write replaces the page that contains it.
            var copy = Array(UnsafeRawBufferPointer(start: value.mv_data, count: value.mv_size))
            return copy.withUnsafeMutableBytes { content in
                var value = MDB_val(mv_size: content.count, mv_data: content.baseAddress)
                return mdb_put(transaction, meta, &key, &value, 0)
            }
        }

        if code != 0 {
            mdb_txn_abort(transaction)
            throw LMDBError.make(code, "writing the format again")
        }
        try LMDBError.check(mdb_txn_commit(transaction), "mdb_txn_commit")
    }
}
