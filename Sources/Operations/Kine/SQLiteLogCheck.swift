import MartletDataTransfer
import MartletIOInterfaces
import MartletPrimitives

/// Finds damage in SQLite's write-ahead file. SQLite treats a damaged frame as the end of the file, and silently drops
/// all later transactions. Source: "The Write-Ahead Log" in SQLite's description of its file format.
enum SQLiteLogCheck {
    private static let headerBytes = 32
    private static let frameHeaderBytes = 24
    /// The lowest bit is set if the checksums read big-endian words.
    private static let magic: UInt32 = 0x377f_0682

    private static let indexVersion = 3_007_000

    private struct Checksum {
        let isBigEndian: Bool
        private var sums: (UInt32, UInt32) = (0, 0)

        init(isBigEndian: Bool) { self.isBigEndian = isBigEndian }

        mutating func add(_ bytes: Bytes, _ range: Range<Int>) {
            let swaps = isBigEndian != (UInt32(1).bigEndian == 1)
            sums = bytes.withUnsafeBytes { [sums] buffer in
                var (first, second) = sums
                var offset = range.lowerBound
                while offset < range.upperBound {
                    let one = buffer.loadUnaligned(fromByteOffset: offset, as: UInt32.self)
                    let other = buffer.loadUnaligned(fromByteOffset: offset + 4, as: UInt32.self)
                    first &+= (swaps ? one.byteSwapped : one) &+ second
                    second &+= (swaps ? other.byteSwapped : other) &+ first
                    offset += 8
                }
                return (first, second)
            }
        }

        func isStored(in bytes: Bytes, at offset: Int) -> Bool {
            sums == (SQLiteLogCheck.word(bytes, offset), SQLiteLogCheck.word(bytes, offset + 4))
        }
    }

    /// Throws if the header is damaged, or if a commit follows a damaged frame. Returns false if the file ends within a
    /// transaction, as after a crash or an incomplete copy.
    static func run(_ file: any File, progress: (_ doneBytes: Int) -> Void) throws -> Bool {
        let header = try file.read(count: headerBytes, at: 0)
        guard header.count == headerBytes else { return header.isEmpty }

        var checksum = Checksum(isBigEndian: word(header, 0) & 1 == 1)
        checksum.add(header, 0..<24)
        let pageBytes = Int(word(header, 8))
        let isPageSizeValid = (512...65536).contains(pageBytes) && pageBytes.nonzeroBitCount == 1
        guard word(header, 0) & ~1 == magic, checksum.isStored(in: header, at: 24), isPageSizeValid else {
            throw damage(file, at: 0)
        }

        let frameBytes = frameHeaderBytes + pageBytes
        var end: Int?
        var endsWithCommit = true
        for offset in stride(from: headerBytes, through: try file.size() - frameBytes, by: frameBytes) {
            progress(offset)
            let frame = try file.read(count: frameBytes, at: offset)
            guard frame.count == frameBytes else { throw damage(file, at: offset) }

            // Frames with another salt remain from an earlier use of the file.
            let isCurrent = word(frame, 8) == word(header, 16) && word(frame, 12) == word(header, 20)
            let isCommit = word(frame, 4) != 0
            if let end {
                if isCurrent, isCommit { throw damage(file, at: end) }
                continue
            }

            checksum.add(frame, 0..<8)
            checksum.add(frame, frameHeaderBytes..<frameBytes)
            let hasRightChecksum = checksum.isStored(in: frame, at: 16)
            if !isCurrent || !hasRightChecksum { end = offset }

            // The checksum does not cover a frame's salt, so it also identifies a current frame whose salt is damaged.
            if isCurrent || hasRightChecksum { endsWithCommit = end == nil && isCommit }
        }

        let hasWholeFrames = try (file.size() - headerBytes) % frameBytes == 0
        return endsWithCommit && (end != nil || hasWholeFrames)
    }

    /// The size that the write-ahead file must have by its index, the file with the ending `-shm`. It is 0 if the
    /// database has all writes and `isEmpty` is true, and nil if the index cannot be read. Source: "The WAL-Index File
    /// Format".
    static func expectedBytes(by index: any File, isEmpty: Bool) throws -> Int? {
        let header = try index.read(count: 100, at: 0)
        guard header.count == 100 else { return nil }

        return header.withUnsafeBytes { bytes in
            // Unlike the log, the index has the byte order of its machine.
            func number(at offset: Int) -> Int { Int(bytes.loadUnaligned(fromByteOffset: offset, as: UInt32.self)) }
            guard number(at: 0) == indexVersion else { return nil }

            let frameCount = number(at: 16)
            let checkpointedCount = number(at: 96)
            let isFullyCheckpointed = checkpointedCount == frameCount
            if frameCount == 0 || (isEmpty && isFullyCheckpointed) { return 0 }

            let pageBytes = Int(bytes.loadUnaligned(fromByteOffset: 14, as: UInt16.self))
            return headerBytes + frameCount * (frameHeaderBytes + (pageBytes == 1 ? 65536 : pageBytes))
        }
    }

    private static func word(_ bytes: Bytes, _ offset: Int) -> UInt32 {
        bytes.withUnsafeBytes { UInt32(bigEndian: $0.loadUnaligned(fromByteOffset: offset, as: UInt32.self)) }
    }

    private static func damage(_ file: any File, at offset: Int) -> TransferError {
        TransferError(
            "\(file.path) is damaged at offset \(offset), and the writes after it are lost. To continue without them, "
                + "start and stop kine once")
    }
}
