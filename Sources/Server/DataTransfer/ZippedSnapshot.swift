import CMartletZlib
import MartletIOInterfaces
import MartletPrimitives
import MartletSystemIO

/// A ZIP archive with one snapshot, as `k3s etcd-snapshot save --compress` writes it. The format is that of PKWARE's
/// APPNOTE, section 4, with ZIP64 for files beyond 4 GiB.
///
/// Memory use does not depend on the archive. Unpacking writes no more than the archive declares, and starts only if
/// the disk has room for that much.
struct ZippedSnapshot {
    private static let chunkBytes = 1 << 20
    /// The end record, the longest comment, and the ZIP64 locator before them.
    private static let tailBytesMax = 22 + 65535 + 20
    private static let entriesMax = 16
    /// Deflate cannot expand its input by more than this.
    private static let ratioMax = 1032

    private let archive: any File
    private var isDeflated = false
    private var checksum = 0
    private var packedBytes = 0
    private var sizeBytes = 0
    private var dataOffset = 0

    static func isArchive(_ file: any File) throws -> Bool {
        try file.read(count: 4, at: 0).array == [0x50, 0x4b, 3, 4]
    }

    /// Finds the archive's file. Directories do not count.
    init(_ archive: any File) throws {
        self.archive = archive
        let archiveBytes = try archive.size()
        let (entryCount, start) = try directory(archiveBytes: archiveBytes)
        var offset = start
        let notOne = problem("holds several files; unpack the snapshot with unzip")
        guard entryCount <= Self.entriesMax else { throw notOne }

        var headerOffset: Int?
        for _ in 0..<entryCount {
            let entry = try record(at: offset, count: 46, signature: 0x0201_4b50)
            let nameBytes = Self.number(entry, 28, 2)
            let extraBytes = Self.number(entry, 30, 2)
            let rest = try archive.read(count: nameBytes + extraBytes, at: offset + 46).array
            offset += 46 + nameBytes + extraBytes + Self.number(entry, 32, 2)
            if rest.prefix(nameBytes).last == UInt8(ascii: "/") { continue }

            guard headerOffset == nil else { throw notOne }
            let isEncrypted = Self.number(entry, 8, 2) & 1 != 0
            // Method 0 stores the file as it is, and method 8 is deflate.
            let method = Self.number(entry, 10, 2)
            guard !isEncrypted, [0, 8].contains(method) else {
                throw problem("is encrypted, or compressed with another method than deflate; unpack it with unzip")
            }

            isDeflated = method == 8
            checksum = Self.number(entry, 16, 4)
            let values = Self.widened([24, 20, 42].map { Self.number(entry, $0, 4) }, Array(rest.dropFirst(nameBytes)))
            sizeBytes = values[0]
            packedBytes = values[1]
            headerOffset = values[2]
        }

        guard let headerOffset else { throw problem("holds no file") }
        let header = try record(at: headerOffset, count: 30, signature: 0x0403_4b50)
        dataOffset = headerOffset + 30 + Self.number(header, 26, 2) + Self.number(header, 28, 2)
        guard packedBytes <= archiveBytes - dataOffset, sizeBytes / Self.ratioMax <= packedBytes else { throw damaged }
    }

    /// Unpacks the snapshot into the directory for temporary files. The result has the archive's path for messages, and
    /// no name, so that nothing stays behind even if the process is killed.
    ///
    /// - Parameter isSnapshot: judges the first part of the file, so that another file is refused at once.
    func unpack(isSnapshot: (any File) throws -> Bool) throws -> any File {
        let files = SystemFileSystem()
        let directory = try TemporaryDirectory("unzip")
        let parent = parentDirectory(of: directory.path)
        guard try files.freeBytes(directory.path) > UInt64(sizeBytes) else {
            throw problem("needs \(sizeBytes) free bytes in \(parent); set TMPDIR to a directory with more space")
        }

        let file = try files.open(directory.path("snapshot"), .createExclusive)
        directory.remove()

        var writtenBytes = 0
        var sum = crc32(0, nil, 0)
        let noSnapshot = problem("holds a file that is not a snapshot")
        try forEachChunk { chunk in
            guard chunk.count <= sizeBytes - writtenBytes else { throw damaged }
            try file.write(chunk, at: writtenBytes)
            sum = crc32(sum, chunk.bindMemory(to: UInt8.self).baseAddress, UInt32(chunk.count))

            let wasJudged = writtenBytes >= min(sizeBytes, Self.chunkBytes)
            writtenBytes += chunk.count
            if !wasJudged, writtenBytes >= min(sizeBytes, Self.chunkBytes), try !isSnapshot(file) { throw noSnapshot }
        }

        guard writtenBytes == sizeBytes, Int(sum) == checksum else { throw damaged }
        file.path = archive.path
        return file
    }

