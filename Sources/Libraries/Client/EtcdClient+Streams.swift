package import MartletEtcdAPI
import MartletTransport
import MartletWire
import NIOCore
package import SwiftProtobuf

/// A call with any number of messages in both directions. Iterate over it in one task; other tasks may call `send`.
package struct TypedStream<Request: Message & Sendable, Response: Message & Sendable>: AsyncSequence, Sendable {
    let stream: RPCStream
    let client: EtcdClient
    let endpointIndex: Int

    /// Sends one message.
    package func send(_ request: Request) async throws(ClientError) {
        let message = try EtcdClient.encode(request)
        do throws(RPCStatus) { try await stream.send(message) } catch { throw failure(error) }
    }

    /// Ends the client's side of the stream.
    package func finish() { stream.finishSending() }

    /// Ends the call at once.
    package func cancel() { stream.cancel() }

    package struct AsyncIterator: AsyncIteratorProtocol {
        let call: TypedStream

        /// The next message; nil after the server ended the call with OK. Throws `ClientError`.
        package mutating func next() async throws -> Response? { try await nextMessage() }

        /// Like `next()`, with a typed error.
        package mutating func nextMessage() async throws(ClientError) -> Response? {
            let message: [UInt8]?
            do throws(RPCStatus) { message = try await call.stream.next() } catch { throw call.failure(error) }
            guard let message else { return nil }

            let response: Response = try EtcdClient.decode(message)
            // A watch stream reports an outdated token in a response, and stays open with that token.
            if let watch = response as? Etcdserverpb_WatchResponse, watch.canceled,
                call.client.forgetToken(ifRefusedBy: watch.cancelReason)
            {
                call.cancel()
                throw ClientError(.unavailable, watch.cancelReason)
            }

            return response
        }
    }

    package func makeAsyncIterator() -> AsyncIterator { AsyncIterator(call: self) }

    private func failure(_ status: RPCStatus) -> ClientError { client.streamFailed(status, at: endpointIndex) }
}

/// The streams of the protocol.
extension EtcdClient {
    package typealias WatchStream = TypedStream<Etcdserverpb_WatchRequest, Etcdserverpb_WatchResponse>
    package typealias KeepAliveStream = TypedStream<
        Etcdserverpb_LeaseKeepAliveRequest, Etcdserverpb_LeaseKeepAliveResponse
    >
    package typealias SnapshotStream = TypedStream<Etcdserverpb_SnapshotRequest, Etcdserverpb_SnapshotResponse>

    /// A stream for any number of watches. Send create, cancel and progress requests; the stream receives the responses
    /// of all watches.
    ///
    /// - Parameter requiresLeader: the stream fails when its member has no leader for some time. Kubernetes sets this.
    package func watchStream(requiresLeader: Bool = false) async throws(ClientError) -> WatchStream {
        try await stream(.watch, requiresLeader: requiresLeader)
    }

    /// A stream with one watch. The first response has `created`, or `canceled` and a reason.
    package func watch(
        _ create: Etcdserverpb_WatchCreateRequest, requiresLeader: Bool = false
    ) async throws(ClientError) -> WatchStream {
        let stream = try await watchStream(requiresLeader: requiresLeader)
        var request = Etcdserverpb_WatchRequest()
        request.createRequest = create
        try await stream.send(request)
        return stream
    }

    /// Reads a range with etcd 3.7's RangeStream, which has no limit on the size of the response.
    package func rangeInParts(_ request: Etcdserverpb_RangeRequest) async throws -> Etcdserverpb_RangeResponse {
        let stream: TypedStream<Etcdserverpb_RangeRequest, Etcdserverpb_RangeStreamResponse> =
            try await stream(.rangeStream)

        let timeoutTask = Task {
            try await Task.pause(for: .nanoseconds(configuration.requestTimeout.nanoseconds))
            stream.cancel()
        }
        defer { timeoutTask.cancel() }

        try await stream.send(request)
        stream.finish()

        var whole = Etcdserverpb_RangeResponse()
        do {
            for try await part in stream { try whole.merge(serializedBytes: Self.encode(part.rangeResponse)) }
        } catch let error as ClientError where error.code == .cancelled {
            throw ClientError(.deadlineExceeded, "context deadline exceeded")
        }
        return whole
    }

    /// A stream that renews leases. The server sends one response for each request.
    package func leaseKeepAliveStream() async throws(ClientError) -> KeepAliveStream {
        try await stream(.leaseKeepAlive)
    }

    /// The member's snapshot in parts. Its last 32 bytes are the SHA-256 of the preceding bytes.
    ///
    /// - Parameter isCompressed: asks for Martlet's format instead of etcd's. etcd ignores this.
    package func snapshot(isCompressed: Bool = false) async throws(ClientError) -> SnapshotStream {
        let headers: [(String, String)] = isCompressed ? [compressedSnapshotHeader] : []
        let stream: SnapshotStream = try await stream(.snapshot, headers: headers)
        try await stream.send(Etcdserverpb_SnapshotRequest())
        stream.finish()
        return stream
    }
}
