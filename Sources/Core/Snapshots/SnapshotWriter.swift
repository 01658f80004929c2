package import MartletMVCC
package import MartletPrimitives

/// Writes the stream of one image, chunk by chunk.
///
/// The image stays open until the end of the stream, or until the writer is released. It keeps pages of the backend's
/// file from being reused, so do not keep an unfinished writer. Used by one thread at a time.
package final class SnapshotWriter {
    private enum Stage {
        case header, items, done
    }

    package let header: SnapshotHeader
    /// The totals of the frames written so far.
    package private(set) var totals = SnapshotTotals()
    /// The size of the chunks returned so far.
    package private(set) var streamBytes: UInt64 = 0

    private let reader: any BackendReader
    private let options: SnapshotOptions
    private let compressor: Compressor?
    private var stage = Stage.header
    /// The next record, borrowed from the image.
    private var pending: StoredRecord?
    /// The meta table; nil before all records have been written.
    private var meta: [(key: Bytes, value: Bytes)]?
    private var metaIndex = 0
    /// The checksum of the last header. The checksum of the next frame's header continues it.
    private var chain: UInt32
    /// The current frame: space for its header, and the content.
    private var frame: [UInt8] = []

    /// Opens an image with `reader`, which must have no image open. Only the writer may use the reader from then on.
    ///
    /// - Throws: `.store` if the backend cannot be read.
    package init(
        reader: any BackendReader, clusterID: UInt64, memberID: MemberID, options: SnapshotOptions = SnapshotOptions()
    ) throws(SnapshotError) {
        invariant(
            options.frameBytes > 0 && options.frameBytes <= SnapshotFormat.contentBytesMax,
            "the frame size is out of range")

        self.reader = reader
        self.options = options
        compressor = options.compressionLevel > 0 ? Compressor(level: options.compressionLevel) : nil

        do throws(StoreError) {
            try reader.begin()
            let summary = try reader.summary()
            header = SnapshotHeader(
                clusterID: clusterID, memberID: memberID, appliedIndex: summary.appliedIndex,
                appliedTerm: summary.appliedTerm, currentRevision: summary.currentRevision,
                compactRevision: summary.compactRevision, recordCount: UInt64(summary.recordCount))
            chain = SnapshotFormat.encode(header).checksum
            pending = try reader.seek(Revision(main: 0, sub: 0))
        } catch {
            reader.end()
            throw .store(error)
        }
    }

    deinit { reader.end() }

    /// The fraction of the image's records that have been written, 0 to 1.
    package var progress: Double {
        header.recordCount == 0 ? 1 : Double(totals.recordCount) / Double(header.recordCount)
    }

    /// Returns the next chunk of the stream: the header, or one frame. Returns nil after the last one. The image is
    /// closed then.
    ///
    /// Reading `SnapshotOptions.frameBytes` takes a quarter of a millisecond, compressing them takes some milliseconds.
    ///
    /// - Parameter compressing: Whether the frame may be compressed. An uncompressed frame is larger, but takes less
    ///   time. A stream may contain both kinds.
    /// - Throws: `.store`; `.itemTooLarge` for an item above `SnapshotFormat.contentBytesMax`. The writer cannot
    ///   continue after an error.
    package func nextChunk(compressing: Bool = true) throws(SnapshotError) -> Bytes? {
        let chunk: [UInt8]
        switch stage {
        case .header:
            chunk = SnapshotFormat.encode(header).bytes
            stage = .items
        case .items:
            beginFrame()
            let records = try fillRecords()
            let entries = records == 0 ? try fillMeta() : 0

            if records > 0 {
                totals.recordCount += UInt64(records)
                chunk = try endFrame(SnapshotFormat.kindRecords, itemCount: records, compressing)
            } else if entries > 0 {
                totals.metaCount += UInt64(entries)
                chunk = try endFrame(SnapshotFormat.kindMeta, itemCount: entries, compressing)
            } else {
                chunk = lastFrame()
                reader.end()
                stage = .done
            }
        case .done: return nil
        }

        streamBytes += UInt64(chunk.count)
        return Bytes(chunk)
    }

    // MARK: Contents

    /// Adds records to the frame until it is full, and returns their number. The first one is added whatever its size.
    private func fillRecords() throws(SnapshotError) -> Int {
        var count = 0
        do throws(StoreError) {
            while let record = pending {
                let size = SnapshotFormat.recordHeadBytes + record.bytes.count
                if count > 0, frame.count + size > frameBytesMax { break }
                SnapshotFormat.appendRecord(record, to: &frame)
                count += 1
                pending = try reader.next()
            }
        } catch {
            throw .store(error)
        }
        return count
    }

    /// Like `fillRecords`, for the meta entries.
    private func fillMeta() throws(SnapshotError) -> Int {
        if meta == nil {
            do throws(StoreError) {
                meta = try reader.allMeta()
            } catch {
                throw .store(error)
            }
        }
        guard let entries = meta else { return 0 }

        var count = 0
        while metaIndex < entries.count {
            let (key, value) = entries[metaIndex]
            let size = SnapshotFormat.metaHeadBytes + key.count + value.count
            if count > 0, frame.count + size > frameBytesMax { break }
            SnapshotFormat.appendMeta(key: key, value: value, to: &frame)
            count += 1
            metaIndex += 1
        }
        return count
    }

    // MARK: Frames

    private var frameBytesMax: Int { SnapshotFormat.frameHeaderBytes + options.frameBytes }

    private func beginFrame() {
        frame.removeAll(keepingCapacity: true)
        frame.reserveCapacity(frameBytesMax)
        frame.append(contentsOf: repeatElement(0, count: SnapshotFormat.frameHeaderBytes))
    }

    /// Finishes the current frame. Compresses it if `compressing` is set and that makes it smaller. Otherwise returns
    /// it without another copy.
    private func endFrame(_ kind: UInt8, itemCount: Int, _ compressing: Bool) throws(SnapshotError) -> [UInt8] {
        let head = SnapshotFormat.frameHeaderBytes
        let contentBytes = frame.count - head
        guard contentBytes <= SnapshotFormat.contentBytesMax else { throw .itemTooLarge(bytes: contentBytes) }

        totals.contentBytes += UInt64(contentBytes)
        let compressed: [UInt8]? = frame.withUnsafeBytes { frame in
            let content = UnsafeRawBufferPointer(rebasing: frame[head...])
            totals.contentChecksum = CRC32C.checksum(content, continuing: totals.contentChecksum)
            return compressing ? compress(content, kind, itemCount: itemCount) : nil
        }
        if let compressed { return compressed }

        var stored: [UInt8] = []
        swap(&stored, &frame)
        stored.withUnsafeMutableBytes { target in
            writeHeader(
                to: target, kind: kind, encoding: SnapshotFormat.encodingPlain, contentBytes: contentBytes,
                bodyBytes: contentBytes, itemCount: itemCount)
        }
        return stored
    }

    /// Returns the compressed frame, or nil if compression does not make it smaller.
    private func compress(_ content: UnsafeRawBufferPointer, _ kind: UInt8, itemCount: Int) -> [UInt8]? {
        guard let compressor else { return nil }

        let head = SnapshotFormat.frameHeaderBytes
        // The buffer is one byte shorter than the content, so compression fails unless the result is smaller.
        let bytes = [UInt8](unsafeUninitializedCapacity: head + content.count - 1) { buffer, initialized in
            let target = UnsafeMutableRawBufferPointer(buffer)
            guard let count = compressor.compress(content, into: .init(rebasing: target[head...])) else { return }
            writeHeader(
                to: target, kind: kind, encoding: SnapshotFormat.encodingZlib, contentBytes: content.count,
                bodyBytes: count, itemCount: itemCount)
            initialized = head + count
        }
        return bytes.isEmpty ? nil : bytes
    }

    /// The last frame and the padding after it.
    private func lastFrame() -> [UInt8] {
        let body = SnapshotFormat.encode(totals)
        let head = SnapshotFormat.frameHeaderBytes
        var bytes = [UInt8](repeating: 0, count: head) + body
        bytes.withUnsafeMutableBytes { target in
            writeHeader(
                to: target, kind: SnapshotFormat.kindEnd, encoding: SnapshotFormat.encodingPlain,
                contentBytes: body.count, bodyBytes: body.count, itemCount: 1)
        }

        let padding = SnapshotFormat.padding(after: streamBytes + UInt64(bytes.count))
        return bytes + [UInt8](repeating: 0, count: padding)
    }

    /// Writes the header of the frame at `target`, whose body is already in place.
    private func writeHeader(
        to target: UnsafeMutableRawBufferPointer, kind: UInt8, encoding: UInt8, contentBytes: Int, bodyBytes: Int,
        itemCount: Int
    ) {
        let head = SnapshotFormat.frameHeaderBytes
        let body = UnsafeRawBufferPointer(rebasing: target[head..<(head + bodyBytes)])
        var header = SnapshotFormat.FrameHeader(
            kind: kind, encoding: encoding, contentBytes: contentBytes, bodyBytes: bodyBytes, itemCount: itemCount,
            bodyChecksum: CRC32C.checksum(body))
        header.write(to: UnsafeMutableRawBufferPointer(rebasing: target[..<head]), chain: chain)
        chain = header.chainChecksum
    }
}
