import MartletIOInterfaces
internal import MartletPrimitives

/// The contents of a `MemoryFileSystem`. This is a value, so that a copy is cheap. The mutex of the file system
/// protects it.
struct MemoryState {
    var random: PRNG
    var capacityBytes: Int
    /// The names as callers see them, and as they are on the disk.
    var live = MemoryNames()
    var durable = MemoryNames()
    /// The changes from `durable` to `live`, in order.
    var pendingNames: [MemoryNameChange] = []
    var nodes: [Int: MemoryNode] = [:]
    var nextNode = 1
    var faults: [MemoryFault] = []
    var counts: [IOError.Operation: Int] = [:]
    /// The bitwise OR of the offsets and lengths of writes. Its lowest bit is their common alignment.
    var writeBounds = 0
    var locks: Set<String> = []
    /// Each crash increases this number. File objects of an older generation are invalid.
    var generation = 0

    init(seed: UInt64, capacityBytes: Int) {
        random = PRNG(seed: seed)
        self.capacityBytes = capacityBytes
    }

    /// Counts an operation. Returns an error number if the operation must fail.
    mutating func count(_ operation: IOError.Operation) -> Int32? {
        counts[operation, default: 0] += 1
        var result: Int32?
        for i in faults.indices where faults[i].operation == nil || faults[i].operation == operation {
            faults[i].after -= 1
            let isDue = faults[i].after == 0 || (faults[i].after < 0 && faults[i].forever)
            if isDue { result = result ?? faults[i].errno }
        }
        return result
    }

    // MARK: Names

    func hasDirectory(_ path: String) -> Bool { live.hasDirectory(path) }

    func hasParent(_ path: String) -> Bool { live.hasDirectory(parentDirectory(of: path)) }

    mutating func makeNode() -> Int {
        nodes[nextNode] = MemoryNode()
        nextNode += 1
        return nextNode - 1
    }

    mutating func change(_ change: MemoryNameChange) {
        live.apply(change)
        pendingNames.append(change)
    }

    mutating func syncNames(of directory: String) {
        var remaining: [MemoryNameChange] = []
        for change in pendingNames {
            if change.directories.contains(directory) { durable.apply(change) } else { remaining.append(change) }
        }
        pendingNames = remaining
        collect()
    }

    // MARK: Bytes

    var usedBytes: Int { live.files.values.reduce(0) { $0 + nodes[$1]!.bytes.count } }

    /// Writes some of the sectors that are not synced to the disk, and loses the others permanently.
    mutating func tear(_ node: Int) {
        // In two of five cases, keep nothing or everything, because these cases are common. Otherwise keep a random
        // part.
        let keepOneIn = random.next(in: 0..<5)
        var stopped: Set<Int> = []
        for change in nodes[node]!.pending {
            switch change {
            case .resize(let size):
                if random.chance(oneIn: 2) { nodes[node]!.durable.resize(size) }
            case .write(let offset, let bytes):
                let end = offset + bytes.count
                var start = offset
                while start < end {
                    let sector = start / 512
                    let stop = min(end, (sector + 1) * 512)
                    if !keeps(oneIn: keepOneIn) { stopped.insert(sector) }
                    if !stopped.contains(sector) {
                        nodes[node]!.durable.overwrite(start, bytes[(start - offset)..<(stop - offset)])
                    }
                    start = stop
                }
            }
        }

        nodes[node]!.pending = []
    }

    private mutating func keeps(oneIn: Int) -> Bool {
        switch oneIn {
        case 0: false
        case 1: true
        default: random.chance(oneIn: oneIn)
        }
    }

    mutating func crash() {
        for node in nodes.keys.sorted() {
            tear(node)
            nodes[node]!.bytes = nodes[node]!.durable
            nodes[node]!.openCount = 0
        }

        let kept =
            switch random.next(in: 0..<3) {
            case 0: 0
            case 1: pendingNames.count
            default: random.next(in: 0..<pendingNames.count + 1)
            }
        for change in pendingNames[..<kept] { durable.apply(change) }
        durable.prune()

        live = durable
        pendingNames = []
        locks = []
        generation += 1
        collect()
    }

    /// Removes the files that have no name and are not open.
    private mutating func collect() {
        var used = Set(live.files.values).union(durable.files.values)
        for case .link(_, let node) in pendingNames { used.insert(node) }
        nodes = nodes.filter { used.contains($0.key) || $0.value.openCount > 0 }
    }
}

/// The bytes of one file.
struct MemoryNode {
    enum Change {
        case write(Int, [UInt8])
        case resize(Int)
    }

    /// The bytes as reads see them, and as they are on the disk.
    var bytes: [UInt8] = []
    var durable: [UInt8] = []
    /// The changes from `durable` to `bytes`, in order.
    var pending: [Change] = []
    var openCount = 0

    mutating func apply(_ change: Change) {
        bytes.apply(change)
        pending.append(change)
    }

    mutating func evict() {
        bytes = durable
        for change in pending { bytes.apply(change) }
    }

    mutating func sync() {
        for change in pending { durable.apply(change) }
        pending = []
    }
}

enum MemoryNameChange {
    case createDirectory(String)
    case link(String, Int)
    case rename(String, String)
    case remove(String)

    /// The directories whose sync makes the change durable.
    var directories: [String] {
        switch self {
        case .createDirectory(let path), .link(let path, _), .remove(let path): [parentDirectory(of: path)]
        case .rename(let path, let newPath): [parentDirectory(of: path), parentDirectory(of: newPath)]
        }
    }
}

/// The existing directories, and the file that each name stands for.
struct MemoryNames {
    var files: [String: Int] = [:]
    var directories: Set<String> = []

    mutating func apply(_ change: MemoryNameChange) {
        switch change {
        case .createDirectory(let path): directories.insert(path)
        case .link(let path, let node): files[path] = node
        case .rename(let path, let newPath):
            if let node = files.removeValue(forKey: path) { files[newPath] = node }
        case .remove(let path): files[path] = nil
        }
    }

    /// Removes everything in directories that do not exist.
    mutating func prune() {
        for path in directories.sorted() where !hasDirectory(parentDirectory(of: path)) {
            directories.remove(path)
        }
        files = files.filter { hasDirectory(parentDirectory(of: $0.key)) }
    }

    /// The root and the working directory always exist.
    func hasDirectory(_ path: String) -> Bool { path == "." || path == "/" || directories.contains(path) }
}

extension [UInt8] {
    fileprivate mutating func apply(_ change: MemoryNode.Change) {
        switch change {
        case .write(let offset, let bytes): overwrite(offset, bytes[...])
        case .resize(let size): resize(size)
        }
    }

    fileprivate mutating func resize(_ size: Int) {
        if size > count {
            self += [UInt8](repeating: 0, count: size - count)
        } else {
            removeLast(count - size)
        }
    }

    fileprivate mutating func overwrite(_ offset: Int, _ bytes: ArraySlice<UInt8>) {
        if count < offset + bytes.count { resize(offset + bytes.count) }
        withUnsafeMutableBytes { target in
            bytes.withUnsafeBytes { UnsafeMutableRawBufferPointer(rebasing: target[offset...]).copyMemory(from: $0) }
        }
    }
}
