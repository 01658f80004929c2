import DequeModule
import MartletMVCC
import MartletPrimitives

/// Checks the structure of an LMDB file before LMDB opens it. LMDB trusts the contents of pages: a damaged page can
/// crash the process by an assertion or a signal, or lead to wrong data.
///
/// The check walks every tree of the newest root once. For each page it checks the number and the kind, that the nodes
/// lie within the page, that the keys ascend and lie within the bounds of the parent page, and the number of entries.
/// No page may be used twice, or be used and free. Records have their own checksums. `PageGuard` decides when the
/// parts of the check run.
///
/// Layout: `MDB_page`, `MDB_node`, `MDB_meta` and `MDB_db` of LMDB 0.9 (data format 1) on a 64-bit little-endian
/// machine.
struct PageCheck {
    /// The damage, and its offset in the file in bytes.
    struct Damage: Error {
        let detail: String
        let offset: Int

        var text: String { "\(detail), offset \(offset)" }
        func `in`(_ path: String) -> StoreError { .corrupted(revision: nil, detail: text, file: path) }
    }

    /// A branch page of the table of revisions and its leaves, whose check was deferred.
    struct Region {
        let page: UInt64
        /// The file offset of the parent page.
        let parent: Int
        /// The region's revisions are below this one. The next region begins here.
        let end: Revision
        /// The number of records; nil before the check.
        var entries: Int?
    }

    private enum Content {
        case freePages
        /// The table that lists the other tables.
        case tables
        case revisions
        case catalog
        case other

        init(tableName: String) {
            switch tableName {
            case "revisions": self = .revisions
            case "catalog": self = .catalog
            default: self = .other
            }
        }
    }

    private let map: MappedFile
    private let file: UnsafeRawBufferPointer
    private var pageBytes = 0
    private var pageCount = 0
    /// One bit for each page that is known to be in use.
    private var owned: [UInt64] = []
    private var tables: [(table: Table, content: Content, offset: Int)] = []
    private let defers: Bool
    private(set) var regions: [Region] = []
    private var checkedRegions = 0
    /// The number of records after the last deferred region.
    private var lastEntries = 0
    /// The overflow pages of records whose first page has not been checked.
    private var largeValues = Deque<Range<Int>>()
    /// Damage in the pages of the catalog. The store can do without them.
    private(set) var catalogDamage: Damage?

    /// Checks a file. With `defers`, leaves most pages of records to `checkRegion` and `checkLargeValues`.
    init(_ map: MappedFile, defers: Bool) throws(Damage) {
        self.map = map
        self.defers = defers
        file = map.bytes

        // The pages that are checked now lie between the deferred ones, so reading ahead would fetch much of the file.
        map.setReadAhead(!defers)
        try run()
        map.setReadAhead(true)
    }

    private mutating func run() throws(Damage) {
        let root = try newestRoot()
        pageCount = Int(clamping: file.loadUnaligned(fromByteOffset: root + 120, as: UInt64.self)) &+ 1
        // The file may be shorter than this number of pages: free pages at its end may never have been written.
        guard pageCount >= 2, pageCount <= 1 << 40 else { throw Damage(detail: "\(pageCount) pages", offset: root) }

        owned = Array(repeating: 0, count: min(pageCount, file.count / pageBytes) / 64 + 1)
        try markUsed(0, 2, offset: 0)

        let main = table(at: root + 72)
        try walk(main, .tables, offset: root)
        guard tables.isEmpty || tables.contains(where: { $0.content == .revisions }) else {
            throw Damage(detail: "the table of revisions is missing", offset: root)
        }

        for (table, content, offset) in tables where content != .catalog { try walk(table, content, offset: offset) }
        try walk(table(at: root + 24), .freePages, offset: root)

        // The catalog comes last, because its damage is tolerated and must not make another table look damaged.
        for (table, content, offset) in tables where content == .catalog {
            let before = owned
            do throws(Damage) { try walk(table, content, offset: offset) } catch {
                owned = before
                catalogDamage = error
            }
        }
    }

    private func table(at offset: Int) -> Table {
        Table(UnsafeRawBufferPointer(rebasing: file[offset..<offset + Layout.tableBytes]))
    }

    var lacksCatalog: Bool { !tables.isEmpty && !tables.contains { $0.content == .catalog } }

    // MARK: Deferred parts

    var isComplete: Bool { checkedRegions == regions.count && largeValues.isEmpty }

