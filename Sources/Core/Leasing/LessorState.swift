import HeapModule
import MartletPrimitives

/// A lease. Only the primary uses `deadline` and the fields after it.
struct Lease {
    var ttlSeconds: Int64
    /// The remaining time of the last applied checkpoint; 0 without a checkpoint. Replicated.
    var remainingSeconds: Int64 = 0
    var keys: Set<Bytes> = []
    /// Distinguishes the heap entries of this lease from those of an earlier lease with the same ID.
    let serial: UInt64

    /// The time at which the lease expires. A renewal can only move it later.
    var deadline: UInt64?
    /// True if the lease was offered for revocation. It cannot be renewed any more.
    var isOffered = false
    /// True if a checkpoint was returned for proposal that is neither applied nor cancelled yet. It may be in the log.
    var isCheckpointInFlight = false
    /// The time at which to propose the cancellation of a checkpoint, for the first time or again. Set when the lease
    /// is renewed after a checkpoint. The renewal is acknowledged only when the checkpoint has been cancelled.
    var cancellationTime: UInt64?

    func record(id: LeaseID) -> LeaseRecord {
        LeaseRecord(id: id, ttlSeconds: ttlSeconds, remainingSeconds: remainingSeconds)
    }

    /// The time for which the lease runs after a promotion.
    var effectiveSeconds: Int64 { remainingSeconds > 0 ? remainingSeconds : ttlSeconds }
}

/// A lease that needs attention at `time`. Entries with equal times are sorted by ID, so that the order is the same in
/// every run.
struct TimedEntry: Comparable {
    var time: UInt64
    var id: LeaseID
    var serial: UInt64

    static func < (a: TimedEntry, b: TimedEntry) -> Bool {
        if a.time != b.time { return a.time < b.time }
        if a.id != b.id { return a.id < b.id }
        return a.serial < b.serial
    }
}

/// The state and the rules of a `Lessor`, without its lock. Use it only with the lock held.
struct LessorState {
    let configuration: LessorConfiguration
    var leases: [LeaseID: Lease] = [:]
    var attachments: [Bytes: Attachment] = [:]
    /// The large deletions that are not swept yet, and the number of all large deletions.
    var deletions: [PendingDeletion] = []
    var deletionCount: UInt64 = 0
    var isPrimary = false
    var nextSerial: UInt64 = 0

    /// One entry for each lease that is not offered for revocation, at or before its deadline. A renewal does not move
    /// the entry; it is moved when it becomes due. Entries of revoked leases stay until they become due or outnumber
    /// the others.
    var expiries = Heap<TimedEntry>()
    /// One entry for each lease that gets checkpoints. The entries are maintained like those of `expiries`.
    var checkpoints = Heap<TimedEntry>()
    /// The leases offered for revocation, with the time at which to offer them again. At most `revokesPendingMax`.
    var offered: [TimedEntry] = []
    /// The leases in `offered` whose revocation waits for another write. `expired` has not returned them yet.
    var deferred: [LeaseID] = []
    /// Checkpoints to cancel. An entry is valid only if its time is the `cancellationTime` of its lease.
    var cancellations = Heap<TimedEntry>()

    /// The beginning of the current second, and the number of leases that were offered for revocation in it.
    var windowStart: UInt64 = 0
    var windowCount = 0
    var totals = LessorCounters()

    init(configuration: LessorConfiguration) {
        invariant(
            configuration.revokesPendingMax > 0 && configuration.revokesPerSecondMax > 0,
            "the limits of revocations must be positive")
        self.configuration = configuration
    }

    var counters: LessorCounters {
        var counters = totals
        counters.leases = leases.count
        counters.attachedKeys = attachments.count
        return counters
    }

    // MARK: Applied entries

    mutating func grant(id: LeaseID, ttlSeconds: Int64, now: UInt64) throws(LeaseError) -> LeaseRecord {
        guard id != .none else { throw .notFound }
        guard ttlSeconds <= configuration.ttlSecondsMax else { throw .tooLarge }
        guard leases[id] == nil else { throw .exists }

        var lease = Lease(ttlSeconds: max(ttlSeconds, configuration.ttlSecondsMin), serial: nextSerial)
        nextSerial += 1
        if isPrimary { schedule(&lease, id: id, now: now, extend: 0) }

        let record = lease.record(id: id)
        leases[id] = lease
        totals.noteGrant(ttlSeconds: record.ttlSeconds)
        return record
    }

    /// Removes a lease and returns its keys. The caller detaches them.
    mutating func revoke(id: LeaseID) throws(LeaseError) -> Set<Bytes> {
        let keys = keys(of: id)
        guard let lease = leases.removeValue(forKey: id) else { throw .notFound }

        if lease.isOffered { offered.removeAll { $0.id == id } }
        totals.revoked += 1
        dropStaleEntries()
        return keys
    }

    mutating func checkpoint(id: LeaseID, remainingSeconds: Int64) -> LeaseRecord? {
        guard var lease = leases[id] else { return nil }
        lease.remainingSeconds = max(0, min(remainingSeconds, lease.ttlSeconds))

        // Proposals are applied in the order in which they were returned, so a cancellation follows the checkpoint that
        // it cancels.
        lease.isCheckpointInFlight = false
        if lease.remainingSeconds == 0 { lease.cancellationTime = nil }

        leases[id] = lease
        return lease.record(id: id)
    }

    mutating func restore(_ records: [Bytes]) throws(LeaseError) {
        var restored: [LeaseID: Lease] = [:]
        for bytes in records {
            let record = try LeaseRecord(decoding: bytes)
            var lease = Lease(ttlSeconds: max(record.ttlSeconds, configuration.ttlSecondsMin), serial: nextSerial)
            lease.remainingSeconds = min(record.remainingSeconds, lease.ttlSeconds)
            nextSerial += 1
            guard restored.updateValue(lease, forKey: record.id) == nil else { throw .malformed }
        }

        demote()
        leases = restored
        attachments = [:]
        deletions = []
    }

    // MARK: Reading

    func timeToLive(id: LeaseID, now: UInt64) throws(LeaseError) -> LeaseTimeToLive {
        guard isPrimary else { throw .notPrimary }
        guard let lease = leases[id], let deadline = lease.deadline else { throw .notFound }
        let remaining = deadline > now ? (deadline - now) / nanosecondsPerSecond : 0
        return LeaseTimeToLive(grantedSeconds: lease.ttlSeconds, remainingSeconds: Int64(remaining))
    }

    func orderedIDs() -> [LeaseID] {
        leases.map { TimedEntry(time: $1.deadline ?? 0, id: $0, serial: 0) }.sorted().map(\.id)
    }

    func records() -> [LeaseRecord] {
        leases.map { $1.record(id: $0) }.sorted { $0.id < $1.id }
    }
}

let nanosecondsPerSecond: UInt64 = 1_000_000_000

/// Adds seconds and nanoseconds to `now`. Returns `UInt64.max` on overflow.
func deadline(after seconds: Int64, _ nanoseconds: UInt64, from now: UInt64) -> UInt64 {
    let (product, overflow) = UInt64(seconds).multipliedReportingOverflow(by: nanosecondsPerSecond)
    return overflow ? UInt64.max : later(later(now, by: product), by: nanoseconds)
}

/// Adds nanoseconds to `time`. Returns `UInt64.max` on overflow.
func later(_ time: UInt64, by nanoseconds: UInt64) -> UInt64 {
    let (sum, overflow) = time.addingReportingOverflow(nanoseconds)
    return overflow ? UInt64.max : sum
}
