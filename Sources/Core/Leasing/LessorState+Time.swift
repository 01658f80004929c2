import HeapModule
import MartletPrimitives

/// The timed part of the state. It exists only on the primary, and changes the replicated part only through proposals.
extension LessorState {
    mutating func promote(now: UInt64, extend: UInt64) {
        demote()
        isPrimary = true

        let configuration = configuration
        let interval = configuration.checkpointIntervalNanoseconds
        var entries: [TimedEntry] = []
        entries.reserveCapacity(leases.count)
        var longEntries: [TimedEntry] = []

        updateEach { id, lease in
            let time = deadline(after: lease.effectiveSeconds, extend, from: now)
            lease.deadline = time
            entries.append(TimedEntry(time: time, id: id, serial: lease.serial))
            guard configuration.isCheckpointed(ttlSeconds: lease.ttlSeconds) else { return }
            longEntries.append(TimedEntry(time: later(now, by: interval), id: id, serial: lease.serial))
        }

        // Entries have a total order, so the order in which they leave the heap does not depend on the dictionary.
        expiries = Heap(entries)
        checkpoints = Heap(longEntries)
    }

    mutating func demote() {
        isPrimary = false
        expiries = Heap()
        checkpoints = Heap()
        offered = []
        deferred = []
        cancellations = Heap()
        windowCount = 0
        windowStart = 0

        updateEach { _, lease in
            lease.deadline = nil
            lease.isOffered = false
            lease.isCheckpointInFlight = false
            lease.cancellationTime = nil
        }
    }

    mutating func renew(id: LeaseID, now: UInt64) throws(LeaseError) -> LeaseRenewal {
        guard isPrimary else { throw .notPrimary }
        guard var lease = leases[id], let current = lease.deadline else { throw .notFound }

        // An expired lease cannot be renewed. It is revoked, or the next leader gives it a new deadline.
        if lease.isOffered || current <= now { return .pending }

        lease.deadline = max(current, deadline(after: lease.ttlSeconds, 0, from: now))
        defer { leases[id] = lease }

        // A checkpoint would shorten the lease after a change of leader, so the response waits for its cancellation.
        let hasCheckpoint = lease.remainingSeconds > 0 || lease.isCheckpointInFlight
        if hasCheckpoint {
            if lease.cancellationTime == nil {
                lease.cancellationTime = now
                cancellations.insert(TimedEntry(time: now, id: id, serial: lease.serial))
            }
            return .pending
        }

        totals.renewed += 1
        return .renewed(ttlSeconds: lease.ttlSeconds)
    }

    mutating func prolong(id: LeaseID, now: UInt64) {
        guard isPrimary, let lease = leases[id], !lease.isOffered, let current = lease.deadline, current > now else {
            return
        }
        leases[id]!.deadline = max(current, deadline(after: lease.ttlSeconds, 0, from: now))
    }

    var hasCancellations: Bool { !cancellations.isEmpty }

    var idleUntil: UInt64 {
        guard offered.isEmpty, deletions.isEmpty, !hasCancellations else { return 0 }
        // The heaps may still hold entries of revoked leases.
        if leases.isEmpty { return .max }
        return min(expiries.min?.time ?? .max, checkpoints.min?.time ?? .max)
    }

    mutating func endDeferrals() {
        for index in offered.indices where deferred.contains(offered[index].id) {
            offered[index].time = 0
        }
        deferred = []
    }

    /// Returns whether the revocation of an expired lease should wait for another write. Many revocations at once need
    /// not wait, because they share a sync anyway.
    private func defers(_ lease: Lease) -> Bool {
        lease.keys.isEmpty && lease.ttlSeconds >= configuration.deferredSecondsMin && offered.count < 8
    }

