import MartletPrimitives

/// Finds the watchers of a key. Watchers of a single key take one hash lookup, and watchers of ranges take a search in
/// O(log groups) trees. The order of the results depends only on the earlier requests. Owner: the hub's event loop.
///
/// A tree is a sorted array, in which each node has the greatest end of its subtree. It cannot grow, so new ranges form
/// a new tree, which absorbs the trees that are not much larger. A range is thus moved O(log groups) times.
struct RangeMatcher {
    typealias Matches = [Unmanaged<WatcherGroup>]

    /// The number of new ranges that a lookup may compare one by one.
    private static let recentMax = 4

    private(set) var groups: [WatchRange: WatcherGroup] = [:]
    private var singleKeys: [Bytes: WatcherGroup] = [:]
    /// Each tree is more than twice as large as the next.
    private var trees: [IntervalTree] = []
    /// The number of removed ranges that still have a node in a tree.
    private var emptyCount = 0
    /// The groups of ranges that are in no tree yet.
    private var recent: [WatcherGroup] = []

    /// Returns the group of watchers of a range, and creates it if needed. Each call must be balanced by one of
    /// `release`.
    mutating func acquire(_ range: WatchRange) -> WatcherGroup {
        let group = groups[range] ?? insert(range)
        group.watcherCount += 1
        return group
    }

    mutating func release(_ group: WatcherGroup) {
        group.watcherCount -= 1
        guard group.watcherCount == 0 else { return }

        groups.removeValue(forKey: group.range)
        if group.range.end == nil {
            singleKeys.removeValue(forKey: group.range.key)
        } else if let tree = group.tree {
            trees[tree].removeGroup(at: group.slot)
            emptyCount += 1
        } else {
            recent.swapAt(group.slot, recent.count - 1)
            recent[group.slot].slot = group.slot
            recent.removeLast()
        }
    }

    /// Puts the new ranges into a tree, and rebuilds all trees if many ranges were removed. Must be called before the
    /// lookups of a batch.
    mutating func prepare() {
        let isSparse = emptyCount > max(2 * Self.recentMax, (groups.count - singleKeys.count) / 8)
        guard isSparse || recent.count > Self.recentMax else { return }

        var merged = exchange(&recent, with: [])
        while let last = trees.last, isSparse || last.count <= 2 * merged.count {
            merged += last.liveGroups
            emptyCount -= last.emptyCount
            trees.removeLast()
        }

        for group in merged { group.tree = trees.count }
        trees.append(IntervalTree(merged))
    }

    /// Replaces `matches` with the groups that watch `key`. They are valid until the next `release`.
    func find(_ key: UnsafeRawBufferPointer, into matches: inout Matches) {
        matches.removeAll(keepingCapacity: true)

        if !singleKeys.isEmpty, let group = singleKeys[Bytes(copying: key)] {
            matches.append(.passUnretained(group))
        }
        for index in trees.indices { trees[index].find(key, into: &matches) }
        for group in recent where group.range.contains(key) {
            matches.append(.passUnretained(group))
        }
    }

    private mutating func insert(_ range: WatchRange) -> WatcherGroup {
        let group = WatcherGroup(range: range)
        groups[range] = group
        if range.end == nil {
            singleKeys[range.key] = group
        } else {
            group.slot = recent.count
            recent.append(group)
        }
        return group
    }
}

extension WatchRange {
    func contains(_ other: UnsafeRawBufferPointer) -> Bool {
        let order = key.withUnsafeBytes { compareBytes(other, $0) }
        guard let end else { return order == 0 }
        return order >= 0 && (end.isEmpty || end.withUnsafeBytes { compareBytes(other, $0) } < 0)
    }
}

/// Ranges sorted by their first key, as a binary tree without pointers: the middle of a part is a node, and the halves
/// before and after it are its subtrees. All keys are in one array, so that a lookup follows no references.
private struct IntervalTree {
    private struct Key {
        var offset: Int
        /// The length in bytes; -1 for a bound greater than every key.
        var count: Int
    }

