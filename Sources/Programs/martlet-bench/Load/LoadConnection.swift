import MartletClient
import MartletToolSupport
import MartletTransport
import MartletTransportSecurity
import NIOCore

/// A connection of the load generator, with the transport's callback interface. Owner: its event loop, except for
/// `connect` and `close`.
final class LoadConnection: Sendable {
    /// The result of a call. The bytes are valid until the callback returns.
    enum Outcome {
        case reply(UnsafeRawBufferPointer)
        case failure(String)
    }

    private let channel: RPCChannel

    private init(_ channel: RPCChannel) { self.channel = channel }

    /// The event loop for all other methods.
    var eventLoop: any EventLoop { channel.eventLoop }

    static func connect(
        _ endpoint: Endpoint, tls: TLSConfiguration?, eventLoop: any EventLoop
    ) async throws(CommandError) -> LoadConnection {
        do throws(ClientError) {
            let dialer = try Dialer(endpoint, tls: tls, timeout: .seconds(10))
            return LoadConnection(try await dialer.connect(on: eventLoop))
        } catch { throw .failure("cannot connect to \(endpoint): \(error.message)") }
    }

    /// Makes a unary call. `completion` runs on the event loop, possibly before this method returns.
    func call(_ path: RPCPath, _ message: [UInt8], _ completion: @escaping (Outcome) -> Void) {
        channel.connection.call(
            path, size: message.count,
            fill: { target in message.withUnsafeBytes { target.copyMemory(from: $0) } },
            completion: { result in
                completion(result.status.isOK ? .reply(result.message) : .failure(result.status.message))
            })
    }

    /// Makes one unary call, from any task.
    func callOnce(_ path: RPCPath, _ message: [UInt8]) async throws(CommandError) -> [UInt8] {
        do throws(RPCStatus) { return try await channel.unary(path, message) } catch {
            throw .failure(error.message)
        }
    }

    /// Opens a stream. `onMessage` receives each message and `onEnd` the final status, both on the event loop.
    func openStream(
        _ path: RPCPath, onMessage: @escaping (UnsafeRawBufferPointer) -> Void, onEnd: @escaping (String) -> Void
    ) -> LoadStream {
        let handler = LoadStream.Handler(onMessage: onMessage, onEnd: onEnd)
        return LoadStream(channel.connection.stream(path, handler: handler))
    }

    func close() async { await channel.close() }
}

/// A stream of the load generator. Owner: its connection's event loop.
final class LoadStream {
    final class Handler: RPCClientStreamHandler {
        private let onMessage: (UnsafeRawBufferPointer) -> Void
        private let onEnd: (String) -> Void

        init(onMessage: @escaping (UnsafeRawBufferPointer) -> Void, onEnd: @escaping (String) -> Void) {
            self.onMessage = onMessage
            self.onEnd = onEnd
        }

        func received(message: UnsafeRawBufferPointer) { onMessage(message) }
        func ended(status: RPCStatus) { onEnd(status.message) }
    }

    private let call: ClientCall

    init(_ call: ClientCall) { self.call = call }

    func send(_ message: [UInt8]) { call.send(message) }
    func cancel() { call.cancel() }
}