    mutating func expired(now: UInt64, limit: Int) -> [LeaseID] {
        guard isPrimary else { return [] }

        let startsWindow = windowCount == 0 || now - windowStart >= nanosecondsPerSecond
        if startsWindow {
            windowStart = now
            windowCount = 0
        }
        let room = min(limit, configuration.revokesPerSecondMax - windowCount)
        guard room > 0 else { return [] }

        var result: [LeaseID] = []
        repeatOffers(now: now, room: room, &result)
        offerNewlyExpired(now: now, room: room, &result)
        windowCount += result.count
        return result
    }

    /// Adds the offered leases whose retry is due or whose deferral is over, until `result` has `room` leases.
    private mutating func repeatOffers(now: UInt64, room: Int, _ result: inout [LeaseID]) {
        if offered.isEmpty { deferred = [] }
        for index in offered.indices where offered[index].time <= now && result.count < room {
            offered[index].time = later(now, by: configuration.revokeRetryNanoseconds)
            result.append(offered[index].id)
            deferred.removeAll { [id = offered[index].id] in $0 == id }
        }
    }

    /// Offers the leases whose deadline has passed, and adds those that are not deferred, until `result` has `room`
    /// leases.
    private mutating func offerNewlyExpired(now: UInt64, room: Int, _ result: inout [LeaseID]) {
        while result.count < room, offered.count < configuration.revokesPendingMax,
            let entry = expiries.min, entry.time <= now
        {
            _ = expiries.popMin()
            guard let lease = leases[entry.id], lease.serial == entry.serial, let end = lease.deadline else { continue }

            // A renewal does not move the entry in the heap, so the lease may have a later deadline by now.
            if end > now {
                expiries.insert(TimedEntry(time: end, id: entry.id, serial: entry.serial))
                continue
            }

            leases[entry.id]!.isOffered = true
            let isDeferred: Bool = defers(lease)
            let wait: UInt64 = isDeferred ? configuration.deferralNanoseconds : configuration.revokeRetryNanoseconds
            offered.append(TimedEntry(time: later(now, by: wait), id: entry.id, serial: entry.serial))
            totals.expired += 1
            if isDeferred {
                deferred.append(entry.id)
            } else {
                result.append(entry.id)
            }
        }
    }

    mutating func checkpointsDue(now: UInt64, limit: Int) -> [LeaseCheckpoint] {
        guard isPrimary else { return [] }

        var result: [LeaseCheckpoint] = []
        collectCancellations(now: now, limit: limit, &result)
        collectCheckpoints(now: now, limit: limit, &result)
        return result
    }

    /// Adds the cancellations that are due. Each is scheduled again, because its proposal may be lost.
    private mutating func collectCancellations(now: UInt64, limit: Int, _ result: inout [LeaseCheckpoint]) {
        while result.count < limit, let entry = cancellations.min, entry.time <= now {
            _ = cancellations.popMin()
            guard isCurrent(entry), leases[entry.id]!.cancellationTime == entry.time else { continue }

            let retry = later(now, by: configuration.checkpointRetryNanoseconds)
            leases[entry.id]!.cancellationTime = retry
            cancellations.insert(TimedEntry(time: retry, id: entry.id, serial: entry.serial))
            result.append(LeaseCheckpoint(id: entry.id, remainingSeconds: 0))
        }
    }

    /// Adds a checkpoint of the remaining time for each long lease whose interval has passed.
    private mutating func collectCheckpoints(now: UInt64, limit: Int, _ result: inout [LeaseCheckpoint]) {
        let interval = configuration.checkpointIntervalNanoseconds
        while result.count < limit, let entry = checkpoints.min, entry.time <= now {
            _ = checkpoints.popMin()
            guard var lease = leases[entry.id], lease.serial == entry.serial, let end = lease.deadline else { continue }

            // Do not checkpoint a lease that has expired or has little time left. Check it again at its deadline,
            // because it may have been renewed by then.
            guard end > now, end - now > interval else {
                if end > now {
                    checkpoints.insert(TimedEntry(time: end, id: entry.id, serial: entry.serial))
                }
                continue
            }
            checkpoints.insert(TimedEntry(time: later(now, by: interval), id: entry.id, serial: entry.serial))

            // The time is rounded up, so that a checkpoint never shortens the lease.
            let remaining = Int64((end - now + nanosecondsPerSecond - 1) / nanosecondsPerSecond)
            guard remaining < lease.ttlSeconds, lease.cancellationTime == nil else { continue }

            lease.isCheckpointInFlight = true
            leases[entry.id] = lease
            result.append(LeaseCheckpoint(id: entry.id, remainingSeconds: remaining))
        }
    }

