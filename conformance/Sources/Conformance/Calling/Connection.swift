import MartletEtcdAPI
package import MartletTransport
import MartletWire
package import NIOCore
import SwiftProtobuf

/// A gRPC connection as a case sees it. Each request passes the case's guard, and is recorded for the report.
package struct Connection: Sendable {
    private let channel: RPCChannel
    let requestGuard: RequestGuard

    init(_ channel: RPCChannel, _ requestGuard: RequestGuard) {
        self.channel = channel
        self.requestGuard = requestGuard
    }

    package func unary(
        _ method: Method, _ message: [UInt8], metadata: [(String, String)] = [],
        deadline: NIODeadline = .now() + Target.callTimeout
    ) async throws(RPCStatus) -> [UInt8] {
        try await admit(method, message)

        let response = try await Transcript.recording(
            { method.describe(request: message) }, describe: { method.describe(response: $0) },
            { () throws(RPCStatus) in
                try await channel.unary(
                    method.path, message, metadata: metadata.map { (name: $0.0, value: $0.1) }, deadline: deadline)
            })
        requestGuard.observe(method, request: .protobuf(message), response: .protobuf(response))
        return response
    }

    /// Opens a stream. If it is paused, its responses are not read until `MessageStream.resume`.
    package func stream(
        _ method: Method, metadata: [(String, String)] = [], deadline: NIODeadline? = nil, isPaused: Bool = false
    ) -> MessageStream {
        let call = channel.stream(method.path, metadata: metadata.map { (name: $0.0, value: $0.1) }, deadline: deadline)
        let stream = MessageStream(call, method, on: self)
        if !isPaused { stream.resume() }
        return stream
    }

    package func close() async { await channel.close() }

    /// Throws unless the guard allows the request.
    func admit(_ method: Method, _ message: [UInt8]) async throws(RPCStatus) {
        try await enforce(requestGuard.decide(method, .protobuf(message))) { method.describe(request: message) }
    }

    func enforce(_ decision: RequestGuard.Decision, on request: Transcript.Text) async throws(RPCStatus) {
        if requestGuard.isClosed { throw RPCStatus(.cancelled, "the case is over") }

        switch decision {
        case .allowed: return
        case .refused: throw requestGuard.refuse(request())
        case .allowedIfMissing(let lease): if try await exists(lease: lease) { throw requestGuard.refuse(request()) }
        }
    }

    private func exists(lease: Int64) async throws(RPCStatus) -> Bool {
        var request = Etcdserverpb_LeaseTimeToLiveRequest()
        request.id = lease
        let reply = try await unary(Method(.leaseTimeToLive), (try? request.serializedBytes()) ?? [])
        return (try? Etcdserverpb_LeaseTimeToLiveResponse(serializedBytes: reply))?.ttl != -1
    }
}
