import MartletIOInterfaces
import MartletPrimitives

/// Records how far the log was synced, in a small file beside the segments. Recovery needs it to tell a lost tail from
/// a torn one: after a crash, records after the last sync may be missing, records before it may not.
///
/// The file is written after each sync, but synced only when a segment starts. After a power failure the mark may
/// therefore be older than the log, never newer. An older mark only detects less. After a killed process the mark is up
/// to date.
///
/// The mark is a safeguard, not a part of the log. A log without one opens, and a failed write to the mark is ignored.
///
///      0  u64  magic "MRTLSYN\0"        32  u64  index of the last entry
///      8  u64  the log's random salt    40  u32  checksum of the last record before the offset, or of the header
///     16  u64  sequence of the segment  44       zeros
///     24  u64  offset in that segment   60  u32  checksum of bytes 0..<60
///
/// Zeros fill the rest of the block, so that a write need not read it. Every release reads only the first 64 bytes.
struct SyncMark: Equatable {
    static let fileName = "synced.mark"
    private static let bytes = 64
    /// The first eight bytes of a sync mark: "MRTLSYN\0", as a little-endian number.
    private static let magic: UInt64 = 0x004e_5953_4c54_524d

    var logSalt: UInt64
    /// The sequence of the segment that was current at the sync.
    var sequence: UInt64
    /// The offset in that segment up to which it was synced.
    var offset: Int
    /// The checksum of the last record before `offset`.
    var chain: UInt32
    /// The last entry of the log at the sync. Used in error messages.
    var last: LogIndex

    /// Reads the mark. Returns nil if the directory has none, or if it is damaged.
    static func read(in directory: String, _ fileSystem: any FileSystem) throws(IOError) -> SyncMark? {
        let path = "\(directory)/\(fileName)"
        guard try fileSystem.exists(path) else { return nil }

        let file = try fileSystem.open(path, .readOnly)
        var content = Bytes()
        do throws(IOError) { content = try file.read(count: bytes, at: 0) } catch {
            guard error.isDamage else { throw error }
        }
        try file.close()

        guard content.count == bytes else { return nil }
        return content.withUnsafeBytes { SyncMark(decoding: $0) }
    }

    init(logSalt: UInt64, sequence: UInt64, offset: Int, chain: UInt32, last: LogIndex) {
        self.logSalt = logSalt
        self.sequence = sequence
        self.offset = offset
        self.chain = chain
        self.last = last
    }

    private init?(decoding content: UnsafeRawBufferPointer) {
        let checksum = CRC32C.checksum(UnsafeRawBufferPointer(rebasing: content[..<60]))
        guard content.number(at: 0, UInt64.self) == Self.magic, content.number(at: 60, UInt32.self) == checksum
        else { return nil }

        self.init(
            logSalt: content.number(at: 8), sequence: content.number(at: 16),
            offset: Int(content.number(at: 24, UInt32.self)), chain: content.number(at: 40),
            last: LogIndex(content.number(at: 32)))
    }

    func write(to file: any File, blockBytes: Int) throws(IOError) {
        let content = Bytes(count: blockBytes) { content in
            content.initializeMemory(as: UInt8.self, repeating: 0)
            content.store(Self.magic, at: 0)
            content.store(logSalt, at: 8)
            content.store(sequence, at: 16)
            content.store(UInt64(offset), at: 24)
            content.store(last.rawValue, at: 32)
            content.store(chain, at: 40)
            content.store(CRC32C.checksum(UnsafeRawBufferPointer(rebasing: content[..<60])), at: 60)
        }
        try content.withUnsafeBytes { (bytes) throws(IOError) in try file.write(bytes, at: 0) }
    }
}

extension WriteAheadLog {
    /// Records in the sync mark that everything appended so far is synced.
    ///
    /// - Parameter durably: Whether to sync the mark itself, too.
    func markSynced(durably: Bool = false) {
        let mark = SyncMark(
            logSalt: logSalt, sequence: segments[segments.count - 1].header.sequence, offset: offset, chain: chain,
            last: map.last)

        do throws(IOError) {
            if markFile == nil { markFile = try fileSystem.open(path(SyncMark.fileName), .create) }
            guard let markFile else { return }
            try mark.write(to: markFile, blockBytes: options.geometry.blockBytes)
            if durably { try markFile.syncData() }
        } catch {
            // The log works without a mark; recovery then detects less.
            markFile = nil
        }
    }
}
