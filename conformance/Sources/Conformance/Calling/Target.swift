package import MartletClient
package import MartletTransport
package import MartletTransportSecurity
package import NIOCore
import NIOPosix
package import SwiftProtobuf
import Synchronization

/// The tested server or cluster. It has one connection to each endpoint, which is opened when it is needed and after it
/// was lost. Any task may use it.
package final class Target: Sendable {
    package let endpoints: [Endpoint]
    package let tls: TLSConfiguration?
    let requestGuard: RequestGuard
    private let pool: Pool

    private final class Pool: Sendable {
        /// The open connections by the index of their endpoint.
        let channels = Mutex<[Int: RPCChannel]>([:])
    }

    /// The default time limit of a call.
    package static var callTimeout: TimeAmount { .seconds(15).atLeastMinimumWait }
    private static var dialTimeout: TimeAmount { .seconds(5).atLeastMinimumWait }

    /// A target without restrictions. A case gets only a guarded one.
    ///
    /// - Parameter endpoints: must not be empty.
    package init(endpoints: [Endpoint], tls: TLSConfiguration? = nil) {
        self.endpoints = endpoints
        self.tls = tls
        requestGuard = RequestGuard(.owned, prefix: "")
        pool = Pool()
    }

    /// A target that shares the connections of `other`, and sends only what `requestGuard` allows.
    init(_ other: Target, guardedBy requestGuard: RequestGuard) {
        endpoints = other.endpoints
        tls = other.tls
        pool = other.pool
        self.requestGuard = requestGuard
    }

    /// The shared connection to an endpoint. `number` is taken modulo the number of endpoints. Throws UNAVAILABLE.
    package func channel(_ number: Int = 0) async throws(RPCStatus) -> Connection {
        let index = number % endpoints.count
        if let known = pool.channels.withLock({ $0[index] }) { return Connection(known, requestGuard) }

        let channel = try await dial(index)
        pool.channels.withLock { $0[index] = channel }
        channel.closed.whenComplete { [weak pool] _ in
            pool?.channels.withLock { if $0[index] === channel { $0[index] = nil } }
        }
        return Connection(channel, requestGuard)
    }

    /// Opens a new connection, which the caller closes. Throws UNAVAILABLE.
    package func connect(_ number: Int = 0) async throws(RPCStatus) -> Connection {
        Connection(try await dial(number % endpoints.count), requestGuard)
    }

    private func dial(_ index: Int) async throws(RPCStatus) -> RPCChannel {
        let endpoint = endpoints[index]
        do throws(ClientError) {
            return try await Dialer(endpoint, tls: tls, timeout: Self.dialTimeout)
                .connect(on: MultiThreadedEventLoopGroup.singleton)
        } catch {
            let status = RPCStatus(error.code, error.message)
            Transcript.current?.record({ "connect to \(endpoint)" }, response: { "\(status)" }, isError: true)
            throw status
        }
    }

    /// Makes a unary call with encoded messages.
    package func unary(
        _ method: Method, _ message: [UInt8], endpoint: Int = 0, metadata: [(String, String)] = [],
        timeout: TimeAmount = Target.callTimeout
    ) async throws(RPCStatus) -> [UInt8] {
        try await channel(endpoint).unary(method, message, metadata: metadata, deadline: .now() + timeout)
    }

    /// Makes a unary call.
    package func call<Request: Message, Response: Message>(
        _ method: Method, _ request: Request, endpoint: Int = 0, metadata: [(String, String)] = [],
        timeout: TimeAmount = Target.callTimeout, _: Response.Type = Response.self
    ) async throws(RPCStatus) -> Response {
        let message: [UInt8]
        do { message = try request.serializedBytes() } catch { throw RPCStatus(.internal, "\(error)") }

        let reply = try await unary(method, message, endpoint: endpoint, metadata: metadata, timeout: timeout)
        do { return try Response(serializedBytes: reply) } catch {
            throw RPCStatus(.internal, "the response cannot be decoded: \(error)")
        }
    }

    // MARK: HTTP

    /// Gets a page over HTTP/1.1. Throws `CaseFailure` if there is no whole response in time.
    package func http(_ path: String, endpoint: Int = 0) async throws(CaseFailure) -> HTTPClient.Response {
        try await http([.init(path)], endpoint: endpoint)[0]
    }

    /// Sends requests over HTTP/1.1, one after another on one connection.
    package func http(
        _ requests: [HTTPClient.Request], endpoint: Int
    ) async throws(CaseFailure) -> [HTTPClient.Response] {
        do {
            for request in requests {
                let decision = requestGuard.decide(request)
                if decision == .allowed, !requestGuard.isClosed { continue }
                try await channel(endpoint).enforce(decision) { Self.describe(request) }
            }

            let address = endpoints[endpoint % endpoints.count]
            let responses: [HTTPClient.Response] = try await Transcript.recording(
                { requests.map { Self.describe($0) }.joined(separator: "; ") },
                describe: { $0.map { "\($0.status) \($0.text.prefix(500))" }.joined(separator: "; ") },
                { try await HTTPClient.send(requests, to: address, tls: tls, timeout: .seconds(10).atLeastMinimumWait) }
            )

            for (request, response) in zip(requests, responses) where response.status == 200 {
                guard let method = Method(gatewayTarget: request.target) else { continue }
                requestGuard.observe(method, request: .json(request.body ?? []), response: .json(response.body))
            }
            return responses
        } catch { throw CaseFailure("\(error)") }
    }

    private static func describe(_ request: HTTPClient.Request) -> String {
        "\(request.method) \(request.target) " + String(decoding: (request.body ?? []).prefix(500), as: UTF8.self)
    }

    /// Closes all shared connections.
    package func close() async {
        let open = pool.channels.withLock { channels in
            defer { channels = [:] }
            return Array(channels.values)
        }
        for channel in open { await channel.close() }
    }
}
