import Glibc
import MartletMVCC
import MartletPrimitives
import Synchronization

/// Makes sure that LMDB follows no page before `PageCheck` has checked it.
///
/// Nearly all pages belong to the table of revisions, and a start need not wait for them. That table is divided into
/// *regions* of about 170 leaves. The first reader of a region checks it, which takes about 0.1 ms.
///
/// Nothing is written before all regions are checked: a damaged list of free pages could name a page that is in use.
/// Removals and the release of disk space also need the headers of large values, and call `finish`.
///
/// Any thread may use the guard.
final class PageGuard: @unchecked Sendable {
    // `lock` protects `check` and `failure`. The rest is constant or atomic.
    private final class Region: Sendable {
        let isChecked = Atomic(false)
    }

    /// A deferred check still looks for unreadable blocks in a file up to this size. In a larger file, such a block
    /// raises SIGBUS when it is read.
    private static let probedBytesMax = 32 << 20

    private let path: String
    private let lock = Mutex(())
    /// Nil when everything has been checked.
    private var check: PageCheck?
    /// Damage that was found. Every later check reports it again.
    private var failure: StoreError?
    private let areRegionsChecked = Atomic(false)
    private let isFinished = Atomic(false)
    private let regions: [Region]
    /// The lowest possible revision of each region.
    private let starts: [Revision]
    /// Damage in the pages of the catalog. LMDB must not open that table.
    let catalogDamage: String?
    /// True for the file of a version without a catalog.
    let lacksCatalog: Bool

    /// Checks the file at `path`, which must not be written during the call. Accepts a file that is missing or empty,
    /// because LMDB creates it.
    ///
    /// - Parameters:
    ///   - defers: Leaves the regions for later.
    ///   - rereadsDisk: See `LMDBOptions`.
    ///   - isForTool: Looks for unreadable blocks in a file of any size, because only the server handles SIGBUS.
    init(path: String, defers: Bool, rereadsDisk: Bool = false, isForTool: Bool = false) throws(StoreError) {
        let probedBytesMax = defers && !isForTool ? Self.probedBytesMax : .max
        var check: PageCheck?
        if let file = try MappedFile(path: path, probedBytesMax: probedBytesMax, rereadsDisk: rereadsDisk) {
            do throws(PageCheck.Damage) { check = try PageCheck(file, defers: defers) } catch { throw error.in(path) }
        }

        self.path = path
        self.check = check
        catalogDamage = check?.catalogDamage?.text
        lacksCatalog = check?.lacksCatalog ?? false
        starts = [Revision(main: .min)] + (check?.regions.map(\.end) ?? [])
        regions = starts.map { _ in Region() }

        // A file without a catalog is checked at once, because adding the catalog's table is a write.
        if !defers || check == nil || lacksCatalog { try finish() }
    }

    var isPending: Bool { !isFinished.load(ordering: .acquiring) }

    /// Checks the pages that a search for `revision` reads.
    ///
    /// - Parameters:
    ///   - isScan: The reader may go on to the next record.
    ///   - listed: Counts the catalog's entries in a range. A lost write can leave a well-formed page that lacks
    ///     records. So if a region's record count differs from the catalog's, all regions are checked against the
    ///     table's total count.
    func admit(
        _ revision: Revision, isScan: Bool, listed: (Range<Revision>) throws(StoreError) -> Int
    ) throws(StoreError) {
        let first = partitionPoint(starts.count) { starts[$0] <= revision } - 1
        let regionCount = isScan ? 2 : 1
        let indices = first..<min(first + regionCount, starts.count)
        for index in indices where !regions[index].isChecked.load(ordering: .acquiring) {
            let end = index + 1 < starts.count ? starts[index + 1] : .end
            let expected = try listed(max(starts[index], Revision(main: 0))..<end)
            if let found = try checkRegion(index), found != expected { try checkAllRegions() }
            regions[index].isChecked.store(true, ordering: .releasing)
        }

        // Only removals need the headers of large values. Each scan step checks two of them, so that `finish` has
        // little left to do.
        guard isScan else { return }
        _ = try lock.withLockIfAvailable { (_) throws(StoreError) in
            try run { (check) throws(PageCheck.Damage) in try check.checkLargeValues(2) }
        }
    }

