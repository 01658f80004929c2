import MartletPrimitives
import MartletStateMachine
import MartletTransport
import MartletWire

/// `v3lockpb.Lock`, built on the server's other services. Owner: the event loop.
struct LockService {
    private static let expired = RPCStatus(.unknown, "mutex: session is expired")

    let dispatcher: any RPCDispatcher

    func lock(_ call: RPCCall, _ message: UnsafeRawBufferPointer, in contest: Contest) {
        guard let request = try? LockRequest(decoding: message) else { return call.fail(RPCStatus(.malformed)) }
        let attempt = ContestCall(
            call, name: request.name, value: Bytes(), lost: Self.expired, contest: contest, dispatcher: dispatcher)
        attempt.begin(lease: request.lease) { contender, entry, confirmation in
            LockResponse(header: confirmation ?? entry, key: contender.key).encoded()
        }
    }

    func unlock(_ call: RPCCall, _ message: UnsafeRawBufferPointer) {
        guard let request = try? UnlockRequest(decoding: message) else { return call.fail(RPCStatus(.malformed)) }
        request.key.withUnsafeBytes { key in
            ServiceClient(for: call, dispatcher: dispatcher)
                .unary(.deleteRange, DeleteRangeRequestView(key: key)) { result in
                    call.end(
                        result.map { response in
                            response.withUnsafeBytes { bytes in
                                let header = (try? DeleteRangeResponseView(decoding: bytes))?.header
                                return HeaderResponse(header: header ?? ResponseHeader()).encoded()
                            }
                        })
                }
        }
    }
}

/// One `Lock.Lock` or `Election.Campaign`: waits until the client's key is the oldest. If the client disconnects, the
/// key is withdrawn. Owner: the event loop.
final class ContestCall: RPCStreamHandler {
    /// Encodes the response. `entry` is the header of the transaction that created the key. `confirmation` is the
    /// header of the read that found the key to be the oldest after a wait; nil without a wait.
    typealias Response = (_ contender: Contender, _ entry: ResponseHeader, _ confirmation: ResponseHeader?) -> Bytes

    private let call: RPCCall
    private let client: ServiceClient
    private let name: Bytes
    private let value: Bytes
    private let lost: RPCStatus
    private let contest: Contest
    private var contender: Contender?

    /// - Parameters:
    ///   - value: the value of the client's key.
    ///   - lost: the error to report if the key is deleted before it becomes the oldest.
    init(_ call: RPCCall, name: Bytes, value: Bytes, lost: RPCStatus, contest: Contest, dispatcher: any RPCDispatcher) {
        self.call = call
        self.name = name
        self.value = value
        self.lost = lost
        self.contest = contest
        client = ServiceClient(for: call, dispatcher: dispatcher)
    }

    func begin(lease: Int64, then respond: @escaping Response) {
        call.watchEnd(with: self)
        client.lease(lease) { [self] result in
            guard let lease = succeed(result) else { return }

            let contender = Contender(name: name, lease: lease, lost: lost, client: client, contest: contest)
            self.contender = contender
            contender.enter(value: value) { [self] result in
                guard let entry = succeed(result) else { return }
                update(contender, from: entry.existingValue) { [self] in
                    contender.waitUntilFirst { [self] result in
                        guard let confirmation = succeed(result) else { return }
                        call.reply(respond(contender, entry.header, confirmation))
                    }
                }
            }
        }
    }

    /// Replaces the value of a key that existed.
    private func update(_ contender: Contender, from existing: Bytes?, then action: @escaping () -> Void) {
        guard let existing, existing != value else { return action() }
        client.change(contender.key, createdAt: contender.createRevision, to: value, lease: contender.lease) {
            [self] result in
            guard let change = succeed(result) else { return }
            if change.isDone { action() } else { fail(lost) }
        }
    }

    /// Returns the value of a successful step. Returns nil if the call has ended, or after failing it with
    /// the step's error.
    private func succeed<T>(_ result: Result<T, RPCStatus>) -> T? {
        guard call.isLive else { return nil }
        switch result {
        case .success(let value): return value
        case .failure(let status):
            fail(status)
            return nil
        }
    }

    private func fail(_ status: RPCStatus) {
        contender?.withdraw()
        call.fail(status)
    }

    // MARK: RPCStreamHandler

    func received(message: UnsafeRawBufferPointer) {}
    func halfClosed() {}
    func cancelled() { contender?.withdraw() }
    func shuttingDown() { if call.isLive { fail(RPCStatus(.stopped)) } }
}
