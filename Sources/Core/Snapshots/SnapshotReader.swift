package import MartletMVCC
package import MartletPrimitives

/// A record of a snapshot. Its bytes are borrowed from a frame.
package struct SnapshotRecord {
    package var revision: Revision
    package var isTombstone: Bool
    /// The stored record, an `mvccpb.KeyValue`.
    package var bytes: UnsafeRawBufferPointer
}

/// A part of a snapshot's stream.
package enum SnapshotPart: Sendable {
    /// The first part.
    case header(SnapshotHeader)
    case records(SnapshotRecords)
    /// Entries of the meta table, in key order, after all records.
    case meta([MetaChange])
    /// The last part. Everything before it is complete and correct.
    case end(SnapshotTotals)
}

/// The content of a frame: a part of the received bytes, which is not copied, or decompressed bytes.
struct FrameContent: Sendable {
    var bytes: Bytes
    var range: Range<Int>

    @inline(__always)
    func withUnsafeBytes<R, E: Error>(_ body: (UnsafeRawBufferPointer) throws(E) -> R) throws(E) -> R {
        try bytes.withUnsafeBytes { (bytes) throws(E) in try body(UnsafeRawBufferPointer(rebasing: bytes[range])) }
    }
}

/// The verified records of one frame, in revision order.
package struct SnapshotRecords: Sendable {
    let content: FrameContent
    package let count: Int

    /// Calls `body` with each record.
    package func forEach<E: Error>(_ body: (SnapshotRecord) throws(E) -> Void) throws(E) {
        try content.withUnsafeBytes { (bytes) throws(E) in
            var position = 0
            while position < bytes.count {
                let record = Self.record(in: bytes, at: position)
                position += SnapshotFormat.recordHeadBytes + record.bytes.count
                try body(record)
            }
        }
    }

    /// Appends the records to `image`, without copying them. Returns their total size in bytes.
    func append(to image: inout [ImageRecord]) -> Int {
        content.withUnsafeBytes { bytes in
            var position = 0
            var recordBytes = 0
            while position < bytes.count {
                let record = Self.record(in: bytes, at: position)
                let start = position + SnapshotFormat.recordHeadBytes
                image.append(
                    ImageRecord(
                        revision: record.revision, isTombstone: record.isTombstone, frame: content.bytes,
                        start: content.range.lowerBound + start, count: record.bytes.count))
                recordBytes += record.bytes.count
                position = start + record.bytes.count
            }
            return recordBytes
        }
    }

    /// The record at `position`, whose length has been checked.
    private static func record(in bytes: UnsafeRawBufferPointer, at position: Int) -> SnapshotRecord {
        let start = position + SnapshotFormat.recordHeadBytes
        let count = Int(SnapshotFormat.load(bytes, start - 4) as UInt32)
        return SnapshotRecord(
            revision: revision(in: bytes, at: position),
            isTombstone: bytes[position + RevisionKey.byteCount] == SnapshotFormat.tombstoneFlag,
            bytes: UnsafeRawBufferPointer(rebasing: bytes[start..<(start + count)]))
    }

    fileprivate static func revision(in bytes: UnsafeRawBufferPointer, at position: Int) -> Revision {
        let key = UnsafeRawBufferPointer(rebasing: bytes[position..<(position + RevisionKey.byteCount)])
        return RevisionKey.read(key).unsafelyUnwrapped
    }

    /// Checks the structure of all records. Returns the revision of the last one, or the fault.
    fileprivate static func check(
        _ bytes: UnsafeRawBufferPointer, count: Int, after last: Revision, through newest: Int64
    ) -> Result<Revision, ContentFault> {
        var last = last
        var position = 0
        var left = count
        while left > 0 {
            let start = position + SnapshotFormat.recordHeadBytes
            guard start <= bytes.count else { return .failure("a frame ends within a record") }

            let flags = bytes[position + RevisionKey.byteCount]
            guard flags & ~SnapshotFormat.tombstoneFlag == 0 else { return .failure("a record has unknown flags") }

            let length = Int(SnapshotFormat.load(bytes, start - 4) as UInt32)
            guard length <= bytes.count - start else { return .failure("a record ends outside of its frame") }

            let revision = revision(in: bytes, at: position)
            guard revision > last, revision.main <= newest else { return .failure("revisions are out of order") }

            last = revision
            position = start + length
            left -= 1
        }

        return position == bytes.count ? .success(last) : .failure("a frame has data after its records")
    }
}

