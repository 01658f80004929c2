import DequeModule
package import MartletMVCC
package import MartletPrimitives
import MartletWire

// Watch: sends every change to all watchers of its key, in order, once and without gaps.
//
// Purpose: each event loop has one hub, which serves the Watch streams of the loop's connections. The hub reads the
// store's tail (recent events in memory) or, for watchers far behind, its history (the file). It finds the watchers of
// each event, and writes `WatchResponse` messages into the streams' sinks. It reads no clock and starts no threads.
//
// Owner: the hub's event loop. The hub, its streams and its watchers are used on that thread only, without locks.
//
// How it works: the hub's *position* is the newest revision that has been distributed. A watcher is *synced* if it has
// been sent everything up to the position; it then costs no time until one of its keys changes. Otherwise it *lags*,
// and the hub remembers only the next revision it needs, not its events. A lagging watcher whose stream has no room is
// *parked*. The others wait in a queue and are served in turns until they reach the position; watchers at similar
// revisions share one read. A watcher begins to lag when it starts at an old revision, when its stream has no room for
// an event, when a turn's limits are reached before its event is sent, when the tail no longer holds the revisions
// after the position, when an event lacks the previous value that it wants, or when a revision is too large for one
// turn (`WatchHub+LargeRevision.swift`). Another thread makes all reads from the disk (`WatchHub+Disk.swift`).
//
// Watchers of the same keys form a *group*, and the watchers of a group with the same options form a *variant*. A
// *scan* is one read for lagging watchers, and the queued watchers that need the same revision form a *cohort*.
//
// Invariants:
//  - A watcher is sent the events of its keys in ascending revisions, each once, from its start revision on.
//  - The events of one revision are in one response or, if the client asked for fragments, in consecutive fragments.
//  - A progress response with revision r is sent only after all events up to r of the watchers it covers.
//  - The memory for a watcher does not grow with the number of events that it has yet to be sent. A sink buffers at
//    most one response (or the small ones of one tick) beyond its high-water mark, and one part of a large revision.
//
// Limits: see `WatchConfiguration`.

