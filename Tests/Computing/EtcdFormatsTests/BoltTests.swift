import MartletIOInterfaces
import MartletPrimitives
import MartletSystemIO
import Testing

@testable import MartletEtcdFormats

/// Tests the reader and the builder of etcd's database files.
@Suite struct BoltTests {
    private let directory: TemporaryDirectory
    private let files = SystemFileSystem()

    init() throws { directory = try TemporaryDirectory() }

    private func build(_ rows: [[Bytes]]) throws -> any File {
        var builder = BoltBuilder(writesPages: true)
        for row in rows { builder.add(key: row[0], value: row[1]) }
        builder.endBucket(named: "rows")
        let header = builder.finish()

        try files.create(directory.path("db"), Bytes(header.firstPages + builder.output))
        return try files.open(directory.path("db"), .readWrite)
    }

    private func rows(_ count: Int, valueBytes: Int) -> [[Bytes]] {
        (0..<count).map {
            [Bytes(utf8: "\(1000 + $0)"), Bytes([UInt8](repeating: UInt8($0 % 251), count: valueBytes))]
        }
    }

    private func read(_ file: any File) throws -> [[Bytes]] {
        var rows: [[Bytes]] = []
        try BoltReader(file).forEachRow(in: "rows") { rows.append([$0.key, $0.value]) }
        return rows
    }

    @Test("rows come back, for counts of leaves around the size of a branch", arguments: [0, 1, 2, 117, 118, 119, 234])
    func roundTrip(leaves: Int) throws {
        let rows = rows(leaves, valueBytes: 17_000)
        let file = try build(rows)

        let isEqual = try read(file) == rows
        #expect(isEqual)
        #expect(try BoltReader(file).lastRow(in: "rows")?.key == rows.last?[0])
        #expect(try BoltReader(file).sizeBytes == file.size())
    }

    @Test("a damaged head of a node is refused, and never hides rows")
    func damage() throws {
        let rows = rows(9, valueBytes: 9000)
        let file = try build(rows)

        var refusals = 0
        for offset in stride(from: 0, to: try file.size(), by: 4096).flatMap({ $0..<$0 + 24 }) {
            let original = try file.read(count: 1, at: offset)
            try [original[0] ^ 1].withUnsafeBytes { try file.write($0, at: offset) }

            do {
                let found = try read(file).count
                #expect(try found == rows.count || BoltReader(file).bucketNames.isEmpty, "offset \(offset)")
            } catch is EtcdFormatError {
                refusals += 1
            }

            try original.withUnsafeBytes { try file.write($0, at: offset) }
        }
        #expect(refusals > 50)

        try file.truncate(try file.size() - 1)
        #expect(throws: EtcdFormatError.self) { try read(file) }
    }
}
