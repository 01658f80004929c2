import MartletFakes
import MartletIOInterfaces
import MartletPrimitives
import MartletWriteAheadLog
import Testing

/// Tests a log on a small or almost full disk. It uses small segments and removes old ones, and returns to normal when
/// there is room.
@Suite struct RoomTests {
    private static let kilobyte = 1 << 10
    /// On a volume of 512 KB or more, a 64 KB segment fits into an eighth of the volume. The smallest segment is 4 KB,
    /// and the reserve is 8 KB.
    private static let options = WALOptions(segmentBytes: 64 << 10, retainedBytes: 256 << 10)

    private let fileSystem = MemoryFileSystem(seed: 1)

    private func entry(_ index: UInt64, bytes: Int = 3000) -> Entry {
        testEntry(index, payload: Bytes([UInt8](repeating: UInt8(truncatingIfNeeded: index), count: bytes)))
    }

    private func used() throws -> Int {
        try fileSystem.list("wal").reduce(0) { try $0 + fileSystem.size("wal/\($1)") }
    }

    /// The size of the file with the mark of the last sync, bytes.
    private static let markBytes = 4096

    /// Limits the volume to its current size plus `bytes`.
    private func leave(_ bytes: Int) throws { fileSystem.setCapacity(bytes: try used() + bytes) }

    @Test("A segment takes an eighth of the room", arguments: [(512, 64), (511, 32), (128, 16), (64, 8), (8, 4)])
    func sizes(freeKilobytes: Int, segmentKilobytes: Int) throws {
        fileSystem.setCapacity(bytes: freeKilobytes << 10)
        let log = try makeLog(fileSystem, Self.options)
        #expect(log.bytesOnDisk == segmentKilobytes << 10)

        try log.close()
        #expect(try openLog(fileSystem, Self.options).log.bytesOnDisk == segmentKilobytes << 10)
    }

    @Test("A new log needs room for the smallest segment")
    func create() throws {
        fileSystem.setCapacity(bytes: 4000)
        #expect(walError { _ = try makeLog(fileSystem, Self.options) }?.code == .noSpace)

        fileSystem.setCapacity(bytes: 4096)
        let log = try makeLog(fileSystem, Self.options)
        try log.append([entry(1)])
        try log.close()
        #expect(try openLog(fileSystem, Self.options).recovered.entries == [entry(1)])
    }

    @Test("No segment is prepared in the room that is reserved for others")
    func reserve() throws {
        let log = try makeLog(fileSystem, Self.options)

        try leave(12 * Self.kilobyte - 1)
        #expect(walError { try log.reserveNextSegment() }?.code == .noSpace)
        #expect(try segmentPaths(fileSystem).count == 1)
        #expect(try !fileSystem.exists("wal/next.spare"))

        try leave(12 * Self.kilobyte)
        try log.reserveNextSegment()
        #expect(log.isNextSegmentReserved)
        #expect(log.bytesOnDisk == 68 * Self.kilobyte)
    }

    @Test("An urgent append may use the reserve, in a segment of exactly the needed size")
    func lastBytes() throws {
        fileSystem.setCapacity(bytes: 4096)
        let log = try makeLog(fileSystem, Self.options)
        try log.append([entry(1)])

        try leave(8192)
        // This entry is larger than the smallest segment.
        try log.append([entry(2, bytes: 7000)])
        try log.sync()

        #expect(walError { try log.append([entry(3)]) }?.code == .noSpace)
        #expect(log.failure == nil)

        try leave(4096)
        try log.append([entry(3)])
        try log.sync()

        fileSystem.crash()
        #expect(try openLog(fileSystem, Self.options).recovered.entries == [entry(1), entry(2, bytes: 7000), entry(3)])
    }

    @Test("Half of the free room is kept for lagging members, and nothing on a full disk")
    func retention() throws {
        let log = try makeLog(fileSystem, Self.options)
        for index in 1...40 as ClosedRange<UInt64> { try log.append([entry(index)]) }
        let last = LogIndex(40)
        let before = log.bytesOnDisk
        #expect(log.segmentCount == 2)

        try log.truncatePrefix(through: last)
        #expect(log.bytesOnDisk == before)

        try leave(127 * Self.kilobyte)
        try log.truncatePrefix(through: last)
        #expect(log.segmentCount == 1)
        #expect(try !log.releaseSpace(through: last))

        // On a small disk the log continues with small segments. All of them except the last one can be removed, too.
        try leave(40 * Self.kilobyte)
        for index in 41...50 as ClosedRange<UInt64> { try log.append([entry(index)]) }
        #expect(try !log.releaseSpace(through: last))

        try leave(0)
        #expect(walError { try log.append([entry(51)]) }?.code == .noSpace)

        let end = LogIndex(50)
        #expect(try log.releaseSpace(through: end))
        #expect(log.segmentCount == 1)

        try log.append([testEntry(end.rawValue + 1)])
        fileSystem.crash()
        let recovered = try openLog(fileSystem, after: end.rawValue, Self.options).recovered
        #expect(recovered.lastIndex >= end)
    }

    @Test("An almost full disk has no prepared segment, and gets one again when there is room")
    func spare() throws {
        let log = try makeLog(fileSystem, Self.options)
        try log.reserveNextSegment()
        #expect(log.bytesOnDisk == 128 * Self.kilobyte)

        try leave(16 * Self.kilobyte)
        #expect(!log.isSpaceScarce)
        #expect(try !log.releaseSpace(through: .zero))

        try leave(16 * Self.kilobyte - 1)
        #expect(log.isSpaceScarce)
        #expect(try log.releaseSpace(through: .zero))
        #expect(log.bytesOnDisk == 64 * Self.kilobyte)
        #expect(try used() == 64 * Self.kilobyte + Self.markBytes)

        fileSystem.setCapacity(bytes: .max)
        try log.reserveNextSegment()
        #expect(log.bytesOnDisk == 128 * Self.kilobyte)
    }

    @Test("A prepared segment of an earlier process is used if there is enough room", arguments: [true, false])
    func earlierSpare(isTight: Bool) throws {
        var log = try makeLog(fileSystem, Self.options)
        try log.reserveNextSegment()
        try log.close()

        log = try openLog(fileSystem, Self.options).log
        if isTight { try leave(8 * Self.kilobyte) }
        try log.reserveNextSegment()
        #expect(log.bytesOnDisk == (isTight ? 72 : 128) * Self.kilobyte)
        #expect(try used() == log.bytesOnDisk + Self.markBytes)

        var entries: [Entry] = []
        for index in 1...24 as ClosedRange<UInt64> {
            entries.append(entry(index))
            try log.append([entry(index)])
        }
        if !isTight { #expect(log.segmentCount == 2) }

        try log.sync()
        fileSystem.crash()
        #expect(try openLog(fileSystem, Self.options).recovered.entries == entries)
    }
}
