package import MartletPrimitives

/// A range request, without the fields that do not concern the store. Its pointers are borrowed for the call that takes
/// the query.
package struct RangeQuery {
    /// The order of the rows, as in `RangeRequest.SortOrder`.
    package enum SortOrder: Sendable { case none, ascend, descend }
    /// The field by which the rows are sorted, as in `RangeRequest.SortTarget`.
    package enum SortTarget: Sendable { case key, version, create, mod, value }

    package var key: UnsafeRawBufferPointer
    /// The end of the range, exclusive. Empty for the single key `key`; one zero byte for all keys from `key` on. If it
    /// is not above `key`, the range is empty.
    package var end: UnsafeRawBufferPointer
    /// The maximum number of rows; 0 or less for no limit.
    package var limit: Int64
    /// The revision to read at; 0 or less for the current one.
    package var revision: Int64
    /// True to return rows without value and lease, which need no record.
    package var keysOnly: Bool
    /// True to return only the count, and no rows.
    package var countOnly: Bool
    package var order: SortOrder
    package var target: SortTarget
    /// Inclusive bounds for the revisions of rows; 0 for no bound. They do not affect the count.
    package var minModRevision: Int64 = 0
    package var maxModRevision: Int64 = 0
    package var minCreateRevision: Int64 = 0
    package var maxCreateRevision: Int64 = 0
    /// The point to read at, in place of `revision`. The caller holds a `HistoryPin` for it, so a later compaction does
    /// not matter.
    package var point: ReadPoint?
    /// The number of the field that contains the rows: 2 in `RangeResponse`.
    package var rowField: UInt32 = 2

    package init(
        key: UnsafeRawBufferPointer, end: UnsafeRawBufferPointer = .init(start: nil, count: 0), limit: Int64 = 0,
        revision: Int64 = 0, keysOnly: Bool = false, countOnly: Bool = false, order: SortOrder = .none,
        target: SortTarget = .key
    ) {
        self.key = key
        self.end = end
        self.limit = limit
        self.revision = revision
        self.keysOnly = keysOnly
        self.countOnly = countOnly
        self.order = order
        self.target = target
    }

    /// Passes a query for keys in `Bytes` to `body`.
    package static func with<R: ~Copyable>(
        key: Bytes, end: Bytes = Bytes(), _ body: (inout RangeQuery) throws(StoreError) -> R
    ) throws(StoreError) -> R {
        var result: R?
        try key.withUnsafeBytes { (key) throws(StoreError) in
            try end.withUnsafeBytes { (end) throws(StoreError) in
                var query = RangeQuery(key: key, end: end)
                result = try body(&query)
            }
        }
        return result.take()!
    }

    var isSingle: Bool { end.count == 0 }

    /// The range of keys; nil if it is empty. Not for a query of a single key.
    var span: KeySpan? {
        let isUnbounded = end.count == 1 && end[0] == 0
        if isUnbounded { return KeySpan(start: key, end: nil) }
        return compareBytes(key, end) < 0 ? KeySpan(start: key, end: end) : nil
    }

    var hasFilters: Bool {
        minModRevision != 0 || maxModRevision != 0 || minCreateRevision != 0 || maxCreateRevision != 0
    }

    var filter: RevisionFilter {
        RevisionFilter(
            minMod: minModRevision, maxMod: maxModRevision == 0 ? .max : maxModRevision,
            minCreate: minCreateRevision, maxCreate: maxCreateRevision == 0 ? .max : maxCreateRevision)
    }
}

/// Inclusive bounds for the revisions of a row.
struct RevisionFilter {
    var minMod: Int64
    var maxMod: Int64
    var minCreate: Int64
    var maxCreate: Int64

    static let all = RevisionFilter(minMod: .min, maxMod: .max, minCreate: .min, maxCreate: .max)

    @inline(__always)
    func passes(_ version: KeyVersion) -> Bool {
        version.main >= minMod && version.main <= maxMod
            && version.createRevision >= minCreate && version.createRevision <= maxCreate
    }
}

/// The current version of a key, without its record.
package struct CurrentVersion: Equatable, Sendable {
    package var createRevision: Int64
    package var modRevision: Int64
    package var version: Int64
    /// The size of the record: key, value and numbers.
    package var recordBytes: Int
    package var hasLease: Bool

    init(_ version: KeyVersion) {
        createRevision = version.createRevision
        modRevision = version.main
        self.version = version.version
        recordBytes = Int(version.recordBytes)
        hasLease = version.hasLease
    }
}
