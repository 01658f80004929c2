import MartletIOInterfaces
import MartletPrimitives

/// Reads the buckets of a bbolt file, one node at a time. bbolt has no checksums over its trees, so the reader checks
/// their structure: page numbers, bounds and the order of keys.
struct BoltReader {
    private static let pageSizes = (10...16).map { 1 << $0 }
    private static let depthMax = 32
    /// Limits the memory that a damaged size can demand.
    private static let nodeBytesMax = 1 << 30

    /// A key and its value, as byte ranges in their leaf node.
    struct Row {
        let leaf: Bytes
        let keyRange: Range<Int>
        let valueRange: Range<Int>

        var key: Bytes { Bytes(Array(leaf.array[keyRange])) }
        var value: Bytes { Bytes(Array(leaf.array[valueRange])) }
    }

    private let file: any File
    private let header: BoltFormat.Header
    /// The root node of each bucket.
    private var roots: [Bytes: Bytes] = [:]

    /// The size of all pages. The file may be longer.
    var sizeBytes: Int { Int(header.pageCount) * header.pageBytes }
    var bucketNames: [Bytes] { roots.keys.sorted() }

    init(_ file: any File) throws {
        guard let header = try Self.header(of: file) else {
            throw EtcdFormatError.damaged(file.path, "no intact database header")
        }
        self.file = file
        self.header = header

        let size = try file.size()
        guard header.pageCount <= size / header.pageBytes else {
            throw EtcdFormatError("\(file.path) is truncated at offset \(size): it needs \(header.pageCount) pages")
        }

        var roots: [Bytes: Bytes] = [:]
        try forEachRow(below: try node(at: header.root)) { row in
            let value = row.value
            guard value.count >= BoltFormat.bucketBytes else { throw damaged("bucket \(row.key) has no root") }
            let page = value.number(UInt64.self, at: 0)
            roots[row.key] = page == 0 ? Bytes(Array(value.array[BoltFormat.bucketBytes...])) : try node(at: page)
        }
        self.roots = roots
    }

    /// The newer of the intact headers; nil if the file is not a bbolt file.
    static func header(of file: any File) throws -> BoltFormat.Header? {
        func read(at offset: Int) throws -> BoltFormat.Header? {
            let header = BoltFormat.Header.decode(try file.read(count: BoltFormat.Header.byteCount, at: offset))
            return header.flatMap { pageSizes.contains($0.pageBytes) ? $0 : nil }
        }

        // The second header is on page 1. If the first is damaged, the page size is unknown, so each size is tried.
        guard let first = try read(at: 0) else { return try pageSizes.compactMap(read).first }
        guard let second = try read(at: first.pageBytes), second.transaction > first.transaction else { return first }
        return second
    }

    /// Calls `body` with the rows of a bucket in key order. A missing bucket has no rows.
    func forEachRow(in bucket: Bytes, _ body: (Row) throws -> Void) throws {
        if let root = roots[bucket] { try forEachRow(below: root, body) }
    }

    func lastRow(in bucket: Bytes) throws -> Row? {
        guard let root = roots[bucket] else { return nil }
        var last: Row?
        try walk(root, depth: 0, onlyLast: true) { last = $0 }
        return last
    }

    private func forEachRow(below root: Bytes, _ body: (Row) throws -> Void) throws {
        var previous = Bytes()
        try walk(root, depth: 0, onlyLast: false) { row in
            let key = row.key
            guard previous < key else { throw damaged("key \(key) is out of order") }
            previous = key
            try body(row)
        }
    }

    private func walk(_ node: Bytes, depth: Int, onlyLast: Bool, _ body: (Row) throws -> Void) throws {
        guard depth < Self.depthMax else { throw damaged("pages refer to each other") }
        guard node.count >= BoltFormat.nodeHeadBytes else { throw damaged("a bucket is too short") }

        let page = node.number(UInt64.self, at: 0)
        let kind = BoltFormat.Kind(rawValue: node.number(UInt16.self, at: 8))
        let count = Int(node.number(UInt16.self, at: 10))
        guard kind == .leaf || kind == .branch else { throw damaged("page \(page) is neither a branch nor a leaf") }

        let elementsEnd = BoltFormat.nodeHeadBytes + count * BoltFormat.elementBytes
        let isEmptyBucket = count == 0 && depth == 0 && kind == .leaf
        if isEmptyBucket { return }
        // The first key follows the last element.
        guard count > 0, elementsEnd <= node.count,
            node.number(UInt32.self, at: kind == .leaf ? 20 : 16) == count * BoltFormat.elementBytes
        else { throw damaged("page \(page) has a wrong count of elements") }

        for index in (onlyLast ? count - 1 : 0)..<count {
            let element = BoltFormat.nodeHeadBytes + index * BoltFormat.elementBytes
            if kind == .branch {
                let child = try self.node(at: node.number(UInt64.self, at: element + 8))
                try walk(child, depth: depth + 1, onlyLast: onlyLast, body)
                continue
            }

            let start = element + Int(node.number(UInt32.self, at: element + 4))
            let keyEnd = start + Int(node.number(UInt32.self, at: element + 8))
            let end = keyEnd + Int(node.number(UInt32.self, at: element + 12))
            guard end <= node.count else { throw damaged("an element ends outside of page \(page)") }
            try body(Row(leaf: node, keyRange: start..<keyEnd, valueRange: keyEnd..<end))
        }
    }

    private func node(at page: UInt64) throws -> Bytes {
        guard page < header.pageCount else { throw damaged("page \(page) is missing") }

        let offset = Int(page) * header.pageBytes
        let first = try file.read(count: header.pageBytes, at: offset)
        guard first.count == header.pageBytes, first.number(UInt64.self, at: 0) == page else {
            throw damaged("page \(page) has another number")
        }

        let size = (Int(first.number(UInt32.self, at: 12)) + 1) * header.pageBytes
        guard size <= min(sizeBytes - offset, Self.nodeBytesMax) else { throw damaged("page \(page) is too long") }
        return size == first.count ? first : try file.read(count: size, at: offset)
    }

    private func damaged(_ detail: String) -> EtcdFormatError { .damaged(file.path, detail) }
}
