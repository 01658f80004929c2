package import MartletPrimitives
import MartletWire

/// A change of one key. It is encoded once, and shared by the store, all watchers and the backend.
@usableFromInline
package struct Event: Sendable {
    /// The memory that contains the record. Keys that are deleted together share one allocation.
    private let storage: Bytes
    /// The record of the key before the change. Nil if there was none, or if the write did not have to keep it.
    package var previous: Bytes?
    /// The checksum of the stored record (see `RecordChecksum`).
    package let checksum: UInt32
    private let start: UInt32
    private let count: UInt32
    private let keyCount: UInt32
    package let isDelete: Bool

    /// Makes an event whose record is part of `storage`, from `start` on.
    private init(
        isDelete: Bool, storage: Bytes, start: Int, count: Int, keyCount: Int, previous: Bytes?, checksum: UInt32
    ) {
        self.isDelete = isDelete
        self.storage = storage
        self.start = UInt32(start)
        self.count = UInt32(count)
        self.keyCount = UInt32(keyCount)
        self.previous = previous
        self.checksum = checksum
    }

    /// Makes an event with a record of its own.
    package init(isDelete: Bool, record: Bytes, previous: Bytes?, keyCount: Int, checksum: UInt32) {
        self.init(
            isDelete: isDelete, storage: record, start: 0, count: record.count, keyCount: keyCount, previous: previous,
            checksum: checksum)
    }

    /// The `mvccpb.KeyValue` for watchers: the whole record of a put; for a delete, the key and the mod revision. This
    /// copies the record of most deletes, so use `withRecord` for many events.
    package var record: Bytes { storage.count == recordCount ? storage : withRecord { Bytes(copying: $0) } }
    package var recordCount: Int { Int(count) }

    /// The position of the key's bytes in the record. The key is the first field.
    private var keyRange: Range<Int> {
        let offset = ProtoSize.bytes(1, count: Int(keyCount)) - Int(keyCount)
        return offset..<offset + Int(keyCount)
    }

    /// The size of the stored bytes. For a put that is the whole record, for a delete only its key field, as in etcd.
    @usableFromInline package var storedCount: Int { isDelete ? keyRange.upperBound : recordCount }

    /// True if the event creates its key. It has no previous record, even if its transaction has deleted the key first.
    package var isCreation: Bool {
        if isDelete { return false }

        return withRecord { record in
            guard let view = try? KeyValueView(decoding: record) else { return true }
            return view.createRevision == view.modRevision
        }
    }

    /// The approximate memory use of the event. A previous record counts in full, although it is often shared.
    package var footprintBytes: Int { recordCount + (previous?.count ?? 0) + 160 }

    /// The bytes of the record and of the key. They are valid as long as the event lives.
    @usableFromInline var recordBytes: UnsafeRawBufferPointer {
        storage.withUnsafeBytes { UnsafeRawBufferPointer(rebasing: $0[Int(start)..<Int(start) + recordCount]) }
    }
    @usableFromInline var keyBytes: UnsafeRawBufferPointer { UnsafeRawBufferPointer(rebasing: recordBytes[keyRange]) }

    /// Passes the borrowed record to `body`.
    @inlinable @inline(__always)
    package func withRecord<R, E: Error>(_ body: (UnsafeRawBufferPointer) throws(E) -> R) throws(E) -> R {
        defer { extendLifetime(self) }
        return try body(recordBytes)
    }

    /// Passes the borrowed key to `body`.
    @inlinable @inline(__always)
    package func withKey<R, E: Error>(_ body: (UnsafeRawBufferPointer) throws(E) -> R) throws(E) -> R {
        defer { extendLifetime(self) }
        return try body(keyBytes)
    }

    /// Passes the borrowed stored bytes to `body`.
    @inlinable @inline(__always)
    package func withStored<R>(_ body: (UnsafeRawBufferPointer) -> R) -> R {
        withRecord { body(UnsafeRawBufferPointer(rebasing: $0[..<storedCount])) }
    }
}