    private struct Node {
        var start: Key
        var end: Key
        /// The greatest end in the subtree.
        var endMax: Key
        /// Nil if the range was removed. The group is not retained, because the matcher's dictionary holds it.
        var group: Unmanaged<WatcherGroup>?
    }

    private var nodes: [Node] = []
    private var arena: [UInt8] = []
    private(set) var emptyCount = 0

    init(_ groups: [WatcherGroup]) {
        let sorted = groups.sorted { a, b in
            if a.range.key != b.range.key { return a.range.key < b.range.key }
            return a.range.end! < b.range.end!
        }

        nodes.reserveCapacity(sorted.count)
        for (index, group) in sorted.enumerated() {
            group.slot = index
            let start = append(group.range.key)
            let end = group.range.end!.isEmpty ? Key(offset: 0, count: -1) : append(group.range.end!)
            nodes.append(Node(start: start, end: end, endMax: end, group: .passUnretained(group)))
        }

        _ = setEndMax(0, nodes.count)
    }

    var count: Int { nodes.count }
    var liveGroups: [WatcherGroup] { nodes.compactMap { $0.group?.takeUnretainedValue() } }

    mutating func removeGroup(at slot: Int) {
        nodes[slot].group = nil
        emptyCount += 1
    }

    func find(_ key: UnsafeRawBufferPointer, into matches: inout RangeMatcher.Matches) {
        arena.withUnsafeBytes { arena in
            nodes.withUnsafeBufferPointer { nodes in
                Self.visit(0, nodes.count, key, arena, nodes, &matches)
            }
        }
    }

    /// Appends the group of each matching node from `low` up to, but not including, `high`. It works on borrowed memory
    /// and takes no closure, because each level of the recursion would retain and release all that a closure captures.
    private static func visit(
        _ low: Int, _ high: Int, _ key: UnsafeRawBufferPointer, _ arena: UnsafeRawBufferPointer,
        _ nodes: UnsafeBufferPointer<Node>, _ matches: inout RangeMatcher.Matches
    ) {
        var low = low
        while low < high {
            let middle = (low + high) / 2

            // If all ranges of this subtree end at or before the key, none contains it.
            guard isBefore(key, nodes[middle].endMax, arena) else { return }
            visit(low, middle, key, arena, nodes, &matches)

            // If this range begins after the key, so do all ranges to its right.
            guard !isBefore(key, nodes[middle].start, arena) else { return }
            if isBefore(key, nodes[middle].end, arena), let group = nodes[middle].group { matches.append(group) }
            low = middle + 1
        }
    }

    private static func isBefore(
        _ key: UnsafeRawBufferPointer, _ bound: Key, _ arena: UnsafeRawBufferPointer
    ) -> Bool {
        if bound.count < 0 { return true }
        let bytes = UnsafeRawBufferPointer(rebasing: arena[bound.offset..<bound.offset + bound.count])
        return compareBytes(key, bytes) < 0
    }

    private mutating func append(_ bytes: Bytes) -> Key {
        defer { arena.append(contentsOf: bytes.array) }
        return Key(offset: arena.count, count: bytes.count)
    }

    /// Computes `endMax` for each node of a subtree, and returns that of its root; nil if the subtree is empty.
    private mutating func setEndMax(_ low: Int, _ high: Int) -> Key? {
        guard low < high else { return nil }

        let middle = (low + high) / 2
        for end in [setEndMax(low, middle), setEndMax(middle + 1, high)] {
            if let end, isLess(nodes[middle].endMax, end) {
                nodes[middle].endMax = end
            }
        }
        return nodes[middle].endMax
    }

    private func isLess(_ a: Key, _ b: Key) -> Bool {
        if a.count < 0 { return false }
        return arena.withUnsafeBytes { arena in
            let bytes = UnsafeRawBufferPointer(rebasing: arena[a.offset..<a.offset + a.count])
            return Self.isBefore(bytes, b, arena)
        }
    }
}
