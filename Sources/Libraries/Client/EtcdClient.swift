import MartletEtcdAPI
import MartletTransport
package import MartletTransportSecurity
import MartletWire
import NIOConcurrencyHelpers
package import NIOCore
import SwiftProtobuf

/// A client of an etcd v3 cluster with typed calls. It uses one connection at a time, to the first endpoint that
/// responds.
///
/// Owner thread: none. Any task may call every method. Connections belong to the event loops of the given group.
///
/// Invariants:
/// - A call is repeated only if no connection was made, or repeating it is harmless.
/// - Every call ends by its deadline.
package final class EtcdClient: Sendable {
    /// The settings of a client.
    package struct Configuration: Sendable {
        /// Endpoints are tried in this order, starting with the last one that responded. Must not be empty.
        package var endpoints: [Endpoint]
        /// TLS for endpoints with `https` and for those without a scheme. With nil, the latter use plain text.
        package var tls: TLSConfiguration?
        /// Time limit for making a connection.
        package var dialTimeout: TimeAmount = .seconds(2)
        /// Time limit for a unary call, including repetitions.
        package var requestTimeout: TimeAmount = .seconds(5)
        /// The user that the client authenticates as before its first call; nil for none.
        package var credentials: Credentials?
        /// A token that is sent with every call if `credentials` is nil.
        package var token: String?
        /// While a call is open, the client pings a server that was silent for this time; nil disables pings. etcd
        /// closes connections that ping more often than every five seconds.
        package var keepaliveTime: TimeAmount?
        /// If the server does not respond to a ping within this time, the connection is closed and its calls fail with
        /// UNAVAILABLE.
        package var keepaliveTimeout: TimeAmount = .seconds(20)
        /// The maximum size of a request. A larger request fails with RESOURCE_EXHAUSTED and is not sent.
        package var sentMessageBytesMax = Int(Int32.max)
        /// The maximum size of a response. A call with a larger response fails with RESOURCE_EXHAUSTED.
        package var receivedMessageBytesMax = Int(Int32.max)
        /// Receives the reason when an endpoint cannot be used.
        package var onConnectionFailure: @Sendable (Endpoint, ClientError) -> Void = { _, _ in }
        /// Receives each endpoint to which a connection was made.
        package var onConnection: @Sendable (Endpoint) -> Void = { _ in }

        package init(endpoints: [Endpoint]) { self.endpoints = endpoints }

        var transport: ClientConfiguration {
            var transport = ClientConfiguration()
            transport.limits.sentMessageBytesMax = sentMessageBytesMax
            transport.limits.receivedMessageBytesMax = receivedMessageBytesMax
            if let keepaliveTime {
                transport.keepalive.interval = keepaliveTime
                transport.keepalive.timeout = keepaliveTimeout
            }
            return transport
        }
    }

    /// A user of etcd's authentication.
    package struct Credentials: Sendable {
        package var user: String
        package var password: String

        package init(user: String, password: String) {
            self.user = user
            self.password = password
        }
    }

    private struct State {
        /// The connections, by the index of their endpoint.
        var connections: [Int: Connection] = [:]
        /// The index of the endpoint that the next call tries first.
        var preferred = 0
        var token: String?
        var isClosed = false
    }

    package let configuration: Configuration
    private let group: any EventLoopGroup
    private let state = NIOLockedValueBox(State())

    /// The pause before all endpoints are tried again.
    private static let retryDelay = Duration.milliseconds(50)

    /// Makes a client. The first call connects.
    package init(_ configuration: Configuration, group: any EventLoopGroup) {
        self.configuration = configuration
        self.group = group
    }

    /// Closes all connections. Calls in flight and later calls fail.
    package func close() async {
        let connections = state.withLockedValue { state in
            state.isClosed = true
            defer { state.connections = [:] }
            return Array(state.connections.values)
        }
        for connection in connections { await connection.close() }
    }

    // MARK: Calls

    /// Makes a unary call. A call with `isRepeatable` is safe to send twice, like a read or a lease renewal, so it may
    /// be repeated at another endpoint.
    ///
    /// - Parameter switchesEndpointOnTimeout: after a timeout, the connection is closed and later calls try the next
    ///   endpoint.
    func unary<Request: Message, Response: Message>(
        _ method: MartletWire.RPCMethod, _ request: Request, isRepeatable: Bool, timeout: TimeAmount? = nil,
        switchesEndpointOnTimeout: Bool = false, _: Response.Type = Response.self
    ) async throws(ClientError) -> Response {
        let deadline = NIODeadline.now() + (timeout ?? configuration.requestTimeout)
        let message = try Self.encode(request)

        while true {
            let (connection, index) = try await connection(until: deadline)
            do throws(ClientError) {
                let metadata = try await metadata(connection, until: deadline)
                let reply = try await connection.unary(
                    RPCPath(method), message, metadata: metadata, deadline: deadline)
                return try Self.decode(reply)
            } catch {
                let abandonsEndpoint =
                    error.code == .unavailable || switchesEndpointOnTimeout && error.isDeadlineExceeded
                if abandonsEndpoint { await drop(index, connection) }

                if forgetToken(ifRefusedBy: error.message) { continue }
                guard isRepeatable, error.code == .unavailable, NIODeadline.now() < deadline else { throw error }
                try await pause(until: deadline)
            }
        }
    }

    /// Sends a plain HTTP request to the current endpoint, with the user's token.
    package func send(
        _ request: HTTPClient.Request, timeout: TimeAmount
    ) async throws(ClientError) -> HTTPClient.Response {
        let deadline = NIODeadline.now() + configuration.requestTimeout
        var request = request
        var index = 0
        var token = configuration.token

        // gRPC is needed only to choose an endpoint or to get a token. A single endpoint may serve plain HTTP only.
        if configuration.endpoints.count > 1 || configuration.credentials != nil {
            let (connection, current) = try await connection(until: deadline)
            index = current
            token = try await metadata(connection, until: deadline).first?.1
        }
        if let token { request.headers.append(("Authorization", token)) }

        let endpoint = configuration.endpoints[index]
        do throws(ClientError) {
            let response = try await HTTPClient.send(
                request, to: endpoint, tls: configuration.tls, timeout: timeout, group: group)
            configuration.onConnection(endpoint)
            if response.status == 401 { state.withLockedValue { $0.token = nil } }
            return response
        } catch {
            if error.message.hasSuffix(": timed out") {
                configuration.onConnectionFailure(endpoint, error)
            } else {
                // If a gRPC connection fails too, its error is thrown instead, because it names the cause, such as a
                // refused certificate.
                _ = try await open(index, within: configuration.dialTimeout)
            }
            throw error
        }
    }

    /// Opens a stream of messages in both directions at the first endpoint that accepts it.
    ///
    /// - Parameter requiresLeader: the stream fails when its member loses the leader, instead of staying open and
    ///   silent.
    func stream<Request, Response>(
        _ method: MartletWire.RPCMethod, requiresLeader: Bool = false, headers: [(String, String)] = []
    ) async throws(ClientError) -> TypedStream<Request, Response> {
        let deadline = NIODeadline.now() + configuration.dialTimeout * configuration.endpoints.count
        let (connection, index) = try await connection(until: deadline)

        var metadata = try await metadata(connection, until: deadline)
        if requiresLeader { metadata.append(("hasleader", "true")) }
        let stream = connection.stream(RPCPath(method), metadata: metadata + headers)
        return TypedStream(stream: stream, client: self, endpointIndex: index)
    }

    /// Prepares for the next stream after one has failed, and returns the error for the caller. An outdated token gives
    /// UNAVAILABLE, because a new stream gets a new token.
    func streamFailed(_ status: RPCStatus, at index: Int) -> ClientError {
        if forgetToken(ifRefusedBy: status.message) { return ClientError(.unavailable, status.message) }
        if status.code == .unavailable {
            state.withLockedValue { $0.preferred = (index + 1) % configuration.endpoints.count }
        }
        return ClientError(status)
    }

    static func encode(_ request: some Message) throws(ClientError) -> [UInt8] {
        do { return try request.serializedBytes() } catch {
            throw ClientError(.internal, "the request cannot be encoded: \(error)")
        }
    }

    static func decode<Response: Message>(_ reply: [UInt8]) throws(ClientError) -> Response {
        do { return try Response(serializedBytes: reply) } catch {
            throw ClientError(.internal, "malformed response: \(error)")
        }
    }

    // MARK: Connections

    /// An open connection. Makes one if necessary. Fails when no endpoint is reachable by `deadline`, and at once when
    /// every endpoint fails with a lasting reason, such as a certificate that is not accepted.
    private func connection(until deadline: NIODeadline) async throws(ClientError) -> (Connection, index: Int) {
        while true {
            let (preferred, isClosed) = state.withLockedValue { ($0.preferred, $0.isClosed) }
            if isClosed { throw ClientError(.cancelled, "the client is closed") }

            var lasting: [ClientError] = []
            for offset in configuration.endpoints.indices {
                let index = (preferred + offset) % configuration.endpoints.count
                // A host that is switched off never responds. Each attempt gets only a share of the remaining time, so
                // that the other endpoints are tried too.
                let share = (deadline - .now()).nanoseconds / Int64(configuration.endpoints.count - offset)
                do throws(ClientError) { return (try await open(index, within: .nanoseconds(share)), index) } catch {
                    if error.code == .cancelled { throw error }
                    if error.isLasting { lasting.append(error) }
                }
            }

            if let first = lasting.first, lasting.count == configuration.endpoints.count { throw first }
            try await pause(until: deadline)
        }
    }

    /// The connection to one endpoint. Reports a failure to `onConnectionFailure`, too.
    private func open(_ index: Int, within time: TimeAmount) async throws(ClientError) -> Connection {
        let known = state.withLockedValue { $0.connections[index] }
        if let known, known.isOpen { return known }

        let endpoint = configuration.endpoints[index]
        do throws(ClientError) {
            let timeout = min(configuration.dialTimeout, max(.nanoseconds(1), time))
            let connection = try await Connection.connect(
                endpoint, tls: configuration.tls, timeout: timeout, transport: configuration.transport, group: group)

            // Concurrent calls may have dialled too. They all use the first connection.
            let shared = state.withLockedValue { state -> Connection? in
                if state.isClosed { return nil }
                if let first = state.connections[index], first.isOpen { return first }
                state.connections[index] = connection
                state.preferred = index
                return connection
            }

            if shared !== connection { await connection.close() }
            guard let shared else { throw ClientError(.cancelled, "the client is closed") }

            configuration.onConnection(endpoint)
            return shared
        } catch {
            if error.code != .cancelled { configuration.onConnectionFailure(endpoint, error) }
            throw error
        }
    }

    private func drop(_ index: Int, _ connection: Connection) async {
        state.withLockedValue { state in
            if state.connections[index] === connection { state.connections[index] = nil }
            state.preferred = (index + 1) % configuration.endpoints.count
        }
        await connection.close()
    }

    private func pause(until deadline: NIODeadline) async throws(ClientError) {
        if NIODeadline.now() >= deadline { throw ClientError(.deadlineExceeded, "context deadline exceeded") }
        do { try await Task.pause(for: Self.retryDelay) } catch { throw ClientError(.cancelled, "context canceled") }
    }

    // MARK: Authentication

    /// The metadata of every call: the token of the authenticated user.
    private func metadata(
        _ connection: Connection, until deadline: NIODeadline
    ) async throws(ClientError) -> [(String, String)] {
        guard let credentials = configuration.credentials else {
            return configuration.token.map { [("token", $0)] } ?? []
        }
        if let token = state.withLockedValue({ $0.token }) { return [("token", token)] }

        var request = Etcdserverpb_AuthenticateRequest()
        request.name = credentials.user
        request.password = credentials.password

        let reply: [UInt8]
        do throws(ClientError) {
            reply = try await connection.unary(
                RPCPath(.authenticate), try Self.encode(request), metadata: [], deadline: deadline)
        } catch {
            // If the cluster has no authentication, the call proceeds without a token, as in etcd's client.
            if error.message == "etcdserver: authentication is not enabled" { return [] }
            throw error
        }

        let response: Etcdserverpb_AuthenticateResponse = try Self.decode(reply)
        state.withLockedValue { $0.token = response.token }
        return [("token", response.token)]
    }

    /// Drops the token and returns true if the server's message says that authenticating again would help.
    func forgetToken(ifRefusedBy message: String) -> Bool {
        let reasons = ["etcdserver: invalid auth token", "etcdserver: revision of auth store is old"]
        guard configuration.credentials != nil, reasons.contains(where: { message.hasSuffix($0) }) else { return false }

        state.withLockedValue { $0.token = nil }
        return true
    }
}