extension Event: Equatable {
    @usableFromInline
    package static func == (a: Event, b: Event) -> Bool {
        a.isDelete == b.isDelete && a.checksum == b.checksum && a.previous == b.previous && a.record == b.record
    }
}

extension Event {
    /// Makes the event of a put.
    @inline(__always)
    static func put(
        key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer, lease: LeaseID, version: Int64,
        createRevision: Int64, at revision: Revision, previous: Bytes?
    ) -> Event {
        let record = KeyValueCodec.encode(
            key: key, createRevision: createRevision, modRevision: revision.main, version: version, value: value,
            lease: lease.rawValue)
        let checksum = record.withUnsafeBytes { RecordChecksum.of(revision, isTombstone: false, $0) }
        return Event(isDelete: false, record: record, previous: previous, keyCount: key.count, checksum: checksum)
    }

    /// The size of the record of a deleted key.
    @inline(__always)
    static func deletedCount(keyCount: Int, main: Int64) -> Int {
        ProtoSize.bytes(1, count: keyCount) + ProtoSize.int64(3, main)
    }

    /// Writes the record of a deleted key: the key and the mod revision.
    @inline(__always)
    static func writeDeleted(_ key: UnsafeRawBufferPointer, main: Int64, to writer: inout ProtoWriter) {
        writer.bytes(1, key)
        writer.int64(3, main)
    }

    /// Makes the event of a delete. Its record begins at `start` of `storage`.
    @inline(__always)
    static func delete(keyCount: Int, at revision: Revision, start: Int, of storage: Bytes) -> Event {
        let end = start + ProtoSize.bytes(1, count: keyCount)
        let checksum = storage.withUnsafeBytes {
            RecordChecksum.of(revision, isTombstone: true, UnsafeRawBufferPointer(rebasing: $0[start..<end]))
        }
        return Event(
            isDelete: true, storage: storage, start: start,
            count: deletedCount(keyCount: keyCount, main: revision.main), keyCount: keyCount, previous: nil,
            checksum: checksum)
    }

    /// The number of deleted keys that are handled together.
    static var groupMax: Int { 512 }

    /// Makes the events of deleted keys, with consecutive revisions. Their records share one allocation.
    static func deletes(_ keys: ArraySlice<KeyReference>, from first: Revision) -> [Event] {
        for key in keys { key.prefetch() }
        let records = Bytes(count: keys.reduce(0) { $0 + deletedCount(keyCount: $1.count, main: first.main) }) {
            var writer = ProtoWriter($0)
            for key in keys { writeDeleted(key.bytes, main: first.main, to: &writer) }
            writer.finish()
        }

        var at = first
        var start = 0
        return keys.map { key in
            let event = delete(keyCount: key.count, at: at, start: start, of: records)
            start += event.recordCount
            at.sub += 1
            return event
        }
    }

    /// Makes the event of a record that was read from a backend. Its previous record is unknown.
    package init(_ stored: StoredRecord) throws(StoreError) {
        let view: KeyValueView
        do {
            view = try KeyValueView(decoding: stored.bytes)
        } catch {
            throw .corrupted(revision: stored.revision, detail: "not a KeyValue: \(error)")
        }

        if stored.isTombstone {
            // A stored tombstone contains only the key, but watchers also get the mod revision.
            let main = stored.revision.main
            let record = Bytes(count: Self.deletedCount(keyCount: view.key.count, main: main)) { buffer in
                var writer = ProtoWriter(buffer)
                Self.writeDeleted(view.key, main: main, to: &writer)
            }
            self = .delete(keyCount: view.key.count, at: stored.revision, start: 0, of: record)
        } else {
            self.init(
                isDelete: false, record: Bytes(copying: stored.bytes), previous: nil, keyCount: view.key.count,
                checksum: stored.checksum)
        }
    }
}
