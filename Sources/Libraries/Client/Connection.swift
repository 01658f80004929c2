package import MartletTransport
package import MartletTransportSecurity
import NIOConcurrencyHelpers
package import NIOCore

extension Endpoint {
    /// The TLS settings of connections to the endpoint; nil for plain text. Reads the TLS files. Throws UNAVAILABLE
    /// with the reason if they cannot be used.
    ///
    /// - Parameters:
    ///   - tls: the client's settings.
    ///   - protocols: the ALPN protocols to offer instead of HTTP/2.
    func tlsSource(_ tls: TLSConfiguration?, protocols: [String]? = nil) throws(ClientError) -> TLSContextSource? {
        guard security != .plaintext, var tls = tls ?? (security == .tls ? .client() : nil) else { return nil }

        if let protocols { tls.applicationProtocols = protocols }
        if tls.serverName == nil, case .tcp(let host, _) = address { tls.serverName = host }

        do throws(TLSError) { return try TLSContextSource(tls) } catch {
            throw ClientError(.unavailable, error.message)
        }
    }
}

/// Makes connections to one endpoint, with the endpoint's address and TLS settings.
package struct Dialer: Sendable {
    private let address: ServerAddress
    /// Nil for plain text.
    private let tls: TLSContextSource?
    private var configuration: ClientConfiguration

    /// Reads the TLS files if the endpoint uses TLS. Throws UNAVAILABLE with the reason if they cannot be used.
    /// `timeout` limits the time of one connection attempt; `transport` has all other settings of the connection.
    package init(
        _ endpoint: Endpoint, tls: TLSConfiguration?, timeout: TimeAmount,
        transport: ClientConfiguration = ClientConfiguration()
    ) throws(ClientError) {
        configuration = transport
        address = endpoint.address
        configuration.connectTimeout = timeout
        self.tls = try endpoint.tlsSource(tls)
    }

    /// Connects on a loop of `group`. A TLS failure is the error's reason, and marks the error as lasting if a new
    /// attempt would fail, too.
    package func connect(on group: any EventLoopGroup) async throws(ClientError) -> RPCChannel {
        let failure = NIOLockedValueBox<TLSError?>(nil)
        do throws(RPCStatus) {
            return try await RPCChannel.connect(
                to: address, on: group, configuration: configuration,
                security: tls.map { source in
                    .client(source) { error in failure.withLockedValue { if $0 == nil { $0 = error } } }
                })
        } catch {
            var reason = ClientError(error)
            reason.isLasting = error == RPCChannel.serverWantsTLS
            if let failure = failure.withLockedValue({ $0 }) {
                reason.message = "connection error: \(failure)"
                reason.isLasting = failure.isLasting
            }
            throw reason
        }
    }
}

/// One connection to one endpoint.
final class Connection: Sendable {
    private let channel: RPCChannel
    private let isClosed = NIOLockedValueBox(false)

    private init(_ channel: RPCChannel) {
        self.channel = channel
        channel.closed.whenComplete { [isClosed] _ in isClosed.withLockedValue { $0 = true } }
    }

    /// False after the connection was closed. A call on a closed connection fails without being sent.
    var isOpen: Bool { !isClosed.withLockedValue { $0 } }

    static func connect(
        _ endpoint: Endpoint, tls: TLSConfiguration?, timeout: TimeAmount, transport: ClientConfiguration,
        group: any EventLoopGroup
    ) async throws(ClientError) -> Connection {
        let dialer = try Dialer(endpoint, tls: tls, timeout: timeout, transport: transport)
        return Connection(try await dialer.connect(on: group))
    }

    func unary(
        _ path: RPCPath, _ message: [UInt8], metadata: [(String, String)], deadline: NIODeadline
    ) async throws(ClientError) -> [UInt8] {
        do throws(RPCStatus) {
            return try await channel.unary(path, message, metadata: metadata, deadline: deadline)
        } catch { throw ClientError(error) }
    }

    func stream(_ path: RPCPath, metadata: [(String, String)]) -> RPCStream {
        channel.stream(path, metadata: metadata)
    }

    func close() async { await channel.close() }
}