/// A fault in a frame whose checksum is correct.
struct ContentFault: Error, ExpressibleByStringLiteral {
    var detail: String
    init(stringLiteral value: String) { detail = value }
}

/// Reads the stream of a snapshot from chunks of any size, and returns its verified parts.
///
/// Memory: the body and the content of one frame, and one chunk. Used by one thread at a time.
package final class SnapshotReader {
    private enum Stage {
        case header, frames, padding, digest
    }

    /// The header; nil before the first part has been read.
    package private(set) var header: SnapshotHeader?
    /// The totals of the parts that were returned so far.
    package private(set) var totals = SnapshotTotals()

    private let decompressor = Decompressor()
    private var stage = Stage.header
    private var failure: SnapshotError?
    /// The received bytes. Those before `used` have been read.
    private var buffer: [UInt8] = []
    private var used = 0
    /// The offset in the stream of the first unread byte.
    private var offset: UInt64 = 0
    /// The checksum of the last header. The checksum of the next frame's header continues it.
    private var chain: UInt32 = 0
    /// The header of the frame whose body has not been read yet.
    private var frame: SnapshotFormat.FrameHeader?
    private var lastRevision = Revision(main: 0, sub: .max)
    private var lastMetaKey: Bytes?
    private var paddingLeft = 0
    private var digest: [UInt8] = []

    package init() {}

    /// Adds the next bytes of the stream. They are not copied if everything before them has been read. Read all parts
    /// with `next` before each call, because unread bytes stay in memory.
    package func append(_ bytes: Bytes) {
        guard used == buffer.count else { return bytes.withUnsafeBytes { append($0) } }
        buffer = bytes.array
        used = 0
    }

    /// Adds a copy of the next bytes of the stream. Read all parts with `next` before each call, because unread bytes
    /// stay in memory.
    package func append(_ bytes: UnsafeRawBufferPointer) {
        if used > 0 {
            buffer.removeFirst(used)
            used = 0
        }
        buffer.append(contentsOf: bytes)
    }

    /// Reads the next part. Returns nil if more of the stream is needed, and after the last part.
    ///
    /// - Throws: `.notSnapshot`, `.unsupportedVersion` or `.damaged`. Every later call throws the same error.
    package func next() throws(SnapshotError) -> SnapshotPart? {
        if let failure { throw failure }

        do throws(SnapshotError) {
            switch stage {
            case .header: return try readHeader()
            case .frames: return try readFrame()
            case .padding, .digest:
                try readTrailer()
                return nil
            }
        } catch {
            failure = error
            throw error
        }
    }

    /// Reads what remains after the last chunk, and checks that the stream is complete.
    ///
    /// - Throws: `.truncated` if the stream is incomplete, and the errors of `next`.
    package func finish() throws(SnapshotError) -> SnapshotStatus {
        while try next() != nil {}

        let isWhole = stage == .digest && (digest.isEmpty || digest.count == SnapshotFormat.digestBytes)
        guard isWhole, let header else { throw .truncated(offset: offset + UInt64(buffer.count - used)) }

        return SnapshotStatus(
            header: header, totals: totals, streamBytes: offset - UInt64(digest.count),
            digest: digest.isEmpty ? nil : Bytes(digest))
    }

    // MARK: Stages

    /// Passes the next `count` bytes to `body`, and marks them as read. Returns nil if there are not enough bytes yet.
    private func take<R>(
        _ count: Int, _ body: (UnsafeRawBufferPointer) throws(SnapshotError) -> R
    ) throws(SnapshotError) -> R? {
        guard buffer.count - used >= count else { return nil }

        let range = used..<(used + count)
        let result: Result<R, SnapshotError> = buffer.withUnsafeBytes { bytes in
            do throws(SnapshotError) {
                return .success(try body(UnsafeRawBufferPointer(rebasing: bytes[range])))
            } catch {
                return .failure(error)
            }
        }

        used += count
        offset += UInt64(count)
        return try result.get()
    }

    private func readHeader() throws(SnapshotError) -> SnapshotPart? {
        // Refuse a stream that is not a snapshot as soon as possible, even if it is shorter than the magic number.
        let begin = min(SnapshotFormat.magic.count, buffer.count)
        guard buffer[..<begin].elementsEqual(SnapshotFormat.magic[..<begin]) else { throw .notSnapshot }

        let read = try take(SnapshotFormat.headerBytes) { (bytes) throws(SnapshotError) in
            try SnapshotFormat.decodeHeader(bytes)
        }
        guard let (header, checksum) = read else { return nil }

        self.header = header
        chain = checksum
        stage = .frames
        return .header(header)
    }

    private func readFrame() throws(SnapshotError) -> SnapshotPart? {
        if frame == nil {
            let chain = self.chain
            let offset = self.offset
            frame = try take(SnapshotFormat.frameHeaderBytes) { (bytes) throws(SnapshotError) in
                try SnapshotFormat.FrameHeader(bytes, chain: chain, offset: offset)
            }
            if let frame { self.chain = frame.chainChecksum }
        }
        guard let frame else { return nil }

        let start = offset
        guard let content = try takeContent(frame) else { return nil }
        self.frame = nil

        switch frame.kind {
        case SnapshotFormat.kindRecords: return .records(try records(content, frame, offset: start))
        case SnapshotFormat.kindMeta: return .meta(try meta(content, frame, offset: start))
        default: return .end(try end(content, offset: start))
        }
    }

    private func readTrailer() throws(SnapshotError) {
        if stage == .padding {
            let count = min(paddingLeft, buffer.count - used)
            let start = offset
            _ = try take(count) { (bytes) throws(SnapshotError) in
                if let wrong = bytes.firstIndex(where: { $0 != 0 }) {
                    throw .damaged(offset: start + UInt64(wrong), detail: "the padding is not zero")
                }
            }
            paddingLeft -= count
            if paddingLeft > 0 { return }
            stage = .digest
        }

        let rest = buffer.count - used
        guard digest.count + rest <= SnapshotFormat.digestBytes else {
            let end = offset + UInt64(SnapshotFormat.digestBytes - digest.count)
            throw .damaged(offset: end, detail: "the file has data after the end of the snapshot")
        }
        _ = try take(rest) { (bytes) throws(SnapshotError) in digest.append(contentsOf: bytes) }
    }

    // MARK: Contents

    /// Reads the content of a frame. Returns nil if the body is not complete yet.
    private func takeContent(_ frame: SnapshotFormat.FrameHeader) throws(SnapshotError) -> FrameContent? {
        guard buffer.count - used >= frame.bodyBytes else { return nil }

        let stored = FrameContent(bytes: Bytes(buffer), range: used..<(used + frame.bodyBytes))
        let start = offset
        used += frame.bodyBytes
        offset += UInt64(frame.bodyBytes)

        return try stored.withUnsafeBytes { (body) throws(SnapshotError) in
            guard CRC32C.checksum(body) == frame.bodyChecksum else {
                throw .damaged(offset: start, detail: "a frame's body does not match its checksum")
            }
            guard frame.encoding == SnapshotFormat.encodingZlib else { return stored }
            return try decompress(frame, body, offset: start)
        }
    }

    private func decompress(
        _ frame: SnapshotFormat.FrameHeader, _ body: UnsafeRawBufferPointer, offset: UInt64
    ) throws(SnapshotError) -> FrameContent {
        var isWhole = false
        let content = Bytes(count: frame.contentBytes) { target in
            isWhole = decompressor.decompress(body, into: target)
            // The whole buffer must be initialised, even after an error.
            if !isWhole { target.initializeMemory(as: UInt8.self, repeating: 0) }
        }

        guard isWhole else { throw .damaged(offset: offset, detail: "a frame cannot be decompressed") }
        return FrameContent(bytes: content, range: 0..<frame.contentBytes)
    }

    /// Adds the content of a frame to the totals.
    private func count(_ content: UnsafeRawBufferPointer) {
        totals.contentBytes += UInt64(content.count)
        totals.contentChecksum = CRC32C.checksum(content, continuing: totals.contentChecksum)
    }

    private func records(
        _ content: FrameContent, _ frame: SnapshotFormat.FrameHeader, offset: UInt64
    ) throws(SnapshotError) -> SnapshotRecords {
        guard let header, lastMetaKey == nil else {
            throw .damaged(offset: offset, detail: "records after the meta entries")
        }

        let last = content.withUnsafeBytes { bytes in
            count(bytes)
            return SnapshotRecords.check(
                bytes, count: frame.itemCount, after: lastRevision, through: header.currentRevision)
        }
        switch last {
        case .success(let revision): lastRevision = revision
        case .failure(let fault): throw .damaged(offset: offset, detail: fault.detail)
        }

        totals.recordCount += UInt64(frame.itemCount)
        return SnapshotRecords(content: content, count: frame.itemCount)
    }

    private func meta(
        _ content: FrameContent, _ frame: SnapshotFormat.FrameHeader, offset: UInt64
    ) throws(SnapshotError) -> [MetaChange] {
        var entries: [MetaChange] = []
        try content.withUnsafeBytes { (bytes) throws(SnapshotError) in
            count(bytes)
            var position = 0
            while entries.count < frame.itemCount {
                let start = position + SnapshotFormat.metaHeadBytes
                guard start <= bytes.count else {
                    throw .damaged(offset: offset, detail: "a frame ends within a meta entry")
                }

                let keyCount = Int(SnapshotFormat.load(bytes, position) as UInt32)
                let valueCount = Int(SnapshotFormat.load(bytes, position + 4) as UInt32)
                guard keyCount + valueCount <= bytes.count - start else {
                    throw .damaged(offset: offset, detail: "a meta entry ends outside of its frame")
                }

                let key = Bytes(copying: UnsafeRawBufferPointer(rebasing: bytes[start..<(start + keyCount)]))
                position = start + keyCount + valueCount
                let value = Bytes(copying: UnsafeRawBufferPointer(rebasing: bytes[(start + keyCount)..<position]))

                let isInOrder = lastMetaKey.map { $0 < key } ?? true
                guard isInOrder else {
                    throw .damaged(offset: offset, detail: "meta entries are out of order")
                }

                lastMetaKey = key
                entries.append(MetaChange(key: key, value: value))
            }

            guard position == bytes.count else {
                throw .damaged(offset: offset, detail: "a frame has data after its meta entries")
            }
        }

        totals.metaCount += UInt64(entries.count)
        return entries
    }

    private func end(_ content: FrameContent, offset: UInt64) throws(SnapshotError) -> SnapshotTotals {
        let written = content.withUnsafeBytes { SnapshotFormat.decodeTotals($0) }
        guard let written, written == totals, totals.recordCount == header?.recordCount else {
            throw .damaged(offset: offset, detail: "the totals do not match the contents")
        }

        stage = .padding
        paddingLeft = SnapshotFormat.padding(after: self.offset)
        return totals
    }
}