    /// Checks everything that is left.
    func finish() throws(StoreError) {
        try checkAllRegions()
        while isPending {
            try lock.withLock { (_) throws(StoreError) in
                try run { (check) throws(PageCheck.Damage) in try check.checkLargeValues(256) }
            }
        }
    }

    /// Checks all regions, and with them that no free page is in use.
    func checkAllRegions() throws(StoreError) {
        guard isPending, !areRegionsChecked.load(ordering: .acquiring) else { return }
        for index in regions.indices { _ = try checkRegion(index) }
        for region in regions { region.isChecked.store(true, ordering: .releasing) }
        areRegionsChecked.store(true, ordering: .releasing)
    }

    /// Returns the number of records in the region; nil if the whole check has already finished.
    private func checkRegion(_ index: Int) throws(StoreError) -> Int? {
        var count: Int?
        try lock.withLock { (_) throws(StoreError) in
            try run { (check) throws(PageCheck.Damage) in count = try check.checkRegion(index) }
        }
        return count
    }

    /// Runs a part of the check, unless the check has finished. The lock must be held.
    private func run(_ part: (inout PageCheck) throws(PageCheck.Damage) -> Void) throws(StoreError) {
        if var running = check.take() {
            do throws(PageCheck.Damage) {
                try part(&running)
                if !running.isComplete { check = running }
            } catch { failure = error.in(path) }
        }

        if let failure { throw failure }
        if check == nil { isFinished.store(true, ordering: .releasing) }
    }
}

/// A read-only memory map of a file, covering the file's length at the time of mapping.
final class MappedFile {
    let bytes: UnsafeRawBufferPointer
    /// The offsets of the blocks that the disk cannot read, ascending. Touching one would raise SIGBUS.
    let unreadableBlocks: [Int]

    /// Returns nil if the file is missing or empty.
    ///
    /// - Parameter probedBytesMax: A file up to this size is read once, to find `unreadableBlocks`.
    init?(path: String, probedBytesMax: Int, rereadsDisk: Bool) throws(StoreError) {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else {
            if errno == ENOENT { return nil }
            throw .system(code: errno, operation: "open \(path)")
        }
        defer { close(descriptor) }

        var status = stat()
        guard fstat(descriptor, &status) == 0 else { throw .system(code: errno, operation: "stat \(path)") }
        if status.st_size == 0 { return nil }

        if rereadsDisk { _ = posix_fadvise(descriptor, 0, 0, POSIX_FADV_DONTNEED) }
        unreadableBlocks =
            status.st_size <= probedBytesMax
            ? BlockReader(borrowing: descriptor).unreadableBlocks(fileBytes: Int(status.st_size)) : []

        let map = mmap(nil, Int(status.st_size), PROT_READ, MAP_SHARED, descriptor, 0)
        guard let map, map != MAP_FAILED else { throw .system(code: errno, operation: "mapping \(path)") }
        bytes = UnsafeRawBufferPointer(start: map, count: Int(status.st_size))
    }

    deinit { munmap(base, bytes.count) }

    private var base: UnsafeMutableRawPointer { UnsafeMutableRawPointer(mutating: bytes.baseAddress.unsafelyUnwrapped) }

    /// Sets whether a read from the disk also fetches the pages around it.
    func setReadAhead(_ isOn: Bool) { _ = madvise(base, bytes.count, isOn ? MADV_NORMAL : MADV_RANDOM) }

    /// Begins to read a range from the disk, and does not wait for it. Returns false if the kernel refuses.
    @discardableResult
    func prefetch(_ range: Range<Int>) -> Bool {
        guard !range.isEmpty else { return true }

        // The address must be aligned to the kernel's pages, which can be larger than the file's.
        let start = range.lowerBound - range.lowerBound % sysconf(Int32(_SC_PAGESIZE))
        return madvise(base + start, range.upperBound - start, MADV_WILLNEED) == 0
    }
}
