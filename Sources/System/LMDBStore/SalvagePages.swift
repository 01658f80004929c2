import CMartletLMDB
import MartletMVCC
import MartletPrimitives

/// Reads the pages of an LMDB file of which any part may be damaged. `PageCheck` describes the layout.
struct SalvagePages {
    private typealias Layout = PageCheck.Layout

    /// A node of a leaf.
    struct Row {
        let key: Bytes
        /// The range of the value in the file.
        let valueRange: Range<Int>
        let isTable: Bool

        var revision: Revision? { key.withUnsafeBytes(RevisionKey.read) }
    }

    private static let pageSizes = [4096, 8192, 16384, 32768]

    let read: (Range<Int>) throws -> Bytes
    private let fileBytes: Int
    private var pageBytes = 4096
    /// The intact roots, the newest first.
    private var roots: [Bytes] = []

    init(fileBytes: Int, read: @escaping (Range<Int>) throws -> Bytes) throws {
        self.fileBytes = fileBytes
        self.read = read

        // The first root may be damaged, so the page size is found by trying where the second root would be.
        for size in Self.pageSizes where roots.isEmpty {
            roots = try [0, size].map { try read($0 + Layout.pageHeadBytes..<$0 + 160) }.filter { root in
                root.count == 144 && root.number(at: 0) == Layout.magic && root.number(at: 4) == Layout.formatVersion
                    && root.number(at: 24) == UInt32(size)
            }
            if !roots.isEmpty { pageBytes = size }
        }

        roots.sort { $0.number(at: 128) as UInt64 > $1.number(at: 128) }
    }

    /// The main table of each intact root, the newest first. A main table lists the other tables.
    func mainTables() -> [PageCheck.Table] {
        roots.map { $0.withUnsafeBytes { PageCheck.Table(UnsafeRawBufferPointer(rebasing: $0[72...])) } }
    }

    /// The rows that a table's tree leads to, and whether it has no gap.
    func rows(of table: PageCheck.Table?) throws -> (rows: [Row], isWhole: Bool) {
        var rows: [Row] = []
        var isWhole = true
        try walk(table) { row in
            if let row { rows.append(row) } else { isWhole = false }
        }
        return (rows, isWhole)
    }

    /// Passes the rows of a table to `visit` in order, and nil for each part that cannot be read.
    func walk(_ table: PageCheck.Table?, _ visit: (Row?) throws -> Void) throws {
        guard let table else { return try visit(nil) }

        // Nil stands for a damaged node.
        var waiting: [UInt64?] = table.root == PageCheck.Table.noRoot ? [] : [table.root]
        var seen = Set<UInt64>()
        while let next = waiting.popLast() {
            guard let number = next, seen.insert(number).inserted, let page = try page(number) else {
                try visit(nil)
                continue
            }
            waiting += page.children.reversed()
            try page.rows.forEach(visit)
        }
    }

    /// Passes the rows of every page that looks like a leaf to `visit`, whether the page is in use or not.
    func forEachLeaf(_ visit: ([Row]) throws -> Void) throws {
        for number in 0..<UInt64(fileBytes / pageBytes) {
            if let rows = try page(number)?.rows, !rows.isEmpty { try visit(rows.compactMap { $0 }) }
        }
    }

    /// Returns nil if the page is neither a branch nor a leaf.
    private func page(_ number: UInt64) throws -> (children: [UInt64?], rows: [Row?])? {
        guard number < fileBytes / pageBytes else { return nil }
        let offset = Int(number) * pageBytes
        let bytes = try read(offset..<offset + pageBytes)
        guard bytes.count == pageBytes else { return nil }

        let kind: UInt16 = bytes.number(at: 10)
        let lower = Int(bytes.number(at: 12) as UInt16)
        guard kind == Layout.leaf || kind == Layout.branch, lower > Layout.pageHeadBytes, lower <= pageBytes else {
            return nil
        }

        return bytes.withUnsafeBytes { page in
            let nodes = (0..<(lower - Layout.pageHeadBytes) / 2).map {
                try? PageCheck.node(page, $0, upper: lower, isLeaf: kind == Layout.leaf, offset: offset)
            }
            if kind == Layout.branch { return (nodes.map { $0?.child }, []) }
            return ([], nodes.map { $0.flatMap { row($0, in: page, at: offset) } })
        }
    }

    private func row(_ node: PageCheck.Node, in page: UnsafeRawBufferPointer, at offset: Int) -> Row? {
        guard let base = page.baseAddress, let value = node.value.baseAddress else { return nil }

        var start = offset + (value - base)
        if node.flags & Layout.isBigData != 0 {
            let first = value.loadUnaligned(as: UInt64.self)
            guard first < fileBytes / pageBytes else { return nil }
            start = Int(first) * pageBytes + Layout.pageHeadBytes
        }

        guard node.valueBytes <= fileBytes - start else { return nil }
        return Row(
            key: Bytes(copying: node.key), valueRange: start..<start + node.valueBytes,
            isTable: node.flags == Layout.isTable
        )
    }
}

extension Bytes {
    fileprivate func number<Number: BitwiseCopyable>(at offset: Int) -> Number {
        withUnsafeBytes { $0.loadUnaligned(fromByteOffset: offset, as: Number.self) }
    }

    /// Passes the bytes to `body` as a value of LMDB.
    func withValue<R>(_ body: (MDB_val) -> R) -> R {
        withUnsafeBytes { body(MDB_val(mv_size: $0.count, mv_data: UnsafeMutableRawPointer(mutating: $0.baseAddress))) }
    }
}
