// The apply thread's decisions: applies committed entries, releases reads that wait for an index, reports progress to
// the replica, and manages the store's space (alarms, removal of compacted history).
//
// Callers: `ApplyThread` in production and `MemberDriver` in the simulator. Each passes its inbox to `step` and
// executes the actions. It then calls `maintainStore`, and executes that result too.
//
// Invariants: a membership change is reported to the replica before its entry is reported as applied. A response is
// sent only after the state that it depends on is published (the order of `ApplyActions`).

package import MartletMVCC
import MartletPrimitives
import MartletRaftCore
package import MartletStateMachine
import Synchronization

/// See the head of this file. Owner: the apply thread.
package struct ApplyTurn {
    /// The replica is woken after this many applied bytes. Smaller progress waits for its next event or tick.
    private static let silentBytesMax = 1 << 20
    /// The backend thread is woken when this many bytes are unpersisted. It finds smaller amounts by polling.
    private static let persistBytes = 16 << 20

    private let stateMachine: StateMachine
    private let sweepKeys: Int
    private let sweepPauseNanoseconds: UInt64
    private var waitingReads: [(context: UInt64, index: LogIndex)] = []
    private var spaceAlarms: SpaceAlarms
    private var published: AppliedView
    /// Applied bytes since the replica was last woken.
    private var silentBytes = 0
    /// The value of `StateMachine.bootstrap` that the replica knows.
    private var reportedBootstrap: UInt64
    /// Another thread hashes compactions, or is about to.
    private var isHashing = false
    /// The earliest time for the next step of a sweep.
    private var nextSweep: UInt64 = 0

    private var store: Store { stateMachine.store }

    /// - Parameters:
    ///   - sweepKeys: the keys examined in one step of a sweep. 512 keys take a few tenths of a millisecond.
    ///   - sweepPauseNanoseconds: the time between two steps of a sweep.
    package init(
        stateMachine: StateMachine, quota: SpaceQuota, sweepKeys: Int = 512, sweepPauseNanoseconds: UInt64 = 0
    ) {
        self.stateMachine = stateMachine
        self.sweepKeys = sweepKeys
        self.sweepPauseNanoseconds = sweepPauseNanoseconds
        spaceAlarms = SpaceAlarms(quota: quota, member: stateMachine.identity.memberID)
        published = AppliedView(stateMachine)
        reportedBootstrap = stateMachine.bootstrap.load(ordering: .relaxed)
    }

    // MARK: Entries and reads

    /// Processes the whole inbox.
    ///
    /// - Parameter now: monotonic nanoseconds.
    /// - Throws: when the store can no longer be trusted; the process must stop.
    package mutating func step(
        _ items: [ApplyItem], now: UInt64, view: ApplyInputs, into actions: inout ApplyActions
    ) throws(StoreError) {
        actions.removeAll()

        let before = store.appliedIndex
        for item in items {
            switch item {
            case .entries(let entries):
                for entry in entries { try apply(entry, now: now, into: &actions) }
            case .read(let context, let index): waitingReads.append((context, index))
            case .compactionsHashed: isHashing = false
            }
        }

        if store.appliedIndex > before {
            silentBytes += items.reduce(0) { $0 + $1.payloadBytes }
            report(view, into: &actions)
        }
        if !waitingReads.isEmpty { releaseReads(into: &actions) }
    }

    private func apply(_ entry: Entry, now: UInt64, into actions: inout ApplyActions) throws(StoreError) {
        guard entry.kind.changesConfiguration else {
            return actions.answers.append(
                try stateMachine.apply(index: entry.index, term: entry.term, payload: entry.payload, now: now))
        }

        let (result, change) = try stateMachine.applyChange(
            index: entry.index, term: entry.term, kind: entry.kind, payload: entry.payload, now: now)
        actions.answers.append(result)
        actions.replicaEvents.append(.changeApplied(index: entry.index, change: change))
        actions.wakesReplica = true
        if let change { actions.membershipChanges.append(change) }
    }

    /// Publishes the new state and reports the applied index to the replica. The replica needs the index only to free
    /// memory and to take up a leader's work, so it is not woken for every batch.
    private mutating func report(_ view: ApplyInputs, into actions: inout ApplyActions) {
        published = AppliedView(stateMachine)
        actions.published = published

        let bootstrap = stateMachine.bootstrap.load(ordering: .relaxed)
        if bootstrap != reportedBootstrap {
            reportedBootstrap = bootstrap
            actions.replicaEvents.append(.founded(bootstrap))
            actions.wakesReplica = true
        }

        actions.replicaEvents.append(.applied(through: published.appliedIndex))
        if silentBytes >= Self.silentBytesMax || view.isAwaited { actions.wakesReplica = true }
        if actions.wakesReplica { silentBytes = 0 }
    }

    private mutating func releaseReads(into actions: inout ApplyActions) {
        let applied = store.appliedIndex
        waitingReads.removeAll { read in
            guard read.index <= applied else { return false }
            actions.readable.append(read.context)
            return true
        }
    }

    // MARK: Space

    /// Raises or clears the space alarms, and does one step of removing compacted history. Called after the actions of
    /// `step` are executed, because no client waits for it.
    package mutating func maintainStore(now: UInt64, view: ApplyInputs) -> ApplyUpkeep {
        let numbers = store.numbers()
        var upkeep = ApplyUpkeep()
        upkeep.liveBytes = numbers.liveBytes
        upkeep.wakesStore = numbers.unpersistedBytes >= Self.persistBytes || numbers.wantsCommit

        spaceAlarms.watch(numbers, published, view, now: now, into: &upkeep)
        if now >= nextSweep { sweep(versions: numbers.versions, now: now, into: &upkeep) }
        if now < nextSweep { upkeep.sweepPauseNanoseconds = nextSweep - now }
        return upkeep
    }

    /// Records that the hashing that the last `maintainStore` asked for cannot begin now. The next call asks again.
    package mutating func hashingRefused() { isHashing = false }

    private mutating func sweep(versions: Int, now: UInt64, into upkeep: inout ApplyUpkeep) {
        switch store.sweepStep(maxKeys: sweepKeys) {
        case .more:
            upkeep.sweptVersions = versions - store.numbers().versions
            if sweepPauseNanoseconds == 0 { upkeep.hasMore = true } else { nextSweep = now + sweepPauseNanoseconds }
        case .finished(let revision):
            upkeep.sweptVersions = versions - store.numbers().versions
            upkeep.sweptRevision = revision
            upkeep.wakesStore = true
            upkeep.hasMore = true
        case .waiting:
            // A compaction's hash covers the history that the sweep removes.
            guard !isHashing, store.hasUnhashedCompactions else { return }
            isHashing = true
            upkeep.mustHashCompactions = true
        case .idle: break
        }
    }
}
