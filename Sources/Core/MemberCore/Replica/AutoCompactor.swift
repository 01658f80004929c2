import MartletMVCC
import MartletStateMachine

/// The share of the store's space that its history takes.
package struct HistorySpace: Sendable {
    package var currentRevision: Int64
    var compactRevision: Int64
    /// Everything that the last compaction made unreachable has been removed, so that the sizes are up to date.
    var isSwept: Bool
    package var historyBytes: Int
    var usedBytes: Int
    /// The room for growth, in the quota and on the disk, whichever is less.
    var freeBytes: Int
    /// An alarm NOSPACE is active: some member refuses writes.
    var isOutOfSpace: Bool
    /// The history of a volatile store exceeds `RenewalRoom.historyBytesMax`.
    var isOverBudget = false

    /// True if history should be compacted early: it exceeds half of the free space, or a member is out of space.
    var isLarge: Bool { isOutOfSpace || isOverBudget || historyBytes > freeBytes / 2 }
    /// Writes are refused or soon will be, and compacting history would make room.
    var isLastResort: Bool { historyBytes > usedBytes / 8 && (isOutOfSpace || historyBytes / 8 > freeBytes) }
    /// History takes more space than is free, and enough of the store to be worth a compaction.
    var isCrowding: Bool { historyBytes > max(freeBytes, usedBytes / 16) }
}

extension HistorySpace {
    /// A disk counts as having at least this much room. If other files fill it, a smaller history is of no help, and
    /// compacting it every second would only make clients list again.
    static let diskRoomBytesMin = 4 << 20

    /// - Parameter diskCapacityBytes: see `StoreTurn.capacityBytes`.
    init(_ numbers: StoreNumbers, quota: SpaceQuota, diskCapacityBytes: Int, isOutOfSpace: Bool) {
        let quotaRoom = quota.bytes < 0 ? .max : max(0, Int(quota.bytes) - numbers.liveBytes)
        let diskRoom = max(Self.diskRoomBytesMin, diskCapacityBytes - numbers.liveBytes)
        self.init(
            currentRevision: numbers.currentRevision, compactRevision: numbers.compactRevision,
            isSwept: numbers.isSwept,
            historyBytes: numbers.historyBytes, usedBytes: numbers.liveBytes,
            freeBytes: min(quotaRoom, diskRoom),
            isOutOfSpace: isOutOfSpace)
    }
}