/// Serves the watchers of one event loop: see the top of this file.
///
/// Must not be called from inside a sink's `send` or from inside `scheduleTurn`.
package final class WatchHub {
    let configuration: WatchConfiguration
    let source: any WatchSource
    private let scheduleTurn: () -> Void
    private var random: PRNG

    /// Everything up to this revision has been distributed to synced watchers.
    var position: Int64
    /// The newest revision that the store has published. Distribution continues until `position` reaches it.
    private(set) var target: Int64
    private(set) var compactRevision: Int64
    private(set) var isTurnScheduled = false

    var matcher = RangeMatcher()
    /// The result of the last lookup. It is kept only for its memory.
    var matches = RangeMatcher.Matches()
    /// The lagging watchers whose stream had room when they were added.
    var lagging = LaggingQueue()
    var arrivals = Arrivals()
    let tailLane = ScanLane()
    let historyLane = ScanLane()
    var isHistoryNext = false
    /// The scan whose responses have exceeded a turn's budget.
    var unfinishedScan: Scan?
    /// The large revision that lagging watchers are waiting for.
    var largeRevision: LargeRevision?
    /// The transfers of large revisions whose stream may have room, in the order of their turns.
    var transfers = Deque<LargeTransfer>()
    private(set) var streams: [WatchStream] = []
    /// Streams whose progress request waits for its response. Some may have been closed since.
    private(set) var progressWaiters: [WatchStream] = []

    var totals = WatchCounters()
    /// The sum of `neededRevision` over all lagging watchers, from which `counters` computes `pendingRevisions`.
    var laggingNextSum: Int64 = 0
    var laggingWantsPreviousCount = 0

    // Temporary data of one distribution, kept to reuse the memory.
    var batch = EventBatch()
    let payload: EventPayload
    var touchedGroups: [WatcherGroup] = []
    var leftBehind: [Watcher] = []
    let headerMemory = UnsafeMutableRawBufferPointer.allocate(byteCount: 64, alignment: 8)
    /// The part of `headerMemory` that contains the encoded header.
    var headerField = UnsafeRawBufferPointer(start: nil, count: 0)

    /// Creates a hub that starts at the source's current revision.
    ///
    /// - Parameters:
    ///   - random: Determines the random part of the intervals between progress notifications.
    ///   - scheduleTurn: Called when there is work and no turn is scheduled. The owner must then call `turn()` once,
    ///     soon, after its other pending work.
    package init(
        source: any WatchSource, configuration: WatchConfiguration = WatchConfiguration(), random: PRNG,
        scheduleTurn: @escaping () -> Void
    ) {
        self.source = source
        self.configuration = configuration
        self.random = random
        self.scheduleTurn = scheduleTurn

        // A response that is split into fragments is always shared.
        payload = EventPayload(sharedBytesMin: min(configuration.sharedBytesMin, configuration.fragmentBytesMax / 2))
        position = source.currentRevision
        target = position
        compactRevision = source.compactRevision
    }

    deinit { headerMemory.deallocate() }

    // MARK: Entry points

    /// Opens a stream without watchers. The hub retains the stream, and the stream its sink, until
    /// `WatchStream.close()` is called.
    package func openStream(sink: any WatchStreamSink) -> WatchStream {
        let stream = WatchStream(hub: self, sink: sink, index: streams.count)
        streams.append(stream)
        totals.streams += 1
        return stream
    }

    /// Must be called when the store has published revisions up to `revision`; one call suffices for any number of
    /// them. Sends as many events as one turn may, and the rest in later turns.
    package func newRevisions(upTo revision: Int64) {
        target = max(target, revision)

        var budget = TurnBudget(configuration)
        advance(&budget)
        count(budget)

        respondToProgress()
        scheduleIfNeeded()
    }

    /// Does one turn of work, limited by `WatchConfiguration`. Must be called after `scheduleTurn` was called.
    ///
    /// - Throws: The error of a failed read from history, except for compaction. The store cannot be trusted then, and
    ///   the process must stop.
    package func turn() throws(StoreError) {
        isTurnScheduled = false
        noteCompaction()

        var budget = TurnBudget(configuration)
        advance(&budget)
        count(budget)

        // Transfers and scans have budgets of their own, so that new revisions cannot starve them.
        budget = TurnBudget(configuration)
        try continueTransfers(&budget)
        count(budget)

        budget = TurnBudget(configuration)
        defer { count(budget) }
        try catchUp(&budget)

        respondToProgress()
        scheduleIfNeeded()
    }

    /// Sends the progress notifications that are due. Must be called at least ten times in each
    /// `progressIntervalNanoseconds`.
    ///
    /// - Parameter now: The time of a monotonic clock in nanoseconds.
    package func tick(now: UInt64) {
        for stream in streams { stream.notifyProgress(now: now) }
    }

    /// The hub's metrics, computed in O(1).
    package var counters: WatchCounters {
        var counters = totals
        counters.pendingRevisions = max(0, Int64(counters.slowWatchers) * (position + 1) - laggingNextSum)
        return counters
    }

    /// The newest revision that has been distributed.
    package var currentPosition: Int64 { position }

    // MARK: Distribution to synced watchers

    private func advance(_ budget: inout TurnBudget) {
        while position < target {
            if totals.watchers == totals.slowWatchers {
                // No watcher is synced. Lagging watchers read the events themselves.
                position = target
                return
            }
            guard budget.remains else { return }

            let events = source.tailEvents(
                after: position, through: target, maxBytes: configuration.batchBytesMax)
            guard var events, !events.prefix(1).contains(where: isLarge) else { return leaveTail() }

            // Stop before the first large revision. Earlier revisions are sent from the tail, because the store may
            // have compacted them.
            if let large = events.firstIndex(where: isLarge) { events.removeSubrange(large...) }
            guard let last = events.last else {
                position = target
                return
            }

            distribute(events, &budget)
            position = last.main
        }
    }

    /// Makes all synced watchers lag, because the revisions after `position` are no longer in memory or too large.
    private func leaveTail() {
        for stream in streams {
            for watcher in stream.watchers where watcher.state == .synced {
                let next = max(watcher.next, position + 1)
                if next <= target { becomeLagging(watcher, next: next) }
            }
        }
        position = target
    }

    // MARK: Watchers

    func becomeLagging(_ watcher: Watcher, next: Int64) {
        watcher.variant.remove(watcher)
        watcher.next = next

        watcher.stream.laggingCount += 1
        totals.slowWatchers += 1
        laggingNextSum += next
        if watcher.wantsPrevious { laggingWantsPreviousCount += 1 }

        enqueueIfWritable(watcher)
    }

    func becomeSynced(_ watcher: Watcher) {
        forgetLagging(watcher)
        watcher.variant.add(watcher)
        watcher.state = .synced
    }

    private func forgetLagging(_ watcher: Watcher) {
        watcher.stream.laggingCount -= 1
        totals.slowWatchers -= 1
        laggingNextSum -= watcher.next
        if watcher.wantsPrevious { laggingWantsPreviousCount -= 1 }
    }

    /// Adds a lagging watcher to the queue if its stream has room, and parks it otherwise. `turn()` serves it later.
    func enqueueIfWritable(_ watcher: Watcher) {
        guard watcher.stream.isWritable else { return watcher.stream.park(watcher) }
        lagging.add(watcher)
    }

    /// Lets a watcher that was taken out of the queue continue at revision `next`.
    func putBack(_ watcher: Watcher, next: Int64) {
        laggingNextSum += next - watcher.next
        watcher.next = next

        if next > position {
            becomeSynced(watcher)
        } else {
            enqueueIfWritable(watcher)
        }
    }

    /// Removes a watcher from the hub. The stream removes it from its own lists.
    func drop(_ watcher: Watcher) {
        switch watcher.state {
        case .synced: watcher.variant.remove(watcher)
        case .parked, .waiting, .taken, .gathered: forgetLagging(watcher)
        case .queued:
            lagging.take(watcher)
            forgetLagging(watcher)
        case .closed: return
        }
        watcher.state = .closed

        totals.watchers -= 1
        totals.watcherBytes -= watcher.variant.group.range.watcherBytes
        watcher.variant.group.release(watcher.variant)
        matcher.release(watcher.variant.group)
    }

    // MARK: Helpers

    /// Removes a closed stream from the hub.
    func remove(_ stream: WatchStream) {
        let last = streams.removeLast()
        if last !== stream {
            streams[stream.index] = last
            last.index = stream.index
        }

        // Closed streams leave this list in bulk, so that closing one does not cost a search.
        if progressWaiters.count > 2 * streams.count { progressWaiters.removeAll { $0.sink == nil } }
        totals.streams -= 1
    }

    func waitForProgress(_ stream: WatchStream) { progressWaiters.append(stream) }

    private func respondToProgress() {
        progressWaiters.removeAll { stream in
            guard stream.respondToProgress() else { return false }
            stream.isAwaitingProgress = false
            return true
        }
    }

    func scheduleIfNeeded() {
        guard !isTurnScheduled, position < target || canCatchUp || canTransfer else { return }
        isTurnScheduled = true
        scheduleTurn()
    }

    private func count(_ budget: TurnBudget) {
        totals.eventsSent += budget.eventsSent
        totals.responsesSent += UInt64(budget.responsesSent)
    }

    func noteCompaction() { compactRevision = max(compactRevision, source.compactRevision) }

    func noteCompaction(to revision: Int64) { compactRevision = max(compactRevision, revision) }

    /// Returns a response header with `revision`.
    func header(revision: Int64) -> ResponseHeader {
        let identity = source.identity
        return ResponseHeader(
            clusterID: identity.clusterID, memberID: identity.memberID, revision: revision,
            raftTerm: identity.raftTerm)
    }

    /// Returns the progress interval plus a random part of up to a tenth, so that streams opened together are not
    /// notified together.
    func nextProgressDelay() -> UInt64 {
        let interval = configuration.progressIntervalNanoseconds
        return interval + UInt64(random.next(in: 0..<max(1, Int(interval / 10))))
    }
}

/// The limits of one turn, and what the turn has sent.
struct TurnBudget {
    private let responsesMax: Int
    private var bytesLeft: Int
    private(set) var responsesSent = 0
    var eventsSent: UInt64 = 0

    init(_ configuration: WatchConfiguration) {
        responsesMax = configuration.turnResponsesMax
        bytesLeft = configuration.turnBytesMax
    }

    var remains: Bool { responsesSent < responsesMax && bytesLeft > 0 }

    mutating func spend(responses: Int, bytes: Int) {
        responsesSent += responses
        bytesLeft -= bytes
    }
}
