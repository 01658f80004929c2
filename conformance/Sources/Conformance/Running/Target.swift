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
    private let channels = Mutex<[Int: RPCChannel]>([:])
    private let lost = Mutex<Set<Int>>([])

    /// The default time limit of a call.
    package static var callTimeout: TimeAmount { .seconds(15).patient }
    private static var dialTimeout: TimeAmount { .seconds(5).patient }

    /// - Parameter endpoints: must not be empty.
    package init(endpoints: [Endpoint], tls: TLSConfiguration? = nil) {
        self.endpoints = endpoints
        self.tls = tls
    }

    /// The shared connection to an endpoint. `number` is taken modulo the number of endpoints. Throws UNAVAILABLE.
    package func channel(_ number: Int = 0) async throws(RPCStatus) -> RPCChannel {
        let index = number % endpoints.count
        let isLost = lost.withLock { $0.remove(index) != nil }
        if !isLost, let known = channels.withLock({ $0[index] }) { return known }
        let made = try await connect(index)
        channels.withLock { $0[index] = made }
        lost.withLock { _ = $0.remove(index) }
        made.closed.whenComplete { [weak self] _ in self?.forget(index, made) }
        return made
    }

    private func forget(_ index: Int, _ channel: RPCChannel) {
        let isCurrent = channels.withLock { channels in
            guard channels[index] === channel else { return false }
            channels[index] = nil
            return true
        }
        if isCurrent { lost.withLock { _ = $0.insert(index) } }
    }

    /// Opens a new connection, which the caller closes. Throws UNAVAILABLE.
    package func connect(_ number: Int = 0, tls other: TLSConfiguration? = nil) async throws(RPCStatus) -> RPCChannel {
        do throws(ClientError) {
            let endpoint = endpoints[number % endpoints.count]
            return try await Dialer(endpoint, tls: other ?? tls, timeout: Self.dialTimeout)
                .connect(on: MultiThreadedEventLoopGroup.singleton)
        } catch { throw RPCStatus(error.code, error.message) }
    }

    /// Makes a unary call with encoded messages.
    package func unary(
        _ path: RPCPath, _ message: [UInt8], endpoint: Int = 0, metadata: [(String, String)] = [],
        timeout: TimeAmount = Target.callTimeout
    ) async throws(RPCStatus) -> [UInt8] {
        let channel = try await channel(endpoint)
        return try await channel.unary(
            path, message, metadata: metadata.map { (name: $0.0, value: $0.1) }, deadline: .now() + timeout)
    }

    /// Makes a unary call.
    package func call<Request: Message, Response: Message>(
        _ path: RPCPath, _ request: Request, endpoint: Int = 0, metadata: [(String, String)] = [],
        timeout: TimeAmount = Target.callTimeout, _: Response.Type = Response.self
    ) async throws(RPCStatus) -> Response {
        let message: [UInt8]
        do { message = try request.serializedBytes() } catch { throw RPCStatus(.internal, "\(error)") }
        let reply = try await unary(path, message, endpoint: endpoint, metadata: metadata, timeout: timeout)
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
        let endpoint = endpoints[endpoint % endpoints.count]
        do throws(ClientError) {
            return try await HTTPClient.send(requests, to: endpoint, tls: tls, timeout: .seconds(10).patient)
        } catch { throw CaseFailure("\(error)") }
    }

    /// Closes all shared connections.
    package func close() async {
        let open = channels.withLock { channels in
            defer { channels = [:] }
            return Array(channels.values)
        }
        for channel in open { await channel.close() }
    }
}
