package import MartletMVCC
package import MartletPrimitives
import Synchronization

// Leasing: the leases of a cluster, the keys that are attached to them, and their deadlines.
//
// Purpose: the replicated part (leases, granted TTL, checkpointed remaining time, attached keys) changes only when log
// entries are applied, and is equal on every member. The timed part (deadlines, revocations and checkpoints to propose)
// exists only on the primary, which is the Raft leader. It changes the replicated part only through proposals.
//
// Owner: none. One lock protects everything. The apply thread grants, revokes, checkpoints, attaches and detaches.
// Event loops renew and read. The replica thread promotes, demotes and collects what must be proposed. No call waits
// for anything but that lock, and none calls out while it holds it. Most calls hold it for O(log leases) at most;
// `revoke` and `keys` for O(keys of the lease); `promote`, `restore`, `leases` and `records` for longer.
//
// Invariants (checked by `checkInvariants`):
// - Every attached key is in the key set of exactly one lease, and the reverse map names that lease.
// - On the primary, every lease has a deadline. It has exactly one entry in the expiry heap, not later than its
//   deadline, unless it has been offered for revocation. On other members no lease has a deadline, and both heaps are
//   empty.
// - A lease is never offered for revocation before its TTL has passed since its last acknowledged grant or renewal.
//
// Format of a stored lease: the protobuf message `leasepb.Lease`, see `LeaseRecord`.