    /// Sets the deadline of a new lease, and adds the lease to the heaps.
    mutating func schedule(_ lease: inout Lease, id: LeaseID, now: UInt64, extend: UInt64) {
        let end = deadline(after: lease.effectiveSeconds, extend, from: now)
        lease.deadline = end
        expiries.insert(TimedEntry(time: end, id: id, serial: lease.serial))

        let interval = configuration.checkpointIntervalNanoseconds
        guard configuration.isCheckpointed(ttlSeconds: lease.ttlSeconds) else { return }
        checkpoints.insert(TimedEntry(time: later(now, by: interval), id: id, serial: lease.serial))
    }

    /// Removes the entries of revoked leases from a heap when they outnumber the others, so that both heaps stay
    /// O(leases).
    mutating func dropStaleEntries() {
        let entriesMax = 2 * leases.count + 1024
        if expiries.count > entriesMax {
            expiries = Heap(expiries.unordered.filter(isCurrent))
        }
        if checkpoints.count > entriesMax {
            checkpoints = Heap(checkpoints.unordered.filter(isCurrent))
        }
    }

    /// Changes every lease in place. The order is undefined, so the result of `change` must not depend on it.
    private mutating func updateEach(_ change: (LeaseID, inout Lease) -> Void) {
        var index = leases.startIndex
        while index != leases.endIndex {
            change(leases.keys[index], &leases.values[index])
            leases.formIndex(after: &index)
        }
    }

    private func isCurrent(_ entry: TimedEntry) -> Bool { leases[entry.id]?.serial == entry.serial }

    /// See `Lessor.checkInvariants`.
    func checkInvariants() {
        for (id, lease) in leases {
            for key in lease.keys { invariant(attachments[key]?.lease == id, "key \(key) is on two leases") }
            invariant((lease.deadline != nil) == isPrimary, "lease \(id) must have a deadline exactly on the primary")
        }
        for (key, attachment) in attachments where leases[attachment.lease]?.keys.contains(key) != true {
            invariant(lease(of: key) == .none, "key \(key) is attached to a lease that does not exist")
        }

        let isTimed = !(expiries.isEmpty && checkpoints.isEmpty && offered.isEmpty && cancellations.isEmpty)
        invariant(isPrimary || !isTimed, "a lessor that is not primary has timed entries")

        var entries: [LeaseID: Int] = [:]
        for entry in expiries.unordered where isCurrent(entry) {
            entries[entry.id, default: 0] += 1
            invariant(entry.time <= leases[entry.id]!.deadline!, "an expiry entry is later than its deadline")
        }
        for (id, lease) in leases where isPrimary {
            invariant(entries[id, default: 0] == (lease.isOffered ? 0 : 1), "lease \(id) has no entry, or two")
            let offers = offered.count { $0.id == id }
            invariant(offers == (lease.isOffered ? 1 : 0), "lease \(id) disagrees with the list of offered revocations")
        }

        invariant(offered.count <= configuration.revokesPendingMax, "too many revocations are pending")
        invariant(expiries.count <= 2 * leases.count + 1024, "the expiry heap has too many stale entries")
        let pending = cancellations.unordered.filter { isCurrent($0) && leases[$0.id]!.cancellationTime == $0.time }
        invariant(pending.count == leases.values.count { $0.cancellationTime != nil }, "a cancellation is lost")
    }
}