/// Decides when the leader compacts by itself, and to which revision. Pure; owner: the replica thread.
///
/// Periodic: notes the revision ten times a period. Once a period, or once an hour if that is shorter, compacts
/// everything older than one period. Revisions: every five minutes compacts all but the newest revisions. Source:
/// etcd's auto-compaction.
///
/// Unlike etcd, the leader also compacts early when history takes much of the free space. Such a compaction respects
/// the retention. If writes would still be refused, the older half of the retained history is compacted too.
///
/// Without a policy, the leader compacts only if a Kubernetes API server uses the store, because an API server expects
/// its history to be compacted. See `giveWay`.
package struct AutoCompactor {
    package enum Policy: Sendable, Equatable {
        case off
        /// Keep the history of this number of seconds.
        case periodic(seconds: Double)
        /// Keep this number of revisions; checked every five minutes.
        case revisions(Int64)
    }

    package struct Compaction: Equatable, Sendable {
        package enum Reason: Sendable { case scheduled, largeHistory, lastResort }

        package var revision: Int64
        package var reason: Reason
    }

    private static let second: UInt64 = 1_000_000_000
    private static let revisionsInterval = 300 * second
    /// The shortest time between two early compactions.
    static let earlyInterval = 10 * second
    static let lastResortInterval = second

    private let policy: Policy
    private var samples: [(time: UInt64, revision: Int64)] = []
    private var nextSample: UInt64 = 0
    private var lastCompaction: UInt64?
    private var compacted: Int64 = 0
    private var lastEarly: UInt64?
    private var nextEarly = UInt64.max

    init(_ policy: Policy) { self.policy = policy }

    var isOff: Bool { policy == .off }

    /// The next time to call `due`, unless the store changes before.
    var idleUntil: UInt64 { isOff ? .max : min(nextSample, nextEarly) }

    /// The compaction to propose now, if any.
    mutating func due(now: UInt64, _ space: HistorySpace) -> Compaction? {
        compacted = max(compacted, space.compactRevision)
        defer { nextEarly = nextEarlyChance(now: now, space) }

        let current = space.currentRevision
        let isScheduled =
            switch policy {
            case .off: false
            case .revisions: isRevisionCompactionDue(now)
            case .periodic(let seconds): isPeriodicCompactionDue(UInt64(seconds * Double(Self.second)), now, current)
            }

        guard let expendable = expendable(now: now, current) else { return nil }
        if isScheduled { return compact(to: expendable, .scheduled) }
        return earlyCompaction(now: now, space, expendable: expendable)
    }

    /// The compaction to propose now for a store that has no policy, but an API server: the older half of a history
    /// that crowds the quota or the disk. The API server's own compaction may be ten minutes away, and a controller
    /// that rewrites a large object can fill either sooner.
    mutating func giveWay(now: UInt64, _ space: HistorySpace) -> Compaction? {
        compacted = max(compacted, space.compactRevision)
        guard space.isCrowding, isSettled(now: now, space), sinceEarly(now) >= Self.lastResortInterval else {
            return nil
        }

        lastEarly = now
        return compact(to: middleOfHistory(space), .largeHistory)
    }

    /// The newest revision that the retention does not protect; 0 for none, nil when nothing is ever compacted.
    private func expendable(now: UInt64, _ current: Int64) -> Int64? {
        switch policy {
        case .off: nil
        case .revisions(let kept): max(0, current - kept)
        case .periodic(let seconds):
            samples.last { now - $0.time >= UInt64(seconds * Double(Self.second)) }?.revision ?? 0
        }
    }

    private mutating func isRevisionCompactionDue(_ now: UInt64) -> Bool {
        if nextSample == 0 { nextSample = now + Self.revisionsInterval }
        guard now >= nextSample else { return false }
        nextSample = now + Self.revisionsInterval
        return true
    }

    private mutating func isPeriodicCompactionDue(_ period: UInt64, _ now: UInt64, _ current: Int64) -> Bool {
        guard now >= nextSample else { return false }

        let interval = min(period, 3600 * Self.second)
        nextSample = now + max(interval / 10, 1)
        if lastCompaction == nil { lastCompaction = now }
        samples.append((now, current))

        guard let last = lastCompaction, now >= last + interval,
            let old = samples.lastIndex(where: { now - $0.time >= period })
        else { return false }

        lastCompaction = now
        samples.removeFirst(old)
        return true
    }

    private mutating func earlyCompaction(now: UInt64, _ space: HistorySpace, expendable: Int64) -> Compaction? {
        let sinceLast = sinceEarly(now)
        guard isSettled(now: now, space), space.isLarge else { return nil }

        let kept = space.currentRevision - compacted
        // A compaction that frees little waits until writes would be refused.
        if expendable - compacted > kept / 8, sinceLast >= Self.earlyInterval {
            lastEarly = now
            return compact(to: expendable, .largeHistory)
        }

        if space.isOverBudget, sinceLast >= Self.lastResortInterval {
            lastEarly = now
            return compact(to: max(expendable, middleOfHistory(space)), .largeHistory)
        }

        guard space.isLastResort, sinceLast >= Self.lastResortInterval else { return nil }
        lastEarly = now
        return compact(to: max(expendable, middleOfHistory(space)), .lastResort)
    }

    private func sinceEarly(_ now: UInt64) -> UInt64 { lastEarly.map { now - $0 } ?? .max }

    /// Returns whether the last proposed compaction is applied or lost, and the sizes show its effect.
    private func isSettled(now: UInt64, _ space: HistorySpace) -> Bool {
        space.isSwept && (space.compactRevision >= compacted || sinceEarly(now) >= Self.earlyInterval)
    }

    private func middleOfHistory(_ space: HistorySpace) -> Int64 {
        compacted + (space.currentRevision - compacted + 1) / 2
    }

    /// Returns the next time at which an early compaction may become possible. It waits for the end of a sweep or of an
    /// interval, and no event reports either. History that leaves its retention is noticed at the next sample.
    private func nextEarlyChance(now: UInt64, _ space: HistorySpace) -> UInt64 {
        guard space.isLarge else { return .max }
        guard space.isSwept else { return 0 }
        guard let lastEarly else { return .max }
        return [lastEarly + Self.lastResortInterval, lastEarly + Self.earlyInterval].first { $0 > now } ?? .max
    }

    private mutating func compact(to revision: Int64, _ reason: Compaction.Reason) -> Compaction? {
        guard revision > compacted, revision > 0 else { return nil }
        compacted = revision
        return Compaction(revision: revision, reason: reason)
    }
}
