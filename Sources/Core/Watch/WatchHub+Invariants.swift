import DequeModule
import MartletPrimitives

extension WatchHub {
    /// Checks the invariants that hold between two calls of the hub. It examines every watcher, so only tests and the
    /// simulator call it.
    package func checkInvariants() {
        invariant(position <= target, "revisions are distributed that the store has not published")
        invariant(isTurnScheduled || position == target, "revisions wait without a turn")
        invariant(isTurnScheduled || !canTransfer, "a large response waits without a turn")
        invariant(touchedGroups.isEmpty && leftBehind.isEmpty, "a distribution has not finished")

        let watchers = streams.flatMap(\.watchers)
        let behind = watchers.filter { $0.state != .synced }
        invariant(totals.streams == streams.count && totals.watchers == watchers.count, "the totals are wrong")
        invariant(totals.slowWatchers == behind.count, "the number of lagging watchers is wrong")
        invariant(laggingNextSum == behind.reduce(0) { $0 + $1.neededRevision }, "needed revisions are miscounted")
        invariant(laggingWantsPreviousCount == behind.count(where: \.wantsPrevious), "previous values are miscounted")

        for (index, stream) in streams.enumerated() {
            invariant(stream.index == index, "a stream has the wrong position in its hub")
            invariant(
                stream.laggingCount == stream.watchers.count { $0.state != .synced },
                "a stream miscounts its lagging watchers")
            invariant(
                stream.isAwaitingProgress == progressWaiters.contains { $0 === stream }, "a progress request is lost")
        }
        for watcher in watchers { check(watcher) }
    }

    private func check(_ watcher: Watcher) {
        let isListed = watcher.variant.synced.dropFirst(watcher.variantIndex).first === watcher
        invariant(isListed == (watcher.state == .synced), "exactly the synced watchers get new events")
        invariant(watcher.state != .closed, "a stream keeps a closed watcher")

        let isInCohort = watcher.cohort?.members[watcher.cohortIndex] === watcher
        let isReading = tailLane.read != nil || historyLane.read != nil
        let isBeingServed = unfinishedScan != nil || largeRevision != nil || watcher.stream.transfer != nil
        invariant(isInCohort == (watcher.state == .queued), "exactly the queued watchers are in a cohort")
        invariant(watcher.state != .waiting || isReading, "a watcher waits for the disk without a read")
        invariant(watcher.state != .taken || isBeingServed, "a watcher has not returned to the queue")
        guard watcher.state == .queued, canCatchUp else { return }
        invariant(isTurnScheduled, "a watcher waits without a turn")
    }
}
