import DequeModule
import MartletPrimitives
package import MartletStateMachine

/// The interface through which an event loop reaches the replica. The server and the simulator each implement it with
/// their own inboxes.
package protocol RequestPath {
    /// False while too many revisions wait to be persisted.
    var storeHasRoom: Bool { get }
    /// The member stops: it takes no new requests.
    var isStopping: Bool { get }
    /// Linearizable reads need nothing but the published view: this member leads, and is the only one.
    var servesReadsLocally: Bool { get }
    /// Hands an event to the replica. False when its inbox is full or closed.
    func send(_ event: ReplicaEvent) -> Bool
}

/// Limits of the requests of one event loop.
package struct RequestLimits: Sendable {
    /// The time that a request may wait for its response.
    package var timeoutNanoseconds: UInt64
    /// The largest request that the log takes.
    package var requestBytesMax: Int

    /// As etcd: five seconds and two election timeouts.
    package init(electionNanoseconds: UInt64, requestBytesMax: Int) {
        timeoutNanoseconds = 5_000_000_000 + 2 * electionNanoseconds
        self.requestBytesMax = requestBytesMax
    }
}

/// The admitted requests of one event loop that wait for a response from another thread.
///
/// A write is proposed, or first waits for room (`ProposalBacklog`). A linearizable read asks for its read index. Each
/// request completes once: with the response, a refusal or a timeout. The outcome of a write that timed out is unknown,
/// because it may still be committed.
///
/// Owner: the event loop. `Waiter` receives the response.
package struct PendingRequests<Waiter> {
    package enum ReadStart {
        /// The published view contains all acknowledged writes, so the read can be served at once.
        case now
        /// The waiter gets its response when the read index is applied.
        case waits
        case refused(RequestError)
    }

    package let limits: RequestLimits
    private var identities: RequestIdentities
    private var waiters: [UInt64: Waiter] = [:]
    /// The timeouts of the requests, ordered by deadline.
    private var timeouts = Deque<Timeout>()
    private var backlog: ProposalBacklog
    /// `newSlowReads` has already examined the reads up to this deadline.
    private var slowReadsCountedTo: UInt64 = 0

    package init(identities: RequestIdentities, limits: RequestLimits, backlog: ProposalBacklog) {
        self.identities = identities
        self.limits = limits
        self.backlog = backlog
    }

    /// True if no request waits.
    package var isEmpty: Bool { waiters.isEmpty }

    /// True if proposals wait for room: `proposeWaiting` is to be called soon.
    package var hasBacklog: Bool { !backlog.isEmpty }

    package mutating func makeID() -> UInt64 { identities.next() }

    // MARK: Starting requests

    /// Proposes a request, or keeps it until there is room. Returns an error when the request is refused at once;
    /// `waiter` is not called for it.
    package mutating func propose(
        _ proposal: Proposal, for waiter: Waiter, through path: some RequestPath, now: UInt64
    ) -> RequestError? {
        guard proposal.payload.count <= limits.requestBytesMax else { return .requestTooLarge }

        if path.storeHasRoom, backlog.hasRoom(for: proposal.payload.count) {
            guard path.send(.propose(proposal)) else { return refusal(path) }
            backlog.proposed(proposal)
        } else {
            guard !path.isStopping, backlog.append(proposal) else { return refusal(path) }
        }

        wait(for: proposal.id, waiter, now: now)
        return nil
    }

    /// Submits the proposals of the backlog in order, while there is room. Returns the waiters of refused proposals.
    package mutating func proposeWaiting(through path: some RequestPath) -> [(
        waiter: Waiter, error: RequestError
    )] {
        var refused: [(Waiter, RequestError)] = []
        while path.storeHasRoom, let proposal = backlog.popFirst() {
            // A request that has timed out is not proposed any more.
            guard waiters[proposal.id] != nil else { continue }
            if path.send(.propose(proposal)) {
                backlog.proposed(proposal)
            } else if let waiter = end(proposal.id) {
                refused.append((waiter, refusal(path)))
            }
        }
        return refused
    }

    /// Begins a linearizable read.
    package mutating func read(
        for waiter: @autoclosure () -> Waiter, through path: some RequestPath, now: @autoclosure () -> UInt64
    ) -> ReadStart {
        if path.servesReadsLocally { return .now }

        let id = makeID()
        guard path.send(.read(context: id)) else { return .refused(refusal(path)) }
        wait(for: id, waiter(), now: now(), isRead: true)
        return .waits
    }

    /// Notes that `waiter` waits for the response to a request that was handed to another thread.
    package mutating func wait(for id: UInt64, _ waiter: Waiter, now: UInt64, isRead: Bool = false) {
        timeouts.append(Timeout(id: id, deadline: now + limits.timeoutNanoseconds, isRead: isRead))
        waiters[id] = waiter
    }

    /// The error for a request that the replica's inbox has refused.
    package func refusal(_ path: some RequestPath) -> RequestError {
        path.isStopping ? .stopped : .tooManyRequests
    }

    // MARK: Ending requests

    /// Removes a request that has its response or was refused, and returns its waiter. Returns nil for a request that
    /// has timed out, and for one from before a restart.
    package mutating func end(_ id: UInt64) -> Waiter? {
        backlog.answered(id)
        return waiters.removeValue(forKey: id)
    }

    /// Ends the next request that has timed out. Nil when there is none.
    package mutating func nextExpired(now: UInt64) -> (waiter: Waiter, error: RequestError)? {
        while let first = timeouts.first, first.deadline <= now || waiters[first.id] == nil {
            timeouts.removeFirst()
            guard let waiter = end(first.id) else { continue }
            return (waiter, .timeout)
        }
        return nil
    }

    /// Ends all requests, in order. Called when the member stops.
    package mutating func endAll() -> [Waiter] { waiters.keys.sorted().compactMap { end($0) } }

    /// The number of reads that have waited for their index for `patience` nanoseconds. Counts each read once.
    package mutating func newSlowReads(patience: UInt64, now: UInt64) -> Int {
        let bound = now + limits.timeoutNanoseconds - patience
        defer { slowReadsCountedTo = bound }

        var count = 0
        // The deadlines ascend, so a binary search skips the requests that earlier calls have examined.
        var low = timeouts.startIndex
        var high = timeouts.endIndex
        while low < high {
            let middle = (low + high) / 2
            if timeouts[middle].deadline <= slowReadsCountedTo { low = middle + 1 } else { high = middle }
        }

        while low < timeouts.endIndex, timeouts[low].deadline <= bound {
            if timeouts[low].isRead, waiters[timeouts[low].id] != nil { count += 1 }
            low += 1
        }
        return count
    }
}

/// Not nested in `PendingRequests`: a queue of a generic type would run without specialisation for every request.
private struct Timeout {
    var id: UInt64
    /// Nanoseconds of the caller's monotonic clock.
    var deadline: UInt64
    var isRead: Bool
}
