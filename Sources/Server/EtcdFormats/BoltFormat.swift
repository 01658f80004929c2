import MartletPrimitives

/// The layout of a bbolt file: B+ trees of nodes, each in one or more consecutive pages. Numbers are little-endian.
///
/// - node: page u64, kind u16, count of elements u16, count of further pages u32; the elements; their keys and values.
/// - leaf element: flags u32 (1: the value is a bucket), offset of the key from the element u32, key size u32, value
///   size u32.
/// - branch element: offset of the key u32, key size u32, page u64. The key is the first one of that page.
/// - bucket: root page u64, sequence u64. With root 0, the only node of the bucket follows.
/// - pages 0 and 1 each have a `Header`. The valid one with the later transaction counts.
enum BoltFormat {
    static let nodeHeadBytes = 16
    static let elementBytes = 16
    static let bucketBytes = 16
    static let bucketFlag: UInt32 = 1
    /// The page size of written files. A reader takes the size from the header.
    static let pageBytes = 4096
    /// The page with the list of free pages in written files. The trees follow it.
    static let freeListPage = 2

    enum Kind: UInt16 {
        case branch = 1, leaf = 2, header = 4, freeList = 16
    }

    static func appendHead(_ kind: Kind, page: Int, elements: Int = 0, pages: Int = 1, to bytes: inout [UInt8]) {
        bytes.append(littleEndian: UInt64(page))
        bytes.append(littleEndian: kind.rawValue)
        bytes.append(littleEndian: UInt16(elements))
        bytes.append(littleEndian: UInt32(pages - 1))
    }

    /// After the node's head: magic u32, version u32, page size u32, flags u32, the bucket of all buckets, page of the
    /// free list u64, count of pages u64, transaction u64, FNV-1a u64 of these fields.
    struct Header {
        static let byteCount = 80
        private static let magic: UInt32 = 0xed0c_daed
        private static let version: UInt32 = 2

        var pageBytes = BoltFormat.pageBytes
        var root: UInt64
        var pageCount: UInt64
        var transaction: UInt64 = 0

        /// Returns nil unless the bytes are an intact header.
        static func decode(_ bytes: Bytes) -> Header? {
            guard bytes.count == byteCount, bytes.number(UInt32.self, at: 16) == magic,
                bytes.number(UInt32.self, at: 20) == version,
                bytes.number(UInt64.self, at: 72) == checksum(bytes.array[16..<72])
            else { return nil }

            return Header(
                pageBytes: Int(bytes.number(UInt32.self, at: 24)), root: bytes.number(UInt64.self, at: 32),
                pageCount: bytes.number(UInt64.self, at: 56), transaction: bytes.number(UInt64.self, at: 64))
        }

        /// The pages before the trees: both headers and an empty list of free pages.
        var firstPages: [UInt8] {
            var bytes: [UInt8] = []
            for page in 0...1 {
                appendHead(.header, page: page, to: &bytes)
                let start = bytes.count
                for field in [Self.magic, Self.version, UInt32(pageBytes), 0] { bytes.append(littleEndian: field) }
                for field in [root, 0, UInt64(freeListPage), pageCount, transaction + UInt64(page)] {
                    bytes.append(littleEndian: field)
                }
                bytes.append(littleEndian: Self.checksum(bytes[start...]))
                bytes.pad(to: pageBytes)
            }

            appendHead(.freeList, page: freeListPage, to: &bytes)
            bytes.pad(to: pageBytes)
            return bytes
        }

        private static func checksum(_ bytes: ArraySlice<UInt8>) -> UInt64 {
            bytes.reduce(0xcbf2_9ce4_8422_2325) { ($0 ^ UInt64($1)) &* 0x100_0000_01b3 }
        }
    }
}
