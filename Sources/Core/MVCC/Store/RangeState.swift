import MartletPrimitives
import MartletWire

/// A row of a prepared slice. If the record is not in memory, it is read from the backend by its revision.
struct RowReference {
    var record: Bytes?
    var main: Int64
    var sub: UInt32
    var recordBytes: UInt32

    var revision: Revision { Revision(main: main, sub: sub) }
}

/// A row of a sorted response.
struct SortedRow {
    /// The sort key: a revision or a version number. A sort by value does not use it.
    var key: Int64
    /// The position in key order, which decides between equal sort keys.
    var order: Int
    var version: KeyVersion
    /// The size of the row in the response.
    var rowBytes: Int
}

/// The state of a range plan between calls. Its reader reuses the memory, so that most plans allocate nothing. It is
/// accessed through a plain pointer, because the exclusivity checks on the fields of a class took a sixth of the time
/// of a point read.
struct RangeState {
    /// The source of the next slice.
    enum Mode {
        /// No rows remain to be prepared.
        case done
        /// The rows come from the index, in the order of their keys.
        case natural
        /// The rows come from `sorted`.
        case sorted
    }

    var mode = Mode.done
    var point = ReadPoint(0)
    var isPinned = false
    var descending = false
    var keysOnly = false
    /// True if rows without value include the lease.
    var keepsLease = false
    var rowField: UInt32 = 2
    var filter = RevisionFilter.all
    /// See `KeyEntry.live`.
    var needsNumbers = true
    /// The maximum number of rows that are still to be prepared.
    var rowsLeft = 0
    /// The part of the span that is still to be read.
    var start: [UInt8] = []
    var end: [UInt8] = []
    var hasEnd = false
    var sorted: [SortedRow] = []
    var sortedNext = 0

    /// The prepared slice: references to records, or encoded rows if only keys are wanted.
    var rows: [RowReference] = []
    var encoded: [UInt8] = []
    var sliceBytes = 0
    var isPrepared = false

    /// Clears the state and keeps its memory for reuse. Returns false if the memory is too large to keep.
    mutating func reset() -> Bool {
        mode = .done
        rows.removeAll(keepingCapacity: true)
        encoded.removeAll(keepingCapacity: true)
        sorted = []
        keepsLease = false
        sliceBytes = 0
        isPrepared = false

        return rows.capacity <= 4096 && encoded.capacity <= 64 << 10 && start.capacity + end.capacity <= 16 << 10
    }

    mutating func setSpan(_ span: KeySpan) {
        start.removeAll(keepingCapacity: true)
        start.append(contentsOf: span.start)

        end.removeAll(keepingCapacity: true)
        hasEnd = span.end != nil
        if let bytes = span.end { end.append(contentsOf: bytes) }
    }

    /// Moves the start of the span (or its end, if descending) to `entry`, which is still to be handled.
    mutating func resume(at entry: UnsafeMutablePointer<KeyEntry>) {
        if descending {
            end.removeAll(keepingCapacity: true)
            end.append(contentsOf: entry.pointee.keyBytes)
            // The end is exclusive. With the smallest key after the entry's, the entry is still part of the span.
            end.append(0)
            hasEnd = true
        } else {
            start.removeAll(keepingCapacity: true)
            start.append(contentsOf: entry.pointee.keyBytes)
        }
    }

    @inline(__always)
    func withSpan<R>(_ body: (KeySpan) -> R) -> R {
        start.withUnsafeBytes { start in
            end.withUnsafeBytes { end in body(KeySpan(start: start, end: hasEnd ? end : nil)) }
        }
    }
}

/// A row without value. Like etcd, which serves such a request from its index, it also omits the lease. If the rows are
/// sorted by value, etcd reads the records and includes the lease. So does this type.
enum KeyOnlyRow {
    static func recordBytes(keyCount: Int, _ version: KeyVersion, lease: Int64 = 0) -> Int {
        KeyValueCodec.encodedSize(
            keyCount: keyCount, createRevision: version.createRevision, modRevision: version.main,
            version: version.version, valueCount: 0, lease: lease)
    }

    static func rowBytes(keyCount: Int, _ version: KeyVersion, lease: Int64 = 0) -> Int {
        ProtoSize.message(2, count: recordBytes(keyCount: keyCount, version, lease: lease))
    }

    static func write(
        _ key: UnsafeRawBufferPointer, _ version: KeyVersion, lease: Int64 = 0, to writer: inout ProtoWriter
    ) {
        writer.messageHeader(2, count: recordBytes(keyCount: key.count, version, lease: lease))
        KeyValueCodec.write(
            to: &writer, key: key, createRevision: version.createRevision, modRevision: version.main,
            version: version.version, value: UnsafeRawBufferPointer(start: nil, count: 0), lease: lease)
    }
}