    /// Checks a region, once, and returns the number of its records. `regions.count` means the rest of the table.
    mutating func checkRegion(_ index: Int) throws(Damage) -> Int {
        guard index < regions.count else { return lastEntries }
        let region = regions[index]
        if let entries = region.entries { return entries }

        let size = RevisionKey.byteCount
        let bounds = UnsafeMutableRawPointer.allocate(byteCount: 2 * size, alignment: 8)
        defer { bounds.deallocate() }
        RevisionKey.write(index > 0 ? regions[index - 1].end : Revision(main: 0), to: bounds)
        RevisionKey.write(region.end, to: bounds + size)

        let entries = try walk(
            region.page, level: 2, .revisions, from: UnsafeRawBufferPointer(start: bounds, count: size),
            to: UnsafeRawBufferPointer(start: bounds + size, count: size), parent: region.parent)
        regions[index].entries = entries
        checkedRegions += 1

        // The table's number of entries can be compared only when all its regions have been counted.
        if checkedRegions == regions.count, let (table, _, offset) = tables.first(where: { $0.content == .revisions }) {
            try checkCount(regions.reduce(lastEntries) { $0 + ($1.entries ?? 0) }, of: table, offset: offset)
        }
        return entries
    }

    /// Checks the first pages of up to `count` large values. LMDB trusts their headers when it frees them.
    mutating func checkLargeValues(_ count: Int) throws(Damage) {
        for _ in 0..<min(count, largeValues.count) {
            let pages = largeValues.removeFirst()
            try checkOverflowHead(pages)
        }
    }

    private mutating func deferRegion(_ page: UInt64, below key: UnsafeRawBufferPointer, parent: Int) throws(Damage) {
        guard let end = RevisionKey.read(key), end > (regions.last?.end ?? Revision(main: 0)) else {
            throw Damage(detail: "the keys of page \(parent / pageBytes) are out of order", offset: parent)
        }
        regions.append(Region(page: page, parent: parent, end: end))
    }

    /// Prefetches all children of a page, so that the check does not wait for each disk read in turn.
    private func prefetchChildren(of page: UnsafeRawBufferPointer, count: Int, upper: Int, isLeaf: Bool) {
        var run = 0..<0
        for position in 0..<count {
            guard let node = try? Self.node(page, position, upper: upper, isLeaf: isLeaf, offset: 0),
                !isLeaf || node.flags & Layout.isBigData != 0
            else { continue }
            let child = isLeaf ? node.value.loadUnaligned(as: UInt64.self) : node.child
            guard child < file.count / pageBytes else { continue }

            let start = Int(child) * pageBytes
            if start == run.upperBound {
                run = run.lowerBound..<start + pageBytes
            } else {
                map.prefetch(run)
                run = start..<start + pageBytes
            }
        }
        map.prefetch(run)
    }

    // MARK: Roots

    /// The offset of the newest root. Throws if either of the two roots is damaged.
    private mutating func newestRoot() throws(Damage) -> Int {
        guard file.count >= 160 else { throw Damage(detail: "the file has \(file.count) bytes", offset: 0) }
        try checkReadable(0..<160)

        pageBytes = Int(file.loadUnaligned(fromByteOffset: Layout.pageHeadBytes + 24, as: UInt32.self))
        let isValidPageSize = pageBytes >= 512 && pageBytes <= 65536 && pageBytes.nonzeroBitCount == 1
        guard isValidPageSize, file.count >= 2 * pageBytes else {
            throw Damage(detail: "the first root is unreadable", offset: 0)
        }
        try checkReadable(0..<2 * pageBytes)

        var newest = (commit: UInt64(0), offset: 0)
        for page in 0..<2 {
            let offset = page * pageBytes
            let content = offset + Layout.pageHeadBytes
            let flags = file.loadUnaligned(fromByteOffset: offset + 10, as: UInt16.self)
            guard flags & Layout.meta != 0,
                file.loadUnaligned(fromByteOffset: content, as: UInt32.self) == Layout.magic,
                file.loadUnaligned(fromByteOffset: content + 4, as: UInt32.self) == Layout.formatVersion,
                Int(file.loadUnaligned(fromByteOffset: content + 24, as: UInt32.self)) == pageBytes
            else { throw Damage(detail: "root \(page) is unreadable", offset: offset) }

            let commit = file.loadUnaligned(fromByteOffset: content + 128, as: UInt64.self)
            if page == 0 || commit > newest.commit { newest = (commit, content) }
        }
        return newest.offset
    }

    // MARK: Pages

    private func checkReadable(_ range: Range<Int>) throws(Damage) {
        let blocks = map.unreadableBlocks
        let next = partitionPoint(blocks.count) { blocks[$0] + BlockReader.blockBytes <= range.lowerBound }
        guard next < blocks.count, blocks[next] < range.upperBound, !range.isEmpty else { return }
        throw Damage(detail: "the disk cannot read a block", offset: blocks[next])
    }

