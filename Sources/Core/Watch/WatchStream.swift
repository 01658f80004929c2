import MartletPrimitives
package import MartletWire

/// The result of a request on a watch stream.
package enum WatchRequestOutcome: Equatable, Sendable {
    case accepted
    /// The client sends requests without reading the replies. The caller must close the stream with RESOURCE_EXHAUSTED
    /// and `WatchCancelReason.tooManyRequests`. To avoid this, do not read requests while the stream is not writable.
    case overloaded
}

/// One gRPC Watch stream. Owner: the hub's event loop.
///
/// Requests get their replies in order, before the call returns unless a large revision is being sent. The hub sends
/// events and progress responses.
package final class WatchStream {
    private let hub: WatchHub
    private(set) var sink: (any WatchStreamSink)?
    /// The index in the hub's list of streams.
    var index: Int

    /// All open watchers, in an order that depends only on the requests.
    private(set) var watchers: [Watcher] = []
    private var watcherOfID: [Int64: Watcher] = [:]
    private var nextID: Int64 = 0
    var laggingCount = 0
    /// The watchers that wait for room. Some may have been closed since.
    private var parked: [Watcher] = []
    private var stalledReplies = 0
    /// The large revision that is being sent, and the replies that wait for its end.
    var transfer: LargeTransfer?
    private var heldReplies: [WatchResponse] = []

    private var isProgressRequested = false
    /// True if the stream is in the hub's list of waiting progress requests. It may stay there for a while after its
    /// progress response was sent.
    var isAwaitingProgress = false
    private var progressNotifyCount = 0
    /// When the next progress notifications are due; nil until `notifyProgress` finds a watcher that wants them.
    private var progressDeadline: UInt64?

    init(hub: WatchHub, sink: any WatchStreamSink, index: Int) {
        self.hub = hub
        self.sink = sink
        self.index = index
    }

    /// True if a new response may be sent now.
    package var isWritable: Bool { transfer == nil && sink?.isWritable == true }

    /// Sends a response if the stream has room. Returns false if it has none.
    @inline(__always)
    func offer(size: Int, _ fill: (UnsafeMutableRawBufferPointer) -> Void) -> Bool {
        guard transfer == nil, let sink, sink.isWritable else { return false }
        sink.send(size: size, fill)
        return true
    }

    // MARK: Requests

    /// Handles one request. Does nothing on a closed stream. The caller must have checked that the user may read the
    /// keys, or else call `refuse`.
    package func handle(_ request: WatchRequestView) -> WatchRequestOutcome {
        switch request {
        case .create(let request): create(request)
        case .cancel(let id): cancel(watchID: id)
        case .progress: requestProgress()
        case .empty: .accepted
        }
    }

    /// Creates a watcher and replies `created`. The reply to a request that cannot be granted has `created` and
    /// `canceled` together, and a reason. If the start revision has been compacted, `canceled` follows in a second
    /// reply.
    package func create(_ request: WatchCreateRequestView) -> WatchRequestOutcome {
        guard sink != nil else { return .accepted }
        guard request.startRevision >= 0 else { return refuse(reason: WatchCancelReason.compacted) }
        guard let range = WatchRange(request) else { return refuse(reason: WatchCancelReason.emptyRange) }
        guard request.watchID == 0 || watcherOfID[request.watchID] == nil else {
            return refuse(reason: WatchCancelReason.duplicateID)
        }

        let hasRoom =
            watchers.count < hub.configuration.streamWatchersMax
            && hub.totals.watcherBytes + range.watcherBytes <= hub.configuration.watcherBytesMax
        guard hasRoom else { return refuse(reason: WatchCancelReason.tooManyRequests) }

        let id = request.watchID == 0 ? freeID() : request.watchID
        hub.noteCompaction()

        // The client may have seen revisions that the hub has yet to distribute. A watch without a start revision
        // begins after the store's current one.
        let current = hub.source.currentRevision
        let outcome = reply(watchID: id, revision: current) { $0.created = true }
        guard outcome == .accepted else { return outcome }

        let start = request.startRevision
        guard start == 0 || start >= hub.compactRevision else {
            replyCompacted(watchID: id, compactRevision: hub.compactRevision)
            return outcome
        }

        if request.prevKv { hub.source.wantPrevious() }
        var compactedStart: Int64 = 0
        if request.prevKv, start == hub.compactRevision { compactedStart = start }
        let variant = hub.matcher.acquire(range).acquireVariant(EventOptions(request), compactedStart: compactedStart)

        // Revision 1 is the empty store and has no events.
        let watcher = Watcher(
            stream: self, variant: variant, id: id,
            isFragmented: request.fragment, notifiesProgress: request.progressNotify, startRevision: start,
            next: start == 0 ? current + 1 : max(start, 2))
        insert(watcher)
        return outcome
    }

    /// Refuses a create request: replies `created` and `canceled` together, with `reason`.
    package func refuse(reason: String) -> WatchRequestOutcome {
        reply(watchID: -1, revision: hub.source.currentRevision) { response in
            response.created = true
            response.canceled = true
            response.cancelReason = reason
        }
    }

    /// Cancels a watcher and replies `canceled`. Does nothing if no watcher has the ID.
    package func cancel(watchID id: Int64) -> WatchRequestOutcome {
        guard let watcher = watcherOfID[id] else { return .accepted }

        remove(watcher)
        let outcome = reply(watchID: id, revision: hub.source.currentRevision) { $0.canceled = true }
        respondToProgressIfRequested()
        return outcome
    }

    /// Requests a progress response for the whole stream. It is sent as soon as all watchers have been sent everything
    /// up to its revision. One response serves all requests that wait at that time.
    package func requestProgress() -> WatchRequestOutcome {
        guard sink != nil, !isProgressRequested else { return .accepted }

        isProgressRequested = true
        if !respondToProgress(), !isAwaitingProgress {
            isAwaitingProgress = true
            hub.waitForProgress(self)
        }
        return .accepted
    }

    // MARK: The sink

    /// Must be called when the sink has become writable again.
    package func becameWritable() {
        if let transfer {
            hub.enqueue(transfer)
            return hub.scheduleIfNeeded()
        }
        guard isWritable else { return }

        stalledReplies = 0
        for watcher in exchange(&parked, with: []) where watcher.state == .parked {
            hub.enqueueIfWritable(watcher)
        }
        hub.scheduleIfNeeded()
        respondToProgressIfRequested()
    }

    /// Makes a lagging watcher wait until the stream has room.
    func park(_ watcher: Watcher) {
        watcher.state = .parked
        parked.append(watcher)
    }

    /// Continues with everything that has waited for a large revision.
    func completeTransfer() {
        transfer.take()?.end()
        for reply in exchange(&heldReplies, with: []) { send(reply) }
        sink?.transferEnded(isComplete: true)
        becameWritable()
    }

    /// Closes the stream and releases its sink. Nothing is sent any more. Further calls do nothing.
    package func close() {
        guard sink != nil else { return }

        sink = nil
        for watcher in watchers { hub.drop(watcher) }
        transfer.take()?.end()
        parked = []
        watchers = []
        watcherOfID = [:]
        isProgressRequested = false
        hub.remove(self)
    }

    // MARK: Watchers

    private func freeID() -> Int64 {
        while watcherOfID[nextID] != nil { nextID += 1 }
        defer { nextID += 1 }
        return nextID
    }

    private func insert(_ watcher: Watcher) {
        watcher.streamIndex = watchers.count
        watchers.append(watcher)
        watcherOfID[watcher.id] = watcher
        if watcher.notifiesProgress { progressNotifyCount += 1 }

        hub.totals.watchers += 1
        hub.totals.watcherBytes += watcher.variant.group.range.watcherBytes

        // Every watcher starts as a synced one. If it needs revisions that were already distributed, it lags at once.
        watcher.variant.add(watcher)
        watcher.state = .synced
        guard watcher.next <= hub.position else { return }
        hub.becomeLagging(watcher, next: watcher.next)
        hub.noteArrival(of: watcher)
        hub.scheduleIfNeeded()
    }

    private func remove(_ watcher: Watcher) {
        hub.drop(watcher)
        watcherOfID.removeValue(forKey: watcher.id)
        if watcher.notifiesProgress { progressNotifyCount -= 1 }

        let last = watchers.removeLast()
        if last !== watcher {
            watchers[watcher.streamIndex] = last
            last.streamIndex = watcher.streamIndex
        }
    }

    /// Cancels a watcher whose next revision has been compacted. The stream stays open.
    func cancelCompacted(_ watcher: Watcher, compactRevision: Int64) {
        remove(watcher)
        replyCompacted(watchID: watcher.id, compactRevision: compactRevision)
    }

    private func replyCompacted(watchID: Int64, compactRevision: Int64) {
        // The header has revision 0, as in etcd.
        var response = WatchResponse(header: hub.header(revision: 0), watchID: watchID)
        response.canceled = true
        response.compactRevision = compactRevision
        send(response)
    }

    // MARK: Progress

    /// Responds to a pending progress request. Returns false if the request must wait.
    func respondToProgress() -> Bool {
        guard isProgressRequested else { return true }
        guard laggingCount == 0, isWritable else { return false }

        let revision = hub.position
        for watcher in watchers where watcher.progressFloor > revision { return false }

        isProgressRequested = false
        sendProgress(watchID: -1, revision: revision)
        return true
    }

    /// Responds to a pending progress request if possible. The hub removes the stream from its list at its next
    /// attempt.
    private func respondToProgressIfRequested() {
        if isProgressRequested { _ = respondToProgress() }
    }

    /// At the end of each interval, notifies the idle watchers that want progress notifications. If a watcher lags or
    /// its stream has no room, it is notified as soon as possible, unless it is sent events first.
    func notifyProgress(now: UInt64) {
        guard progressNotifyCount > 0 else { return }
        guard let deadline = progressDeadline else {
            progressDeadline = now + hub.nextProgressDelay()
            return
        }

        let isDue = now >= deadline
        if isDue { progressDeadline = now + hub.nextProgressDelay() }

        let revision = hub.position
        for watcher in watchers where watcher.notifiesProgress && (isDue || watcher.isProgressDue) {
            if watcher.hasSentEvents {
                watcher.isProgressDue = false
            } else if watcher.state == .synced, watcher.progressFloor <= revision, isWritable {
                watcher.isProgressDue = false
                sendProgress(watchID: watcher.id, revision: revision)
            } else {
                watcher.isProgressDue = true
            }

            if isDue { watcher.hasSentEvents = false }
        }
    }

    private func sendProgress(watchID: Int64, revision: Int64) {
        send(WatchResponse(header: hub.header(revision: revision), watchID: watchID))
    }

    // MARK: Helpers

    /// Sends a reply, and counts the replies that wait because the client does not read.
    private func reply(
        watchID: Int64, revision: Int64, _ change: (inout WatchResponse) -> Void
    ) -> WatchRequestOutcome {
        guard sink != nil else { return .accepted }
        if !isWritable { stalledReplies += 1 }
        guard stalledReplies <= hub.configuration.stalledRepliesMax else { return .overloaded }

        var response = WatchResponse(header: hub.header(revision: revision), watchID: watchID)
        change(&response)
        send(response)
        return .accepted
    }

    private func send(_ response: WatchResponse) {
        guard transfer == nil else { return heldReplies.append(response) }

        sink?.send(size: response.encodedSize) { buffer in
            var writer = ProtoWriter(buffer)
            response.write(to: &writer)
            writer.finish()
        }
        hub.totals.responsesSent += 1
    }
}

extension WatchRange {
    /// The keys that a request names; nil if the range is empty.
    init?(_ request: WatchCreateRequestView) {
        let key = request.key.isEmpty ? Bytes([0]) : Bytes(copying: request.key)
        if request.rangeEnd.isEmpty {
            self.init(key: key, end: nil)
        } else if request.rangeEnd.count == 1, request.rangeEnd[0] == 0 {
            // In etcd's API, an end of one zero byte means all keys from `key` on.
            self.init(key: key, end: Bytes())
        } else {
            let end = Bytes(copying: request.rangeEnd)
            guard key < end else { return nil }
            self.init(key: key, end: end)
        }
    }
}

extension EventOptions {
    init(_ request: WatchCreateRequestView) {
        self = []
        if request.prevKv { insert(.previous) }
        if request.filtersPuts { insert(.withoutPuts) }
        if request.filtersDeletes { insert(.withoutDeletes) }
    }
}
