/// Allocates the nodes, keys and histories of the key index.
///
/// Nodes and small blocks are cut from huge pages, without a header, and are reused for the same size. The pages are
/// freed with the index. Large blocks come from the heap.
struct IndexPool: ~Copyable {
    private var pages: [UnsafeMutableRawPointer] = []
    /// The unused rest of the newest page.
    private var unused = UnsafeMutableRawBufferPointer(start: nil, count: 0)
    /// The first free block of each size in words. A free block begins with the address of the next one.
    private let free: UnsafeMutablePointer<UnsafeMutableRawPointer?>

    /// The size of the largest small block. It holds a history of eight versions.
    private static var smallBytesMax: Int { 296 }

    init() {
        let sizes = max(IndexNodePointer.byteCount(level: 0), IndexNodePointer.byteCount(level: 1)) / 8 + 1
        free = .allocate(capacity: sizes)
        free.initialize(repeating: nil, count: sizes)
    }

    deinit {
        for page in pages { HugePages.free(page, 1) }
        free.deallocate()
    }

    /// The memory of all nodes and small blocks, including the free ones.
    var usedBytes: Int { pages.count * HugePages.pageBytes - unused.count }

    /// Allocates a block that is aligned to 8 bytes.
    @inline(__always)
    mutating func allocate(_ bytes: Int) -> UnsafeMutableRawPointer {
        bytes <= Self.smallBytesMax ? take(bytes) : .allocate(byteCount: bytes, alignment: 8)
    }

    mutating func deallocate(_ block: UnsafeMutableRawPointer, _ bytes: Int) {
        if bytes <= Self.smallBytesMax {
            giveBack(block, bytes)
        } else {
            block.deallocate()
        }
    }

    /// Frees a large block when the whole index is freed. Small blocks are freed with their pages.
    static func deallocateLarge(_ block: UnsafeMutableRawPointer, _ bytes: Int) {
        if bytes > smallBytesMax { block.deallocate() }
    }

    mutating func makeNode(level: Int32) -> IndexNodePointer {
        take(IndexNodePointer.byteCount(level: level)).initializeMemory(
            as: IndexNode.self, to: IndexNode(count: 0, level: level, prefixCount: 0, next: nil, previous: nil))
    }

    /// Returns a node to the pool. Does not free its contents.
    mutating func giveBack(_ node: IndexNodePointer) {
        giveBack(UnsafeMutableRawPointer(node), IndexNodePointer.byteCount(level: node.pointee.level))
    }

    private static func words(_ bytes: Int) -> Int { max(1, (bytes + 7) >> 3) }

    @inline(__always)
    private mutating func take(_ bytes: Int) -> UnsafeMutableRawPointer {
        let words = Self.words(bytes)
        if let block = free[words] {
            free[words] = block.load(as: UnsafeMutableRawPointer?.self)
            return block
        }

        if unused.count < words * 8 { addPage() }
        let block = unused.baseAddress.unsafelyUnwrapped
        unused = UnsafeMutableRawBufferPointer(start: block + words * 8, count: unused.count - words * 8)
        return block
    }

    private mutating func giveBack(_ block: UnsafeMutableRawPointer, _ bytes: Int) {
        block.storeBytes(of: free[Self.words(bytes)], as: UnsafeMutableRawPointer?.self)
        free[Self.words(bytes)] = block
    }

    private mutating func addPage() {
        // A small index uses only a part of its first page, and a huge page would take all of its memory at once.
        let page = HugePages.allocate(1, isHuge: !pages.isEmpty)
        pages.append(page)
        unused = UnsafeMutableRawBufferPointer(start: page, count: HugePages.pageBytes)
    }
}
