import Logging
import MartletAuth
import MartletConsole
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
import MartletTransport
import MartletWire
import NIOCore
import Synchronization

/// Sends requests of one event loop to the replica and the state machine, and receives their responses.
/// `PendingRequests` makes the decisions.
///
/// Owner: the event loop.
final class LoopRequests {
    /// The interval of the checks for room while proposals wait. It is shorter than a commit of the store.
    private static let backlogInterval = TimeAmount.milliseconds(2)

    /// The receiver of a response.
    private enum Waiter {
        /// Receives the response message unchanged.
        case call(RPCCall)
        /// Continues when the read index is applied.
        case read((RequestError?) -> Void)
        case action((Result<Bytes, RequestError>) -> Void)
    }

    let eventLoop: any EventLoop
    private let path: ReplicaPath
    private let reads: LoopReads
    private let authorization: Authorization
    private let slowReads: Counter
    private let logger: Logger
    private let pinned: PinnedResponses
    private let work: LongWork
    private let activity: LoopActivity?
    private var pending: PendingRequests<Waiter>
    private var watchesBacklog = false

    /// - Parameters:
    ///   - reads: reads the rows for responses of transactions.
    ///   - slowReads: counts reads that wait long for their index.
    init(
        eventLoop: any EventLoop, identities: RequestIdentities, limits: RequestLimits, backlog: ProposalBacklog,
        path: ReplicaPath, reads: LoopReads, authorization: Authorization, slowReads: Counter, logger: Logger,
        pinned: PinnedResponses, work: LongWork, activity: LoopActivity?
    ) {
        self.eventLoop = eventLoop
        self.path = path
        self.reads = reads
        self.authorization = authorization
        self.slowReads = slowReads
        self.logger = logger
        self.pinned = pinned
        self.work = work
        self.activity = activity
        pending = PendingRequests(identities: identities, limits: limits, backlog: backlog)
    }

    var isStopping: Bool { path.isStopping }
    private var now: UInt64 { NIODeadline.now().uptimeNanoseconds }

    /// The time that a request may wait for its response.
    var timeout: TimeAmount { .nanoseconds(Int64(pending.limits.timeoutNanoseconds)) }

    /// Returns an ID that no other request or lease has.
    func makeID() -> UInt64 { pending.makeID() }

    // MARK: Requests

    /// Proposes a request for a call, which receives the response unchanged. The permissions of the call's user count
    /// when the request is applied.
    func propose(_ call: RPCCall, fieldNumber: UInt32, body: UnsafeRawBufferPointer) {
        do throws(RequestError) {
            let caller = try authorization.caller(of: call)
            activity?.noteWrite(from: call.origin, user: caller.name, bytes: body.count)
            if let error = propose(fieldNumber, body, by: caller, for: .call(call)) { throw error }
        } catch {
            call.fail(RPCStatus(error))
        }
    }

    /// Proposes a request that needs no user, and passes the response to `action`.
    func propose(
        fieldNumber: UInt32, body: Bytes, then action: @escaping (Result<Bytes, RequestError>) -> Void
    ) {
        let error = body.withUnsafeBytes { propose(fieldNumber, $0, by: .anonymous, for: .action(action)) }
        if let error { action(.failure(error)) }
    }

    private func propose(
        _ fieldNumber: UInt32, _ body: UnsafeRawBufferPointer, by caller: Caller, for waiter: Waiter
    ) -> RequestError? {
        let id = pending.makeID()
        let payload = InternalRaftRequest.encode(
            id: id, fieldNumber: fieldNumber, body: body, userName: caller.name, authRevision: caller.revision)

        let error = pending.propose(Proposal(id: id, payload: payload), for: waiter, through: path, now: now)
        if pending.hasBacklog, !watchesBacklog { watchBacklog() }
        return error
    }

    private func watchBacklog() {
        watchesBacklog = true
        eventLoop.assumeIsolated().scheduleTask(in: Self.backlogInterval) { [self] in
            watchesBacklog = false
            for (waiter, error) in pending.proposeWaiting(through: path) { fail(waiter, error) }
            if pending.hasBacklog, !watchesBacklog { watchBacklog() }
        }
    }

    /// Proposes a change of the membership. `action` receives the encoded response for the client.
    func proposeChange(_ change: MemberTable.Change, then action: @escaping (Result<Bytes, RequestError>) -> Void) {
        let id = pending.makeID()
        guard path.send(.change(MemberChange(requestID: id, change))) else {
            return action(.failure(pending.refusal(path)))
        }
        pending.wait(for: id, .action(action), now: now)
    }

    /// Runs `action` when the published state contains all writes that were acknowledged before this call.
    func linearize(then action: @escaping (RequestError?) -> Void) {
        switch pending.read(for: .read(action), through: path, now: now) {
        case .now: action(nil)
        case .waits: break
        case .refused(let error): action(error)
        }
    }

    /// Wakes an idle replica, so that its next tick is not late.
    func wakeReplica() { path.inboxes.replica.wake() }

    // MARK: Responses

    /// Handles the responses from other threads.
    func receive(_ content: LoopInbox.Content) {
        for applied in content.outcomes { receive(applied) }
        for (id, error) in content.refusals { end(id, .failure(error)) }
        for id in content.reads { end(id, .success(Bytes())) }
    }

    private func receive(_ applied: Applied) {
        switch applied.outcome {
        case .response(let bytes): end(applied.requestID, .success(bytes))
        case .deferred(let response):
            guard let waiter = pending.end(applied.requestID) else { return }
            guard case .call(let call) = waiter else { invariantFailed("a response with rows belongs to no call") }
            call.reply(ResponseReading(response, with: reads.reader), pinned, work, reads)
        case .refused(let error): end(applied.requestID, .failure(error))
        case .nothing: break
        }
    }

    private func end(_ id: UInt64, _ result: Result<Bytes, RequestError>) {
        guard let waiter = pending.end(id) else { return }

        switch result {
        case .failure(let error): fail(waiter, error)
        case .success(let bytes):
            switch waiter {
            case .call(let call): call.reply(bytes)
            case .read(let action): action(nil)
            case .action(let action): action(.success(bytes))
            }
        }
    }

    private func fail(_ waiter: Waiter, _ error: RequestError) {
        switch waiter {
        case .call(let call): call.fail(RPCStatus(error))
        case .read(let action): action(error)
        case .action(let action): action(.failure(error))
        }
    }

    /// Fails requests that have reached their timeout. Called several times a second.
    func tick() {
        let now = now
        while let (waiter, error) = pending.nextExpired(now: now) { fail(waiter, error) }

        let count = pending.newSlowReads(patience: ServerMetrics.slowReadIndexNanoseconds, now: now)
        guard count > 0 else { return }
        slowReads.add(count)
        logger.warning("waiting for ReadIndex response took too long", metadata: ["reads": .stringConvertible(count)])
    }

    /// Fails all waiting requests when the server stops.
    func stop() {
        for waiter in pending.endAll() { fail(waiter, .stopped) }
    }
}

extension RPCCall {
    /// Ends a unary call with the bytes of its response.
    func reply(_ bytes: Bytes) {
        reply(size: bytes.count) { target in bytes.withUnsafeBytes { target.copyMemory(from: $0) } }
    }
}
