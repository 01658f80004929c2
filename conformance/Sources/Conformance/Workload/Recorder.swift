import MartletTransport
import Synchronization

/// The history of a running round, and what its clients know of each other. Any task may use it.
final class Recorder: Sendable {
    struct State {
        var history = History()
        /// The violations that need no model: errors, and waits in vain.
        var findings = Findings()

        /// The revisions of the acknowledged writes, in the order of their responses.
        var revisions: [Int64] = []
        var newestRevision: Int64 = 0
        var lastSuccess = Duration.zero
        /// The last acknowledged creation or update of each key.
        var lastPuts: [String: History.Write] = [:]
        /// The revision up to which the witness has received the events.
        var witnessReach: Int64 = 0
        var hasWitnessGap = false
        /// The leases that the clients share, by their TTL.
        var leases: [Int64: History.Lease] = [:]

        var outageCount = 0
        var lastError: History.Remark?
        var isRestarting = false
        var isMixOver = false
        var isOver = false
    }

    /// The longest wait for something that must happen.
    static var waitMax: Duration { .seconds(10).atLeastMinimumWait }

    /// The prefix of the round's keys.
    let prefix: String
    private let start = ContinuousClock.now
    private let state = Mutex(State())

    init(prefix: String) { self.prefix = prefix }

    var now: Duration { ContinuousClock.now - start }

    func span(since start: Duration) -> History.Span { History.Span(start: start, end: now) }

    func with<Result: Sendable>(_ body: (inout State) -> Result) -> Result { state.withLock { body(&$0) } }

    func add(_ write: History.Write) {
        with { state in
            state.history.writes.append(write)
            guard let revision = write.revision else { return }

            state.revisions.append(revision)
            state.newestRevision = max(state.newestRevision, revision)
            state.lastSuccess = write.span.end
            if write.content != nil { state.lastPuts[write.key] = write }
        }
    }

    func report(_ violation: Violation) { with { $0.findings.add(violation) } }

    /// Records the error of a call, and pauses before the caller's next one. Returns whether the error is an outage.
    /// Any other error is a violation.
    @discardableResult
    func note(_ error: RPCStatus, of request: String, since start: Duration) async -> Bool {
        if Task.isCancelled { return true }

        // A server that shuts down cancels its calls.
        let call = History.Remark(span: span(since: start), request: request, response: "\(error)")
        let isOutage = error.isOutage || (error.code == .cancelled && with { $0.isRestarting })
        with { state in
            state.lastError = call
            if isOutage { state.outageCount += 1 }
        }
        if !isOutage { report(Violation(.responses, "expected success, got \(error)", [call])) }

        try? await Task.sleep(for: .milliseconds(50))
        return isOutage
    }

    /// Returns whether `waitMax` has passed since that time, and since the last restart.
    func isOverdue(since time: Duration) -> Bool {
        with { !$0.isRestarting && now - max(time, $0.history.restarts.last?.span.end ?? .zero) > Self.waitMax }
    }

    /// Throws if the task is cancelled, or if the wait for `what` is overdue.
    func checkProgress(of what: String, since time: Duration) throws {
        try Task.checkCancellation()
        guard isOverdue(since: time) else { return }
        throw Violation(.responses, "no progress: no \(what) succeeded within \(Self.waitMax)", [with { $0.lastError }])
    }
}
