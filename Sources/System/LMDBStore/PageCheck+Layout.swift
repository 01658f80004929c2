/// The structures of an LMDB file: the constants of its pages, its tables, and the nodes within a page.
extension PageCheck {
    enum Layout {
        static let pageHeadBytes = 16
        static let nodeHeadBytes = 8
        static let tableBytes = 48
        static let magic: UInt32 = 0xbeef_c0de
        static let formatVersion: UInt32 = 1
        // Flags of a page.
        static let branch: UInt16 = 0x01
        static let leaf: UInt16 = 0x02
        static let overflow: UInt16 = 0x04
        static let meta: UInt16 = 0x08
        /// Flag of a table: its keys are numbers.
        static let hasNumbers: UInt16 = 0x08
        // Flags of a node in a leaf page.
        static let isBigData: UInt16 = 0x01
        static let isTable: UInt16 = 0x02
        static let depthMax = 32
    }

    /// One B-tree (`MDB_db`).
    struct Table {
        var flags: UInt16
        var depth: Int
        var entries: Int
        var root: UInt64

        /// The root of an empty table.
        static let noRoot = UInt64.max

        init(_ bytes: UnsafeRawBufferPointer) {
            flags = bytes.loadUnaligned(fromByteOffset: 4, as: UInt16.self)
            depth = Int(bytes.loadUnaligned(fromByteOffset: 6, as: UInt16.self))
            entries = Int(clamping: bytes.loadUnaligned(fromByteOffset: 32, as: UInt64.self))
            root = bytes.loadUnaligned(fromByteOffset: 40, as: UInt64.self)
        }
    }

    struct Node {
        var flags: UInt16
        var key: UnsafeRawBufferPointer
        /// In a leaf: the length of the value.
        var valueBytes: Int
        /// In a leaf: the value, or the number of its first overflow page.
        var value: UnsafeRawBufferPointer
        /// In a branch: the number of the child page.
        var child: UInt64
        /// The number of bytes that the node takes in its page.
        var extent: Int
    }

    static func node(
        _ page: UnsafeRawBufferPointer, _ position: Int, upper: Int, isLeaf: Bool, offset: Int
    ) throws(Damage) -> Node {
        let start = Int(
            page.loadUnaligned(fromByteOffset: Layout.pageHeadBytes + 2 * position, as: UInt16.self))
        guard start >= upper, start + Layout.nodeHeadBytes <= page.count else {
            throw Damage(detail: "entry \(position) is not within its page", offset: offset)
        }

        let word = page.loadUnaligned(fromByteOffset: start, as: UInt32.self)
        let flags = page.loadUnaligned(fromByteOffset: start + 4, as: UInt16.self)
        let keyStart = start + Layout.nodeHeadBytes
        let keyEnd = keyStart + Int(page.loadUnaligned(fromByteOffset: start + 6, as: UInt16.self))

        // The node of a big value contains only the number of its first overflow page.
        let isBig = flags & Layout.isBigData != 0
        let inlineValueBytes = isBig ? 8 : Int(word)
        let end = isLeaf ? keyEnd + inlineValueBytes : keyEnd
        let hasKnownFlags = !isLeaf || flags & ~(Layout.isBigData | Layout.isTable) == 0
        guard end <= page.count, hasKnownFlags else {
            throw Damage(detail: "entry \(position) is not within its page", offset: offset)
        }

        return Node(
            flags: isLeaf ? flags : 0, key: UnsafeRawBufferPointer(rebasing: page[keyStart..<keyEnd]),
            valueBytes: Int(word), value: UnsafeRawBufferPointer(rebasing: page[keyEnd..<end]),
            child: UInt64(word) | UInt64(flags) << 32, extent: (end - start + 1) & ~1)
    }
}
