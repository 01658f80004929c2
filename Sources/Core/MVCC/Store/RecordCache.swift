import DequeModule
import MartletPrimitives

/// Records that were recently read from the backend, so that an event loop can serve them again without another thread.
///
/// A record never changes, so the cache needs no invalidation: the index decides which revisions are read. The oldest
/// record is evicted first. The store's lock protects the cache.
struct RecordCache {
    /// The approximate memory that a record takes beside its bytes.
    private static let overheadBytes = 112

    private var records: [Revision: Bytes] = [:]
    private var order = Deque<Revision>()
    private(set) var bytes = 0

    subscript(revision: Revision) -> Bytes? { records[revision] }

    /// Adds a record, unless it would take more than an eighth of the cache.
    ///
    /// - Parameter evicts: False to use only free space, so that a long list does not displace frequently read records.
    mutating func add(_ record: Bytes, at revision: Revision, bytesMax: Int, evicts: Bool) {
        let cost = record.count + Self.overheadBytes
        guard cost <= bytesMax / 8, evicts || bytes + cost <= bytesMax else { return }
        guard records.updateValue(record, forKey: revision) == nil else { return }

        order.append(revision)
        bytes += cost

        while bytes > bytesMax, let oldest = order.popFirst(), let evicted = records.removeValue(forKey: oldest) {
            bytes -= evicted.count + Self.overheadBytes
        }
    }
}