    /// Marks pages as used. Throws if one of them is used already, is not in the file, or cannot be read. A free page
    /// may be unreadable, because nothing reads it.
    private mutating func markUsed(_ first: UInt64, _ count: Int, offset: Int, isFree: Bool = false) throws(Damage) {
        let (end, overflows) = first.addingReportingOverflow(UInt64(count))
        guard !overflows, end <= UInt64(pageCount) else {
            throw Damage(detail: "it names page \(first) of \(pageCount)", offset: offset)
        }
        guard end <= UInt64(file.count / pageBytes) else {
            throw Damage(detail: "page \(end - 1) is missing: the file ends at \(file.count)", offset: file.count)
        }
        if !isFree, !map.unreadableBlocks.isEmpty { try checkReadable(Int(first) * pageBytes..<Int(end) * pageBytes) }

        for page in Int(first)..<Int(end) {
            guard owned[page / 64] & 1 << UInt64(page % 64) == 0 else {
                throw Damage(detail: "page \(page) is used twice", offset: offset)
            }
            owned[page / 64] |= 1 << UInt64(page % 64)
        }
    }

    private mutating func walk(_ table: Table, _ content: Content, offset: Int) throws(Damage) {
        // The table of free pages also contains flags of the environment.
        let isKnown =
            if case .freePages = content { table.flags & Layout.hasNumbers != 0 } else { table.flags == 0 }
        guard isKnown else { throw Damage(detail: "a table is of an unknown kind", offset: offset) }

        guard table.root != Table.noRoot else {
            guard table.entries == 0 else { throw Damage(detail: "a table has lost its pages", offset: offset) }
            return
        }
        guard table.depth > 0, table.depth <= Layout.depthMax else {
            throw Damage(detail: "a table has \(table.depth) levels", offset: offset)
        }

        let entries = try walk(table.root, level: table.depth, content, from: nil, to: nil, parent: offset)
        if content == .revisions { lastEntries = entries }
        let hasDeferredRegions = content == .revisions && !regions.isEmpty
        if !hasDeferredRegions { try checkCount(entries, of: table, offset: offset) }
    }

    private func checkCount(_ entries: Int, of table: Table, offset: Int) throws(Damage) {
        guard entries == table.entries else {
            throw Damage(detail: "a table has \(entries) entries of \(table.entries)", offset: offset)
        }
    }

    /// Checks a page and its subtree. Returns the number of entries.
    ///
    /// - Parameters:
    ///   - level: 1 for a leaf.
    ///   - from, to: The bounds of the page's keys: at least `from`, and below `to`. Nil for no bound.
    private mutating func walk(
        _ number: UInt64, level: Int, _ content: Content, from: UnsafeRawBufferPointer?, to: UnsafeRawBufferPointer?,
        parent: Int
    ) throws(Damage) -> Int {
        try markUsed(number, 1, offset: parent)
        let offset = Int(number) * pageBytes
        let page = UnsafeRawBufferPointer(rebasing: file[offset..<offset + pageBytes])
        let isLeaf = level == 1
        let kind = isLeaf ? Layout.leaf : Layout.branch
        guard page.loadUnaligned(as: UInt64.self) == number,
            page.loadUnaligned(fromByteOffset: 10, as: UInt16.self) == kind
        else { throw Damage(detail: "page \(number) is not what was written there", offset: offset) }

        // The offsets of the nodes end at `lower`, and the nodes themselves begin at `upper`.
        let lower = Int(page.loadUnaligned(fromByteOffset: 12, as: UInt16.self))
        let upper = Int(page.loadUnaligned(fromByteOffset: 14, as: UInt16.self))
        let count = (lower - Layout.pageHeadBytes) / 2
        guard lower >= Layout.pageHeadBytes, lower % 2 == 0, lower <= upper, upper <= pageBytes, count > 0 else {
            throw Damage(detail: "page \(number) has an impossible size", offset: offset)
        }

        if defers, content != .revisions || level == 2 {
            prefetchChildren(of: page, count: count, upper: upper, isLeaf: isLeaf)
        }

        var previous = from
        var entries = 0
        var room = pageBytes - upper
        for position in 0..<count {
            let node = try Self.node(page, position, upper: upper, isLeaf: isLeaf, offset: offset)
            room -= node.extent

            // The first key of a branch page is not used: its child has all keys before the second one.
            if isLeaf || position > 0 {
                let step = previous.map { order($0, node.key, content) } ?? -1
                // The first key of a leaf may equal the key in the parent page.
                let isAscending = step < 0 || (step == 0 && isLeaf && position == 0)
                guard isAscending, to.map({ order(node.key, $0, content) < 0 }) ?? true else {
                    throw Damage(detail: "the keys of page \(number) are out of order", offset: offset)
                }
                previous = node.key
            }

            if isLeaf {
                entries += 1
                try check(node, content, offset: offset)
            } else {
                let next =
                    position + 1 < count
                    ? try Self.node(page, position + 1, upper: upper, isLeaf: false, offset: offset).key : to
                let defersChild = defers && content == .revisions && level == 3
                if defersChild, let next {
                    try deferRegion(node.child, below: next, parent: offset)
                    continue
                }
                entries += try walk(
                    node.child, level: level - 1, content, from: position > 0 ? node.key : from, to: next,
                    parent: offset)
            }
        }

        guard room >= 0 else { throw Damage(detail: "the entries of page \(number) overlap", offset: offset) }
        return entries
    }

