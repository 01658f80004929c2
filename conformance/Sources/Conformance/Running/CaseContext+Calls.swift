package import FoundationEssentials
import MartletClient
package import MartletEtcdAPI
package import MartletTransport
import MartletWire
package import NIOCore
package import SwiftProtobuf

/// The end of the range of all keys that begin with `prefix`.
package func prefixEnd(_ prefix: String) -> [UInt8] { KeyRange.prefixEnd(Array(prefix.utf8)) }

extension CaseContext {
    /// Makes a unary call at the case's endpoint. Throws `RPCStatus`.
    package func call<Request: Message, Response: Message>(
        _ method: Method, _ request: Request, endpoint: Int? = nil, timeout: TimeAmount = Target.callTimeout,
        _: Response.Type = Response.self
    ) async throws(RPCStatus) -> Response {
        try await target.call(method, request, endpoint: endpoint ?? self.endpoint, timeout: timeout)
    }

    /// The full key for a name within the case.
    package func key(_ name: String) -> Data { Data((prefix + name).utf8) }

    // MARK: Key-value

    /// Puts a key and returns the revision.
    @discardableResult
    package func put(
        _ name: String, _ value: String = "v", lease: Int64 = 0, endpoint: Int? = nil
    ) async throws(RPCStatus) -> Int64 {
        try await put(name, Data(value.utf8), lease: lease, endpoint: endpoint)
    }

    @discardableResult
    package func put(
        _ name: String, _ value: Data, lease: Int64 = 0, endpoint: Int? = nil
    ) async throws(RPCStatus) -> Int64 {
        var request = Etcdserverpb_PutRequest()
        request.key = key(name)
        request.value = value
        request.lease = lease

        if isAPIServer { return try await createOrUpdate(request, endpoint: endpoint) }
        let response: Etcdserverpb_PutResponse = try await call(Method(.put), request, endpoint: endpoint)
        return response.header.revision
    }

    /// Reads one key.
    package func get(
        _ name: String, revision: Int64 = 0, serializable: Bool = false, endpoint: Int? = nil,
        timeout: TimeAmount = Target.callTimeout
    ) async throws(RPCStatus) -> Etcdserverpb_RangeResponse {
        var request = Etcdserverpb_RangeRequest()
        request.key = key(name)
        request.revision = revision
        request.serializable = serializable
        if isAPIServer { request.limit = 1 }
        return try await call(Method(.range), request, endpoint: endpoint, timeout: timeout)
    }

    /// Reads the keys that begin with `name`. `change` can modify the request.
    package func list(
        _ name: String = "", limit: Int64 = 0, revision: Int64 = 0, endpoint: Int? = nil,
        timeout: TimeAmount = Target.callTimeout, _ change: (inout Etcdserverpb_RangeRequest) -> Void = { _ in }
    ) async throws(RPCStatus) -> Etcdserverpb_RangeResponse {
        var request = listRequest(name)
        request.limit = limit
        request.revision = revision
        change(&request)
        return try await call(Method(.range), request, endpoint: endpoint, timeout: timeout)
    }

    package func listRequest(_ name: String = "") -> Etcdserverpb_RangeRequest {
        var request = Etcdserverpb_RangeRequest()
        request.key = key(name)
        request.rangeEnd = Data(prefixEnd(prefix + name))
        return request
    }

    /// The store's current revision, from a linearizable read.
    package func revision(endpoint: Int? = nil) async throws(RPCStatus) -> Int64 {
        try await get("", endpoint: endpoint).header.revision
    }

    /// Deletes a key, or all keys that begin with `name`. Returns the revision and the number of deleted keys.
    @discardableResult
    package func delete(
        _ name: String, isPrefix: Bool = false, endpoint: Int? = nil
    ) async throws(RPCStatus) -> (revision: Int64, deleted: Int64) {
        if isAPIServer, !isPrefix { return try await deleteObject(key(name), endpoint: endpoint) }

        var request = Etcdserverpb_DeleteRangeRequest()
        request.key = key(name)
        if isPrefix { request.rangeEnd = Data(prefixEnd(prefix + name)) }
        let response: Etcdserverpb_DeleteRangeResponse = try await call(
            Method(.deleteRange), request, endpoint: endpoint)
        return (response.header.revision, response.deleted)
    }

    package func txn(_ request: Etcdserverpb_TxnRequest, endpoint: Int? = nil) async throws(RPCStatus)
        -> Etcdserverpb_TxnResponse
    {
        try await call(Method(.txn), request, endpoint: endpoint)
    }

    package func compact(_ revision: Int64, isPhysical: Bool = false) async throws(RPCStatus) {
        var request = Etcdserverpb_CompactionRequest()
        request.revision = revision
        request.physical = isPhysical
        let _: Etcdserverpb_CompactionResponse = try await call(Method(.compact), request)
    }

    package func status(endpoint: Int? = nil) async throws(RPCStatus) -> Etcdserverpb_StatusResponse {
        try await call(Method(.status), Etcdserverpb_StatusRequest(), endpoint: endpoint)
    }

    // MARK: Leases