/// The lessor of one member. The head of this file describes its threads and invariants.
///
/// Times are nanoseconds of a monotonic clock, passed in by the caller. They must never decrease.
package final class Lessor: Sendable {
    private let state: Mutex<LessorState>

    package init(configuration: LessorConfiguration = LessorConfiguration()) {
        state = Mutex(LessorState(configuration: configuration))
    }

    // MARK: Applied entries (apply thread, in log order)

    /// Grants a lease. Returns the record to store in the same transaction as the effects of the log entry.
    ///
    /// - Parameters:
    ///   - id: Not 0. If the request names no ID, the caller draws one before it proposes the grant.
    ///   - ttlSeconds: Raised to `ttlSecondsMin` if it is less. As in etcd, it may be zero or negative.
    ///   - now: Used on the primary only.
    /// - Throws: `.tooLarge`, `.exists`; `.notFound` for ID 0, as in etcd.
    package func grant(id: LeaseID, ttlSeconds: Int64, now: UInt64) throws(LeaseError) -> LeaseRecord {
        try state.withLock { (state) throws(LeaseError) in try state.grant(id: id, ttlSeconds: ttlSeconds, now: now) }
    }

    /// Removes a lease. Returns its keys in ascending order. The caller deletes them all in one revision, together with
    /// the stored lease.
    ///
    /// - Throws: `.notFound`.
    package func revoke(id: LeaseID) throws(LeaseError) -> DeletedKeys {
        let keys = try state.withLock { (state) throws(LeaseError) in try state.revoke(id: id) }

        // The keys are sorted without the lock, so that renewals need not wait.
        let sorted = DeletedKeys(sorting: keys)
        state.withLock { $0.detach(ascending: sorted, revoked: keys) }
        return sorted
    }

    /// Applies a checkpoint: after the next promotion, the lease runs for `remainingSeconds` instead of its full TTL. 0
    /// or less cancels the checkpoint. Returns the record to store, or nil for an unknown lease, which is ignored.
    package func checkpoint(id: LeaseID, remainingSeconds: Int64) -> LeaseRecord? {
        state.withLock { $0.checkpoint(id: id, remainingSeconds: remainingSeconds) }
    }

    /// Attaches a key to a lease, and detaches it from its previous one.
    ///
    /// - Throws: `.notFound`; the key then stays attached to its previous lease.
    package func attach(key: Bytes, to id: LeaseID) throws(LeaseError) {
        try state.withLock { (state) throws(LeaseError) in try state.attach(key: key, to: id) }
    }

    /// Detaches a key from its lease, if it has one.
    package func detach(key: Bytes) {
        state.withLock { $0.detach(key: key) }
    }

    /// Detaches the keys of one deletion, which must ascend. For more than `detachedKeysMax` keys this takes constant
    /// time.
    package func detach(ascending keys: DeletedKeys) {
        state.withLock { $0.detach(ascending: keys, revoked: nil) }
    }

    /// Frees the memory of up to `detachedKeysMax` detached keys. This does not affect any query. Call it at every
    /// tick, on any thread.
    package func sweep() {
        state.withLock { $0.sweep(keysMax: $0.configuration.detachedKeysMax) }
    }

    /// Replaces all leases by stored ones, after a restart or a received snapshot. The lessor is then not primary and
    /// no key is attached. The caller attaches every existing key that has a lease.
    ///
    /// - Throws: `.malformed` if a record is not a lease, or if two have the same ID. Nothing has changed then.
    package func restore(_ records: [Bytes]) throws(LeaseError) {
        try state.withLock { (state) throws(LeaseError) in try state.restore(records) }
    }

    // MARK: Leadership (replica thread)

    /// Makes this lessor the primary. Every lease gets a deadline: after its checkpointed remaining time, or after its
    /// full TTL without a checkpoint, plus `extend` nanoseconds. `extend` is at least the election timeout, because
    /// renewals were refused during that time. Another call restarts all deadlines.
    ///
    /// Call it only when the new leader has applied everything from before its term (`Replica.isReadyLeader`).
    /// Otherwise a checkpoint that a renewal has cancelled could shorten the lease, although the renewal was
    /// acknowledged.
    ///
    /// An extension of one election timeout covers every acknowledged renewal. A leader that loses contact steps down
    /// at most two election timeouts after it was last heard, and the next leader is elected at least one after it was
    /// last heard.
    package func promote(now: UInt64, extend: UInt64) {
        state.withLock { $0.promote(now: now, extend: extend) }
    }

    /// Gives up the primary role. Discards deadlines, offered revocations and pending checkpoints.
    package func demote() {
        state.withLock { $0.demote() }
    }

    /// True if this lessor is the primary.
    package var isPrimary: Bool { state.withLock { $0.isPrimary } }

    // MARK: Proposals (replica thread; empty on a lessor that is not primary)

    /// Returns the expired leases to revoke with a `LeaseRevoke` proposal, the earliest deadline first.
    ///
    /// Call it at every tick and after each applied `LeaseRevoke`. It offers at most `limit` leases per call and
    /// `revokesPerSecondMax` per second. At most `revokesPendingMax` leases are offered and not yet revoked. Other
    /// expired leases wait, still alive, and are offered later in the same order. A lease that is not revoked within
    /// `revokeRetryNanoseconds` is offered again.
    ///
    /// A long lease without keys is offered only after `deferralNanoseconds` or `endDeferrals`, so that its revocation
    /// can share the sync of another write. Each API server leaves two such leases every ten seconds.
    package func expired(now: UInt64, limit: Int = Int.max) -> [LeaseID] {
        state.withLock { $0.expired(now: now, limit: limit) }
    }

    /// Lets the next `expired` return the leases that wait for another write.
    package func endDeferrals() { state.withLock { $0.endDeferrals() } }

    /// True if a renewal may wait for the cancellation of its lease's checkpoint.
    package var hasCancellations: Bool { state.withLock { $0.hasCancellations } }

    /// A time before which `expired`, `checkpointsDue` and `sweep` have nothing to do, unless a lease or key changes.
    package var idleUntil: UInt64 { state.withLock { $0.idleUntil } }

    /// True if `expired` has returned or deferred leases that are not revoked yet.
    package var isRevoking: Bool { state.withLock { !$0.offered.isEmpty } }

    /// Returns the checkpoints to propose as `LeaseCheckpoint`, at most `limit`. A lease that has more than
    /// `checkpointIntervalNanoseconds` left gets a checkpoint of its remaining time once in each interval. A lease that
    /// was renewed after a checkpoint gets one with 0 seconds, which cancels the earlier one.
    ///
    /// One caller must propose all checkpoints, in the order in which they were returned. Otherwise a renewed lease
    /// could expire early after a change of leader.
    package func checkpointsDue(now: UInt64, limit: Int = 1000) -> [LeaseCheckpoint] {
        state.withLock { $0.checkpointsDue(now: now, limit: limit) }
    }

    // MARK: Event loops

    /// Renews a lease for its full TTL from `now`.
    ///
    /// `.pending` means that the keep-alive must not get a response yet. Either the lease has expired and is being
    /// revoked, or a checkpoint must first be cancelled through the log, because the lease could otherwise expire early
    /// after a change of leader. In the second case the lease is renewed already. Ask again after the next applied
    /// entries or the next tick.
    ///
    /// - Throws: `.notFound` (the client gets TTL 0), `.notPrimary` (forward to the leader).
    package func renew(id: LeaseID, now: UInt64) throws(LeaseError) -> LeaseRenewal {
        try state.withLock { (state) throws(LeaseError) in try state.renew(id: id, now: now) }
    }

    /// Extends leases to their full TTL from `now`, so that they do not expire while their keep-alives wait to be
    /// handled. Their responses still need `renew`. Ignores unknown leases, and does nothing if this lessor is not
    /// primary.
    package func prolong(_ ids: [LeaseID], now: UInt64) {
        state.withLock { state in
            for id in ids { state.prolong(id: id, now: now) }
        }
    }

    /// The granted TTL and the remaining time of a lease. For its keys, see `keys(of:)`.
    ///
    /// - Throws: `.notFound` (the client gets TTL -1), `.notPrimary` (forward to the leader).
    package func timeToLive(id: LeaseID, now: UInt64) throws(LeaseError) -> LeaseTimeToLive {
        try state.withLock { (state) throws(LeaseError) in try state.timeToLive(id: id, now: now) }
    }

    /// All leases: on the primary by remaining time, then ID; on other members by ID. O(leases log leases).
    package func leases() -> [LeaseID] {
        state.withLock { $0.orderedIDs() }
    }

    /// The keys attached to a lease, in ascending order; empty for an unknown lease.
    package func keys(of id: LeaseID) -> [Bytes] {
        Array(DeletedKeys(sorting: state.withLock { $0.keys(of: id) }))
    }

    /// The lease that a key is attached to, or `.none`.
    package func lease(of key: Bytes) -> LeaseID {
        state.withLock { $0.lease(of: key) }
    }

    /// The stored record of a lease, or nil if the lease does not exist.
    package func record(of id: LeaseID) -> LeaseRecord? {
        state.withLock { $0.leases[id]?.record(id: id) }
    }

    /// The stored records of all leases, sorted by ID, for snapshots in etcd's format and for comparing members.
    package func records() -> [LeaseRecord] {
        state.withLock { $0.records() }
    }

    /// The counters for the metrics.
    package var counters: LessorCounters { state.withLock { $0.counters } }

    /// Checks the invariants at the head of this file, and traps if one is violated. O(leases + keys), for tests.
    package func checkInvariants() {
        state.withLock { $0.checkInvariants() }
    }
}
