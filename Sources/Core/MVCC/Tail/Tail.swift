import DequeModule
import MartletPrimitives

/// The newest revisions in memory: all that are not persisted, and older ones up to the byte budget.
///
/// Main revisions are consecutive and end at the store's current one, so a lookup takes O(1). The store's lock protects
/// the tail.
struct Tail: ~Copyable {
    private struct Entry {
        let revision: RevisionEvents
        /// The memory that the revision takes. Computed once, because it is needed while the lock is held.
        let footprintBytes: Int
    }

    private var entries = Deque<Entry>()
    /// For each entry, its record if the revision is a single put. A read finds it here with one cache miss less.
    private var soleRecords = Deque<Bytes?>()
    /// The main revision of the oldest entry. If the tail is empty, that of the next entry.
    private(set) var first: Int64
    /// The total memory use of all entries.
    private(set) var bytes = 0

    init(next: Int64) { first = next }

    /// The main revision that the next entry must have.
    var next: Int64 { first + Int64(entries.count) }

    /// Adds the next revision, which takes `footprintBytes` of memory.
    mutating func append(_ revision: RevisionEvents, footprintBytes: Int) {
        invariant(revision.main == next, "revision \(revision.main) does not follow \(next - 1)")
        entries.append(Entry(revision: revision, footprintBytes: footprintBytes))
        soleRecords.append(revision.soleRecord)
        bytes += footprintBytes
    }

    @inline(__always)
    func contains(_ main: Int64) -> Bool { main >= first && main < next }

    /// The events of a revision. Traps if the revision is not in the tail.
    @inline(__always)
    subscript(main: Int64) -> RevisionEvents { entries[Int(main - first)].revision }

    /// The memory use of a revision. Traps if the revision is not in the tail.
    @inline(__always)
    func footprintBytes(_ main: Int64) -> Int { entries[Int(main - first)].footprintBytes }

    /// The record of a put, if its revision is in the tail.
    @inline(__always)
    func record(main: Int64, sub: UInt32) -> Bytes? {
        guard main >= first else { return nil }
        return soleRecords[Int(main - first)] ?? entries[Int(main - first)].revision.record(sub: sub)
    }

    /// Removes and returns the oldest entry. The caller releases it after the lock, because freeing memory takes time.
    mutating func removeFirst() -> RevisionEvents {
        let entry = entries.removeFirst()
        soleRecords.removeFirst()
        first += 1
        bytes -= entry.footprintBytes
        return entry.revision
    }
}