    /// Grants a lease, which is revoked when the case ends.
    package func grant(ttl: Int64) async throws(RPCStatus) -> Int64 {
        var request = Etcdserverpb_LeaseGrantRequest()
        request.ttl = ttl
        let response: Etcdserverpb_LeaseGrantResponse = try await call(Method(.leaseGrant), request)
        return response.id
    }

    package func revoke(_ lease: Int64) async throws(RPCStatus) -> Int64 {
        var request = Etcdserverpb_LeaseRevokeRequest()
        request.id = lease
        let response: Etcdserverpb_LeaseRevokeResponse = try await call(Method(.leaseRevoke), request)
        return response.header.revision
    }

    // MARK: Watches

    /// Opens a stream with one watch on the keys that begin with `name`. Returns after the `created` response.
    package func watch(
        _ name: String = "", from start: Int64 = 0, endpoint: Int? = nil, on channel: Connection? = nil,
        metadata: [(String, String)] = [], _ change: (inout Etcdserverpb_WatchCreateRequest) -> Void = { _ in }
    ) async throws -> WatchReader {
        // An API server always names the first revision, and requires a leader.
        let start = isAPIServer && start == 0 ? try await revision(endpoint: endpoint) + 1 : start
        let metadata = isAPIServer ? metadata + Self.watchMetadata : metadata

        let stream = try await open(Method(.watch), endpoint: endpoint, metadata: metadata, on: channel)
        let reader = WatchReader(stream)
        try await reader.create(watchRequest(name, from: start, change))
        return reader
    }

    package func watchRequest(
        _ name: String = "", from start: Int64 = 0, _ change: (inout Etcdserverpb_WatchCreateRequest) -> Void = { _ in }
    ) -> Etcdserverpb_WatchCreateRequest {
        var create = Etcdserverpb_WatchCreateRequest()
        create.key = key(name)
        create.rangeEnd = Data(prefixEnd(prefix + name))
        create.startRevision = start
        create.prevKv = true
        change(&create)
        return create
    }
}

/// Reads the responses of a watch stream.
package struct WatchReader: Sendable {
    package let stream: MessageStream

    package init(_ stream: MessageStream) { self.stream = stream }

    /// The next response; nil after the time limit. Throws the status when the stream ends.
    package func next(within limit: Duration = .seconds(10)) async throws -> Etcdserverpb_WatchResponse? {
        switch await stream.next(within: limit) {
        case .message(let bytes): return try Etcdserverpb_WatchResponse(serializedBytes: bytes)
        case .end(let status): throw status.isOK ? RPCStatus(.unknown, "the server ended the watch stream") : status
        case nil: return nil
        }
    }

    /// The next response. Fails the case if there is none within the time limit.
    package func nextResponse(within limit: Duration = .seconds(10)) async throws -> Etcdserverpb_WatchResponse {
        guard let response = try await next(within: limit.atLeastMinimumWait) else {
            throw CaseFailure("no response on the watch stream within \(limit.atLeastMinimumWait)")
        }
        return response
    }

    /// Creates a watch. The next response must have `created`.
    @discardableResult
    package func create(_ create: Etcdserverpb_WatchCreateRequest) async throws -> Etcdserverpb_WatchResponse {
        try await send(create)
        let response = try await nextResponse()
        guard response.created, !response.canceled else {
            throw CaseFailure("a watch was not created: \(response.cancelReason), created \(response.created)")
        }
        return response
    }

    package func send(_ create: Etcdserverpb_WatchCreateRequest) async throws {
        var request = Etcdserverpb_WatchRequest()
        request.createRequest = create
        try await stream.send(try request.serializedBytes())
    }

    package func cancel(id: Int64) async throws {
        var request = Etcdserverpb_WatchRequest()
        request.cancelRequest.watchID = id
        try await stream.send(try request.serializedBytes())
    }

    /// Not inlined, because inlining into an unrolled loop crashes the Swift 6.3 optimiser in release builds.
    @inline(never)
    package func requestProgress() async throws {
        var request = Etcdserverpb_WatchRequest()
        request.progressRequest = Etcdserverpb_WatchProgressRequest()
        try await stream.send(try request.serializedBytes())
    }

    /// Requests a progress notification and waits for it. Skips the events before it.
    package func progress() async throws {
        try await requestProgress()
        while try await !nextResponse().events.isEmpty {}
    }

    /// The next `count` events, from one or more responses.
    package func events(_ count: Int, within limit: Duration = .seconds(20)) async throws -> [Mvccpb_Event] {
        var events: [Mvccpb_Event] = []
        let deadline = ContinuousClock.now + limit.atLeastMinimumWait
        while events.count < count {
            guard let response = try await next(within: deadline - ContinuousClock.now) else {
                throw CaseFailure("\(events.count) of \(count) events came within \(limit.atLeastMinimumWait)")
            }
            if response.canceled { throw CaseFailure("the watch was cancelled: \(response.cancelReason)") }
            events += response.events
        }

        guard events.count == count else { throw CaseFailure("\(events.count) events came, \(count) were expected") }
        return events
    }
}
