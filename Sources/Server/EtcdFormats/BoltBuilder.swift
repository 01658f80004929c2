import MartletPrimitives

/// Builds the trees of a bbolt file from sorted rows, page after page.
///
/// A branch follows its children in the file, so the builder holds only one unfinished node for each level.
struct BoltBuilder {
    /// Leaves of several pages waste little space on values of some kilobytes. bbolt splits them when it changes them.
    private static let leafBytesMax = 32 << 10
    /// A branch with this many revisions fits into one page.
    private static let childrenPerBranch = 116

    private struct Child {
        var firstKey: [UInt8]
        var page: Int
    }

    /// The finished pages that the caller has not taken yet.
    var output: [UInt8] = []

    /// False for a pass that only computes the layout.
    private let writesPages: Bool
    private var nextPage = BoltFormat.freeListPage + 1
    private var rows: [(flags: UInt32, keyBytes: Int, valueBytes: Int)] = []
    private var rowContents: [UInt8] = []
    private var firstKey: [UInt8] = []
    private var leafBytes = BoltFormat.nodeHeadBytes
    /// The nodes without a parent, by their height.
    private var levels: [[Child]] = []
    private var buckets: [Bytes: Int] = [:]

    init(writesPages: Bool) { self.writesPages = writesPages }

    /// Adds a row to the current bucket. Keys must ascend.
    mutating func add(key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer, flags: UInt32 = 0) {
        let size = BoltFormat.elementBytes + key.count + value.count
        if !rows.isEmpty, leafBytes + size > Self.leafBytesMax { endLeaf() }

        if rows.isEmpty { firstKey = Array(key) }
        rows.append((flags, key.count, value.count))
        leafBytes += size

        guard writesPages else { return }
        rowContents.append(contentsOf: key)
        rowContents.append(contentsOf: value)
    }

    mutating func add(key: Bytes, value: Bytes, flags: UInt32 = 0) {
        key.withUnsafeBytes { key in value.withUnsafeBytes { add(key: key, value: $0, flags: flags) } }
    }

    /// Ends the current bucket, which contains the rows added since the previous bucket ended.
    mutating func endBucket(named name: Bytes) { buckets[name] = endTree() }

    /// Writes the root bucket, which lists all other buckets and ends the file.
    mutating func finish() -> BoltFormat.Header {
        for (name, root) in buckets.sorted(by: <) {
            var value: [UInt8] = []
            value.append(littleEndian: UInt64(root))
            value.pad(to: BoltFormat.bucketBytes)
            add(key: name, value: Bytes(value), flags: BoltFormat.bucketFlag)
        }

        let root = endTree()
        return BoltFormat.Header(root: UInt64(root), pageCount: UInt64(nextPage))
    }

    /// Writes the unfinished nodes of the current tree, and returns the page of its root.
    private mutating func endTree() -> Int {
        endLeaf()
        var height = 0
        while levels[height].count > 1 {
            endBranch(over: height, count: levels[height].count)
            height += 1
        }

        defer { levels = [] }
        return levels[height][0].page
    }

    private mutating func endLeaf() {
        let page = beginNode(.leaf, elements: rows.count, bytes: leafBytes)
        if writesPages {
            var offset = rows.count * BoltFormat.elementBytes
            for row in rows {
                output.append(littleEndian: UInt64(row.flags) | UInt64(offset) << 32)
                output.append(littleEndian: UInt64(row.keyBytes) | UInt64(row.valueBytes) << 32)
                offset += row.keyBytes + row.valueBytes - BoltFormat.elementBytes
            }
            output += rowContents
            output.pad(to: BoltFormat.pageBytes)
        }

        rows.removeAll(keepingCapacity: true)
        rowContents.removeAll(keepingCapacity: true)
        leafBytes = BoltFormat.nodeHeadBytes
        attach(Child(firstKey: firstKey, page: page), at: 0)
    }

    private mutating func attach(_ child: Child, at height: Int) {
        if height == levels.count { levels.append([]) }
        levels[height].append(child)
        // Two nodes stay for the next branch, because bbolt cannot rebalance below a branch with one child.
        if levels[height].count == Self.childrenPerBranch + 2 { endBranch(over: height, count: Self.childrenPerBranch) }
    }

    private mutating func endBranch(over height: Int, count: Int) {
        let children = Array(levels[height].prefix(count))
        levels[height].removeFirst(count)

        var offset = count * BoltFormat.elementBytes
        let size = children.reduce(BoltFormat.nodeHeadBytes + offset) { $0 + $1.firstKey.count }
        let page = beginNode(.branch, elements: count, bytes: size)
        if writesPages {
            for child in children {
                output.append(littleEndian: UInt64(offset) | UInt64(child.firstKey.count) << 32)
                output.append(littleEndian: UInt64(child.page))
                offset += child.firstKey.count - BoltFormat.elementBytes
            }
            for child in children { output += child.firstKey }
            output.pad(to: BoltFormat.pageBytes)
        }

        attach(Child(firstKey: children[0].firstKey, page: page), at: height + 1)
    }

    /// Allocates the pages of a node and writes its head. Returns its first page.
    private mutating func beginNode(_ kind: BoltFormat.Kind, elements: Int, bytes: Int) -> Int {
        let pages = (bytes + BoltFormat.pageBytes - 1) / BoltFormat.pageBytes
        if writesPages { BoltFormat.appendHead(kind, page: nextPage, elements: elements, pages: pages, to: &output) }
        defer { nextPage += pages }
        return nextPage
    }
}