    // MARK: Nodes

    /// Checks the value of a node in a leaf.
    private mutating func check(_ node: Node, _ content: Content, offset: Int) throws(Damage) {
        var value = node.value
        if node.flags & Layout.isBigData != 0 { value = try overflow(node, content, offset: offset) }

        switch content {
        case .revisions, .catalog, .other:
            guard content == .other || node.key.count == RevisionKey.byteCount else {
                throw Damage(detail: "a key is not a revision", offset: offset)
            }
            guard node.flags & Layout.isTable == 0 else {
                throw Damage(detail: "a table within a table", offset: offset)
            }
        case .tables:
            guard node.flags == Layout.isTable, value.count == Layout.tableBytes else {
                throw Damage(detail: "a table's entry is unreadable", offset: offset)
            }
            let name = String(decoding: node.key, as: UTF8.self)
            tables.append((Table(value), Content(tableName: name), offset))
        case .freePages: try checkFree(value, offset: offset)
        }
    }

    /// Returns a value that is stored in overflow pages, and marks these as used.
    private mutating func overflow(_ node: Node, _ content: Content, offset: Int) throws(Damage)
        -> UnsafeRawBufferPointer
    {
        let first = node.value.loadUnaligned(as: UInt64.self)
        let needed = (Layout.pageHeadBytes - 1 + node.valueBytes) / pageBytes + 1
        guard first < UInt64(file.count / pageBytes) else {
            throw Damage(detail: "it names page \(first), which is missing", offset: offset)
        }

        try markUsed(first, needed, offset: offset)
        let pages = Int(first)..<Int(first) + needed
        if defers, content == .revisions { largeValues.append(pages) } else { try checkOverflowHead(pages) }

        let start = pages.lowerBound * pageBytes + Layout.pageHeadBytes
        return UnsafeRawBufferPointer(rebasing: file[start..<start + node.valueBytes])
    }

    /// Checks the first of the pages that a value needs. Its header contains the number of pages. That may be more than
    /// necessary: LMDB keeps pages when a value shrinks.
    private mutating func checkOverflowHead(_ pages: Range<Int>) throws(Damage) {
        let start = pages.lowerBound * pageBytes
        let count = Int(file.loadUnaligned(fromByteOffset: start + 12, as: UInt32.self))
        guard file.loadUnaligned(fromByteOffset: start, as: UInt64.self) == pages.lowerBound,
            file.loadUnaligned(fromByteOffset: start + 10, as: UInt16.self) == Layout.overflow, count >= pages.count
        else { throw Damage(detail: "page \(pages.lowerBound) is not what was written there", offset: start) }

        try markUsed(UInt64(pages.upperBound), count - pages.count, offset: start)
    }

    /// Checks a list of free pages: their count, then the page numbers, descending.
    private mutating func checkFree(_ list: UnsafeRawBufferPointer, offset: Int) throws(Damage) {
        let count = list.count >= 8 ? Int(clamping: list.loadUnaligned(as: UInt64.self)) : -1
        guard count >= 0, count < list.count / 8 else {
            throw Damage(detail: "a list of free pages is unreadable", offset: offset)
        }

        var previous = UInt64(pageCount)
        for position in 0..<count {
            let page = list.loadUnaligned(fromByteOffset: 8 * (position + 1), as: UInt64.self)
            guard page >= 2, page < previous else {
                throw Damage(detail: "a list of free pages is out of order", offset: offset)
            }
            previous = page

            // Free pages after the end of the file were never written.
            if page < UInt64(file.count / pageBytes) { try markUsed(page, 1, offset: offset, isFree: true) }
        }
    }

    /// Compares two keys. Returns a negative number if `a` comes first, and 0 if they are equal.
    private func order(_ a: UnsafeRawBufferPointer, _ b: UnsafeRawBufferPointer, _ content: Content) -> Int {
        if case .freePages = content {
            guard a.count == 8, b.count == 8 else { return 1 }
            let left = a.loadUnaligned(as: UInt64.self)
            let right = b.loadUnaligned(as: UInt64.self)
            if left == right { return 0 }
            return left < right ? -1 : 1
        }

        let result = compareBytes(a, b)
        return result != 0 ? result : a.count - b.count
    }
}
