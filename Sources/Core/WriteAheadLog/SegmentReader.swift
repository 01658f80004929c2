import MartletIOInterfaces
import MartletPrimitives

/// Reads the records of a segment through a window of the file. Memory use: the window, or the largest record.
final class SegmentReader {
    /// The result of reading at one offset of the file.
    enum Record {
        /// A record with correct checksums. The body is valid until the reader's next call.
        case valid(RecordHeader, UnsafeRawBufferPointer)
        /// The header is correct, the body is damaged or incomplete.
        case brokenBody(RecordHeader)
        /// There is no header of this segment at the offset.
        case none
    }

    let file: any File
    /// The offset at which reading stops: the file's length, or the end of the records in a segment that is still being
    /// appended to.
    let size: Int
    private let salt: UInt32
    private let windowBytes: Int
    private let lastBytes: Bytes
    private var buffer = UnsafeMutableRawBufferPointer(start: nil, count: 0)
    private var windowStart = 0
    private var windowCount = 0

    /// - Parameter lastBytes: A copy of the last bytes before `size`. The file contains them too, but reading their
    ///   page from the file would make the next append wait.
    init(_ file: any File, size: Int, salt: UInt32, windowBytes: Int = 256 << 10, lastBytes: Bytes = Bytes()) {
        self.file = file
        self.size = size
        self.salt = salt
        self.windowBytes = windowBytes
        self.lastBytes = lastBytes
    }

    deinit { buffer.deallocate() }

    /// Reads the record at `offset`.
    func record(at offset: Int) throws(IOError) -> Record {
        guard let head = try bytes(at: offset, count: RecordHeader.bytes),
            let header = RecordHeader(head, salt: salt)
        else { return .none }

        guard let record = try bytes(at: offset, count: header.extent) else { return .brokenBody(header) }
        guard RecordHeader.checksum(record: record, salt: salt) == header.checksum else { return .brokenBody(header) }

        let body = record[RecordHeader.bytes..<RecordHeader.bytes + Int(header.length)]
        return .valid(header, UnsafeRawBufferPointer(rebasing: body))
    }

    /// Decodes the header at the start of `bytes`. Returns nil if it is not a header of this segment.
    func header(_ bytes: UnsafeRawBufferPointer) -> RecordHeader? { RecordHeader(bytes, salt: salt) }

    /// Returns `count` bytes of the file, valid until the next call, or nil if the file ends before.
    func bytes(at offset: Int, count: Int) throws(IOError) -> UnsafeRawBufferPointer? {
        guard count <= size - offset else { return nil }
        let isInWindow = offset >= windowStart && offset + count <= windowStart + windowCount
        if !isInWindow {
            try fill(at: offset, count: count)
            if windowCount < count { return nil }
        }

        let start = offset - windowStart
        return UnsafeRawBufferPointer(rebasing: buffer[start..<start + count])
    }

    private func fill(at offset: Int, count: Int) throws(IOError) {
        let wanted = min(max(count, windowBytes), size - offset)
        if buffer.count < wanted {
            buffer.deallocate()
            buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: wanted, alignment: 16)
        }

        // The window stays empty if the read throws.
        windowCount = 0
        windowStart = offset

        let lastBytesStart = size - lastBytes.count
        let fileCount = min(wanted, max(0, lastBytesStart - offset))
        if fileCount > 0 {
            windowCount = try file.read(into: UnsafeMutableRawBufferPointer(rebasing: buffer[..<fileCount]), at: offset)
        }
        guard windowCount == fileCount, fileCount < wanted else { return }

        let rest = UnsafeMutableRawBufferPointer(rebasing: buffer[fileCount..<wanted])
        let first = offset + fileCount - lastBytesStart
        lastBytes.withUnsafeBytes {
            rest.copyMemory(from: UnsafeRawBufferPointer(rebasing: $0[first..<first + rest.count]))
        }
        windowCount = wanted
    }
}
