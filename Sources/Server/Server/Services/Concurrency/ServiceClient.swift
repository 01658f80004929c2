import MartletPrimitives
import MartletTransport
import MartletWire
import NIOCore

/// Calls the services of this event loop with a client's credentials, so that the client's permissions apply.
///
/// Every error has the code UNKNOWN and the service's text, as in etcd. Owner: the event loop.
final class ServiceClient {
    private let dispatcher: any RPCDispatcher
    private let eventLoop: any EventLoop
    private let metadata: [(name: String, value: String)]
    private let connection: ConnectionInfo?
    private let principal: Principal?

    init(for call: RPCCall, dispatcher: any RPCDispatcher) {
        self.dispatcher = dispatcher
        eventLoop = call.eventLoop
        connection = call.connection
        metadata = ["token", "authorization"].compactMap { name in call.metadata(named: name).map { (name, $0) } }
        principal = nil
    }

    private init(_ other: ServiceClient, as principal: Principal) {
        dispatcher = other.dispatcher
        eventLoop = other.eventLoop
        connection = other.connection
        metadata = []
        self.principal = principal
    }

    /// Returns a client that calls as `principal`, without a token. Returns this client if `principal` is nil.
    ///
    /// The principal's permissions then apply. Callers pass the call's user, because a call may outlast its token, or
    /// `.server` for work that must not depend on one user's permissions, such as removing an abandoned key.
    func acting(as principal: Principal?) -> ServiceClient { principal.map { ServiceClient(self, as: $0) } ?? self }

    /// Makes a unary call.
    ///
    /// - Parameter action: gets the response later on the same loop, even if the client has gone.
    func unary(
        _ method: MartletWire.RPCMethod, _ request: some WireEncodable,
        then action: @escaping (Result<Bytes, RPCStatus>) -> Void
    ) {
        let response = WholeResponse(action)
        let call = open(method, [request.encoded()]) { response.collect() }
        response.call = call
    }

    /// Makes a call with these messages.
    ///
    /// - Parameter responseReady: see `LocalCall`.
    func open(_ method: MartletWire.RPCMethod, _ messages: [Bytes], responseReady: @escaping () -> Void) -> LocalCall {
        guard let method = method.path.withUnsafeBytes({ dispatcher.resolve(path: $0) }) else {
            invariantFailed("a service of this server is not known to it")
        }

        let call = LocalCall(
            method, to: dispatcher, eventLoop: eventLoop, metadata: metadata, connection: connection,
            responseReady: responseReady)
        call.principal = principal

        var rest = messages.makeIterator()
        call.begin { () throws(RPCStatus) -> Bytes? in rest.next() }
        return call
    }

    /// Collects the response of a unary call.
    private final class WholeResponse {
        var call: LocalCall?
        private var bytes: [UInt8] = []
        private let action: (Result<Bytes, RPCStatus>) -> Void

        init(_ action: @escaping (Result<Bytes, RPCStatus>) -> Void) { self.action = action }

        func collect() {
            while let part = call?.next() {
                switch part {
                case .message(let part, _): bytes += part.readableBytesView
                case .end(let status):
                    call = nil
                    action(status.isOK ? .success(Bytes(bytes)) : .failure(RPCStatus(.unknown, status.message)))
                }
            }
        }
    }
}

/// The requests of locks and elections.
extension ServiceClient {
    /// The TTL of the lease that the server grants when a request names none. Source: etcd's sessions.
    private static let leaseSeconds: Int64 = 60

    /// Calls `action` with `lease`, or with a newly granted lease if `lease` is 0.
    func lease(_ lease: Int64, then action: @escaping (Result<Int64, RPCStatus>) -> Void) {
        guard lease == 0 else { return action(.success(lease)) }
        unary(.leaseGrant, LeaseGrantRequest(timeToLiveSeconds: Self.leaseSeconds)) { result in
            action(result.map { $0.withUnsafeBytes { (try? LeaseGrantResponse(decoding: $0))?.id ?? 0 } })
        }
    }

    /// Puts a value under a key, or deletes the key when the value is nil. Does nothing if the key is not the one that
    /// was created at `revision`.
    ///
    /// - Parameter action: is told whether the key was changed.
    func change(
        _ key: Bytes, createdAt revision: Int64, to value: Bytes?, lease: Int64,
        then action: @escaping (Result<(isDone: Bool, header: ResponseHeader), RPCStatus>) -> Void
    ) {
        key.withUnsafeBytes { key in
            (value ?? Bytes()).withUnsafeBytes { bytes in
                let operation: RequestOpView =
                    value == nil
                    ? .deleteRange(DeleteRangeRequestView(key: key))
                    : .put(PutRequestView(key: key, value: bytes, lease: lease))
                let created = CompareView(target: 1, key: key, operand: .createRevision(revision))
                unary(.txn, TxnRequestView(compare: [created], success: [operation])) { result in
                    action(
                        result.map { response in
                            response.withUnsafeBytes { bytes in
                                let response = try? TxnResponseView(decoding: bytes)
                                return (response?.succeeded ?? false, response?.header ?? ResponseHeader())
                            }
                        })
                }
            }
        }
    }
}
