import MartletPrimitives

/// An index of all keys and their versions: a B-tree in memory with totals in every inner node.
///
/// With the totals (live keys, size of their rows, newest revision), counting a range at the current revision takes
/// O(log n). At an older revision, the count skips every subtree that has not changed since. The size of a row follows
/// from the size of its record, so the size of a response is known before any record is read.
///
/// Owner: only the apply thread changes the index, with the store's lock held. It may read the index without the lock;
/// other threads need the lock. The index itself never takes the lock.
///
/// Memory: each key takes its own bytes, and 40 bytes for its entry and head in a leaf. Leaves are about 85 % full. A
/// key with older versions takes 40 bytes more, and 32 bytes for each of those versions.
struct KeyIndex: ~Copyable {
    var root: IndexNodePointer
    var pool = IndexPool()
    /// Totals over all keys.
    var totals = IndexTotals()
    /// Keys with at least one version, including deleted keys.
    var entryCount = 0
    /// Versions of all keys, including tombstones.
    var versionCount = 0
    /// The total size of the stored records of all versions.
    var recordBytes = 0

    init() { root = pool.makeNode(level: 0) }

    deinit { Self.freeContents(root) }

    /// Frees the contents of a subtree. The pool frees the nodes themselves.
    private static func freeContents(_ node: IndexNodePointer) {
        if node.isLeaf {
            for index in 0..<node.count { node.entries[index].free(IndexPool.deallocateLarge) }
        } else {
            for index in 0..<node.count {
                node.separators[index].free()
                freeContents(node.children[index])
            }
        }
    }

    // MARK: Looking up

    /// Returns the entry of a key, or nil. The pointer is valid until a key is inserted or removed.
    @inline(__always)
    func find(_ key: UnsafeRawBufferPointer) -> UnsafeMutablePointer<KeyEntry>? {
        let leaf = leafFor(key)
        let (index, isEqual) = leaf.lowerBound(key)
        return isEqual ? leaf.entries + index : nil
    }

    @inline(__always)
    func leafFor(_ key: UnsafeRawBufferPointer) -> IndexNodePointer {
        var node = root
        while !node.isLeaf { node = node.children[node.childIndex(key)] }
        return node
    }

    /// Returns the entry of a key, or nil. Stores the path to the entry, or to the position where it belongs.
    func locate(_ key: UnsafeRawBufferPointer, _ path: inout IndexPath) -> UnsafeMutablePointer<KeyEntry>? {
        path.depth = 0
        var node = root
        while !node.isLeaf {
            let index = node.childIndex(key)
            path.push(node, index)
            node = node.children[index]
        }

        let (index, isEqual) = node.lowerBound(key)
        path.push(node, index)
        return isEqual ? node.entries + index : nil
    }

    /// Like `locate`, but looks into the leaf at the end of `path` first. No key may have been inserted or removed
    /// since that path was located.
    func locateNearby(_ key: UnsafeRawBufferPointer, _ path: inout IndexPath) -> UnsafeMutablePointer<KeyEntry>? {
        guard path.depth > 0, case (let index, true) = path.leaf.lowerBound(key) else { return locate(key, &path) }
        path[path.depth - 1] = (path.leaf, index)
        return path.leaf.entries + index
    }

    // MARK: Changing

    /// Adds a version, which is the newest of its key, at the position that `locate` just found. The lock must be held.
    mutating func add(_ version: KeyVersion, _ key: UnsafeRawBufferPointer, isPresent: Bool, _ path: inout IndexPath) {
        versionCount += 1
        recordBytes += Int(version.recordBytes)

        if isPresent {
            let entry = path.leaf.entries + path.leafIndex
            var change = IndexTotals()
            change.add(entry.pointee, sign: -1)
            entry.pointee.push(version, &pool)
            change.add(entry.pointee, sign: 1)
            add(change, along: path)
        } else {
            insert(key, version, &path)
        }
    }

    /// Locates the key and adds a version to it.
    mutating func add(_ version: KeyVersion, _ key: UnsafeRawBufferPointer, _ path: inout IndexPath) {
        let isPresent = locate(key, &path) != nil
        add(version, key, isPresent: isPresent, &path)
    }

    /// Adds `change` to the totals of every node on the path.
    mutating func add(_ change: IndexTotals, along path: borrowing IndexPath) {
        for step in 0..<(path.depth - 1) {
            let (node, index) = path[step]
            (node.totals + index).pointee += change
        }
        totals += change
    }
}

/// The path from the root to a position in a leaf. The apply thread reuses one path for all changes.
struct IndexPath: ~Copyable {
    private let steps: UnsafeMutablePointer<(node: IndexNodePointer, index: Int)>
    var depth = 0
    /// The maximum number of levels. An index that fits into memory has fewer, because each node is at least a quarter
    /// full.
    static let depthMax = 24

    init() { steps = .allocate(capacity: Self.depthMax) }
    deinit { steps.deallocate() }

    mutating func push(_ node: IndexNodePointer, _ index: Int) {
        invariant(depth < Self.depthMax, "the key index is too deep")
        steps[depth] = (node, index)
        depth += 1
    }

    /// Moves to the beginning of the next leaf, if there is one.
    mutating func moveToNextLeaf() {
        // The paths to the two leaves part at the lowest node that has a further child.
        guard let fork = (0..<depth - 1).last(where: { steps[$0].index + 1 < steps[$0].node.count }) else { return }

        steps[fork].index += 1
        for step in (fork + 1)..<depth {
            let parent = steps[step - 1]
            steps[step] = (parent.node.children[parent.index], 0)
        }
    }

    subscript(step: Int) -> (node: IndexNodePointer, index: Int) {
        get { steps[step] }
        nonmutating set { steps[step] = newValue }
    }

    var leaf: IndexNodePointer { steps[depth - 1].node }
    var leafIndex: Int { steps[depth - 1].index }
}
