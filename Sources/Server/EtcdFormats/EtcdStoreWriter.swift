package import MartletMVCC
package import MartletPrimitives
package import MartletSnapshots

/// Writes one image of the store as etcd's bbolt file, chunk by chunk.
///
/// The file's header names the page of the root, but the root is written last. So a first pass over the records
/// computes the layout from their sizes, and a second pass writes the pages. The image stays open until the writer is
/// released.
package final class EtcdStoreWriter: ImageEncoder {
    /// The size of the records that one call reads in the first and in the second pass.
    private static let measuredBytesMax = 4 << 20
    private static let writtenBytesMax = 192 << 10

    private let reader: any BackendReader
    private let schema: EtcdSchema
    private var builder = BoltBuilder(writesPages: false)
    /// The next record, borrowed from the image.
    private var pending: StoredRecord?
    /// Nil during the first pass.
    package private(set) var remainingBytes: UInt64?

    /// Opens an image with `reader`, which must have no image open.
    ///
    /// - Parameter storageVersion: The version of etcd that the file names. Every version opens a file without one.
    package init(reader: any BackendReader, storageVersion: String?) throws(SnapshotError) {
        self.reader = reader
        do {
            try reader.begin()
            pending = try reader.seek(Revision(main: 0))
            schema = try EtcdSchema(try reader.summary(), meta: try reader.allMeta(), storageVersion: storageVersion)
        } catch {
            reader.end()
            throw .store(error as? StoreError ?? .corrupted(revision: nil, detail: "a meta entry: \(error)"))
        }
    }

    deinit { reader.end() }

    package func nextChunk() throws(SnapshotError) -> Bytes? {
        do throws(StoreError) {
            guard let remainingBytes else { return try measure() }
            if remainingBytes == 0 { return nil }

            builder.output.reserveCapacity(2 * Self.writtenBytesMax)
            let isComplete = try advance(bytesMax: Self.writtenBytesMax) != nil
            defer { builder.output = [] }

            self.remainingBytes = remainingBytes - UInt64(builder.output.count)
            invariant(isComplete == (self.remainingBytes == 0), "the passes over one image differ")
            return Bytes(builder.output)
        } catch { throw .store(error) }
    }

    /// Continues the first pass. Returns the first pages at its end, and no bytes before.
    private func measure() throws(StoreError) -> Bytes {
        guard let header = try advance(bytesMax: Self.measuredBytesMax) else { return Bytes() }

        builder = BoltBuilder(writesPages: true)
        pending = try reader.seek(Revision(main: 0))
        let pages = header.firstPages
        remainingBytes = header.pageCount * UInt64(header.pageBytes) - UInt64(pages.count)
        return Bytes(pages)
    }

    /// Adds the next records to the builder. After the last one, adds the other buckets and returns the header.
    private func advance(bytesMax: Int) throws(StoreError) -> BoltFormat.Header? {
        var bytes = 0
        while let record = pending {
            if bytes >= bytesMax { return nil }
            EtcdRevisionKey.with(record.revision, isTombstone: record.isTombstone) { key in
                builder.add(key: key, value: record.bytes)
                bytes += BoltFormat.elementBytes + key.count + record.bytes.count
            }
            pending = try reader.next()
        }

        builder.endBucket(named: EtcdSchema.revisions)
        for bucket in EtcdSchema.Bucket.allCases {
            for (key, value) in schema.rows(bucket) { builder.add(key: key, value: value) }
            builder.endBucket(named: bucket.name)
        }
        return builder.finish()
    }
}
