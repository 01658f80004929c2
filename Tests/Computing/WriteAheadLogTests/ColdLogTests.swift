import MartletFakes
import MartletIOInterfaces
import MartletPrimitives
import MartletSystemIO
import MartletWriteAheadLog
import Testing

/// Tests a log that has left the page cache, and readers that run beside its appends.
@Suite struct ColdLogTests {
    private static let geometries = [(1, 4), (4, 4), (4, 16), (16, 16), (4, 64), (64, 64)].map {
        DiskGeometry(blockBytes: $0 << 10, pageBytes: $1 << 10)
    }

    private let files = MemoryFileSystem(seed: 1)

    private func options(_ geometry: DiskGeometry) -> WALOptions {
        var options = WALOptions(segmentBytes: 128 << 10, retainedBytes: 0)
        options.zeroedAheadBytes = 32 << 10
        options.paddedBytesMax = 768
        options.geometry = geometry
        return options
    }

    @discardableResult
    private func append(_ count: Int, bytes: Int = 3000, to log: WriteAheadLog) throws -> [Entry] {
        try (0..<count).map { _ in
            let index = log.lastIndex.rawValue + 1
            let entry = testEntry(index, payload: Bytes([UInt8](repeating: UInt8(index % 255 + 1), count: bytes)))
            try log.append([entry])
            try log.sync()
            return entry
        }
    }

    @Test("Appends read nothing: after a start, in a new segment, and in a reused one", arguments: geometries)
    func appendsReadNothing(geometry: DiskGeometry) throws {
        let earlier = try makeLog(files, options(DiskGeometry()))
        try append(7, to: earlier)
        try earlier.reserveNextSegment()
        files.crash()

        let log = try openLog(files, options(geometry)).log
        var entries: [Entry] = []
        let reads = try files.readsWhenCold(blockBytes: geometry.blockBytes) {
            try append(93, to: log)
            try log.truncatePrefix(through: log.lastIndex)
            entries = try append(100, to: log)
        }
        #expect(!reads)

        files.crash()
        #expect(try openLog(files, after: 100).recovered.entries == entries)
    }

    @Test("Blocks that are too small for the disk count as reads")
    func partialBlocksAreNoticed() throws {
        let log = try makeLog(files, options(DiskGeometry(blockBytes: 512)))
        #expect(try files.readsWhenCold(blockBytes: 4096) { try append(1, to: log) })
    }

    @Test("A torn append keeps the synced records of its block", arguments: geometries)
    func tornBlock(geometry: DiskGeometry) throws {
        let log = try makeLog(files, options(geometry))
        let synced = try append(3, bytes: 600, to: log)

        files.evict()
        try log.append([testEntry(4, payload: Bytes([UInt8](repeating: 9, count: 5000)))])

        for seed in 0..<20 as Range<UInt64> {
            let copy = files.copy(seed: seed)
            copy.crash()
            #expect(try openLog(copy).recovered.entries.starts(with: synced))
        }
    }

    @Test("An append rewrites its own block from memory, and no other block of its page", arguments: [600, 4200])
    func damageInTheLastPage(offset: Int) throws {
        let log = try makeLog(files, options(DiskGeometry(blockBytes: 4096, pageBytes: 65536)))
        var entries = try append(1, bytes: 5000, to: log)

        files.flipBit(in: try segmentPaths(files)[0], atByte: offset, bit: 0)
        files.evict()
        entries += try append(1, to: log)
        files.crash()

        if offset < 4096 {
            #expect(walError { _ = try openLog(files) }?.code == .corrupt)
        } else {
            #expect(try openLog(files).recovered.entries == entries)
        }
    }

    @Test("The last page survives the release of a large buffer, and a segment that ends within a block")
    func largeBatch() throws {
        let log = try makeLog(files, options(DiskGeometry(blockBytes: 65536, pageBytes: 65536)))
        let entries = try append(1, bytes: 5 << 20, to: log) + append(3, bytes: 100, to: log)

        files.crash()
        #expect(try openLog(files).recovered.entries == entries)
    }

    @Test("A reader does not touch the page that is being filled", arguments: geometries)
    func readerAvoidsTheLastPage(geometry: DiskGeometry) throws {
        let log = try makeLog(files, options(geometry))
        let entries = try append(30, to: log)
        let end = 512 + Int(log.statistics.bytesWritten)

        let path = try segmentPaths(files)[0]
        let contents = try #require(files.contents(of: path))
        files.replaceContents(of: path, with: Array(contents[..<(end - end % geometry.pageBytes)]))
        #expect(try log.makeReader().entries(from: LogIndex(1), to: LogIndex(99), bytesMax: .max) == entries)
    }

    @Test("A segment that is reused during a read is no damage")
    func reuseDuringRead() throws {
        let log = try makeLog(files, options(DiskGeometry()))
        try append(50, to: log)
        let reader = try log.makeReader()
        let opened = try files.open(try segmentPaths(files)[0], .readOnly)

        try log.truncatePrefix(through: log.lastIndex)
        try append(50, to: log)
        let error = walError { _ = try reader.entries(from: LogIndex(1), to: LogIndex(9), bytesMax: 1) { _ in opened } }
        #expect(error?.code == .unavailable)
    }

    @Test("Real files return the same entries from the page cache and after an eviction")
    func systemReads() throws {
        let directory = try TemporaryDirectory("cold")
        defer { directory.remove() }

        let system = SystemFileSystem()
        let path = directory.path("wal")
        let geometry = DiskGeometry(blockBytes: system.blockBytes(path), pageBytes: SystemFileSystem.pageBytes)
        let log = try WriteAheadLog.create(
            in: path, system, metadata: testMetadata, salt: 1, options: options(geometry))
        let entries = try append(8, bytes: 50_000, to: log)

        let reader = try log.makeReader()
        let range = (first: LogIndex(1), end: LogIndex(9))
        let cached = try reader.entries(from: range.first, to: range.end, bytesMax: .max, open: system.openBesideWriter)
        let cold = try reader.entries(from: range.first, to: range.end, bytesMax: .max, open: system.openEvicted)
        #expect(cached == entries)
        #expect(cold == entries)
    }

    @Test("A block size that cannot be a part of a page is replaced", arguments: [0, 3000, 1 << 20])
    func oddBlockSize(blockBytes: Int) { #expect(DiskGeometry(blockBytes: blockBytes).blockBytes == 4096) }
}