    private func forEachChunk(_ body: (UnsafeRawBufferPointer) throws -> Void) throws {
        // zlib's state must not move in memory.
        let stream = UnsafeMutablePointer<z_stream>.allocate(capacity: 1)
        stream.initialize(to: z_stream())
        let output = UnsafeMutablePointer<UInt8>.allocate(capacity: Self.chunkBytes)
        defer {
            inflateEnd(stream)
            stream.deallocate()
            output.deallocate()
        }

        // Negative window bits select raw deflate, without zlib's header.
        let status = inflateInit2_(stream, -15, ZLIB_VERSION, Int32(MemoryLayout<z_stream>.size))
        invariant(status == Z_OK, "zlib: cannot start")

        for offset in stride(from: 0, to: packedBytes, by: Self.chunkBytes) {
            let chunk = try archive.read(count: min(Self.chunkBytes, packedBytes - offset), at: dataOffset + offset)
            try chunk.withUnsafeBytes { input in
                guard isDeflated else { return try body(input) }

                stream.pointee.next_in = UnsafeMutablePointer(mutating: input.bindMemory(to: UInt8.self).baseAddress)
                stream.pointee.avail_in = UInt32(input.count)
                repeat {
                    stream.pointee.next_out = output
                    stream.pointee.avail_out = UInt32(Self.chunkBytes)
                    guard [Z_OK, Z_STREAM_END, Z_BUF_ERROR].contains(inflate(stream, Z_NO_FLUSH)) else { throw damaged }
                    try body(
                        UnsafeRawBufferPointer(start: output, count: Self.chunkBytes - Int(stream.pointee.avail_out)))
                } while stream.pointee.avail_out == 0
            }
        }
    }

    // MARK: Records

    /// The number of entries in the central directory, and its offset.
    private func directory(archiveBytes: Int) throws -> (entryCount: Int, offset: Int) {
        let tail = try archive.read(count: Self.tailBytesMax, at: max(0, archiveBytes - Self.tailBytesMax)).array
        let end = stride(from: tail.count - 22, through: 0, by: -1).first { Self.number(tail, $0, 4) == 0x0605_4b50 }
        guard let end else { throw damaged }

        guard end >= 20, Self.number(tail, end - 20, 4) == 0x0706_4b50 else {
            return (Self.number(tail, end + 10, 2), Self.number(tail, end + 16, 4))
        }
        let wide = try record(at: Self.number(tail, end - 12, 8), count: 56, signature: 0x0606_4b50)
        return (Self.number(wide, 32, 8), Self.number(wide, 48, 8))
    }

    private func record(at offset: Int, count: Int, signature: Int) throws -> [UInt8] {
        guard offset <= (try archive.size()) - count else { throw damaged }
        let bytes = try archive.read(count: count, at: offset).array
        guard bytes.count == count, Self.number(bytes, 0, 4) == signature else { throw damaged }
        return bytes
    }

    /// Replaces each value of 32 set bits by the next value in the ZIP64 field of an entry's extra data.
    private static func widened(_ values: [Int], _ extra: [UInt8]) -> [Int] {
        var offset = 0
        while offset + 4 <= extra.count, number(extra, offset, 2) != 1 { offset += 4 + number(extra, offset + 2, 2) }
        offset += 4

        return values.map { value in
            guard value == 0xffff_ffff, offset + 8 <= extra.count else { return value }
            defer { offset += 8 }
            return number(extra, offset, 8)
        }
    }

    /// An unsigned little-endian number.
    private static func number(_ bytes: [UInt8], _ offset: Int, _ count: Int) -> Int {
        Int(clamping: bytes[offset..<offset + count].reversed().reduce(UInt64(0)) { $0 << 8 | UInt64($1) })
    }

    private var damaged: TransferError { problem("is damaged or truncated") }

    private func problem(_ text: String) -> TransferError { TransferError("the ZIP archive \(archive.path) \(text)") }
}
