import Foundation
import MartletClient
import MartletEtcdAPI
import MartletPrimitives
import MartletTestSupport
import MartletTransport
import MartletWire
import NIOCore
import NIOPosix
import SwiftProtobuf
import Synchronization

/// A gRPC proxy between the suite and a real server. It falsifies requests and responses.
///
/// Owner: the test; its calls run on the loops of NIO's singleton group.
final class MutationProxy: Sendable {
    let endpoint: Endpoint
    private let server: GRPCServer
    private let upstream: RPCChannel

    private init(endpoint: Endpoint, server: GRPCServer, upstream: RPCChannel) {
        self.endpoint = endpoint
        self.server = server
        self.upstream = upstream
    }

    /// Listens on a free port and forwards to the server on `port`.
    static func start(toPort port: Int, _ mutation: Mutation) async throws -> MutationProxy {
        let group = MultiThreadedEventLoopGroup.singleton
        let upstream = try await RPCChannel.connect(to: .tcp(host: "127.0.0.1", port: port), on: group)

        var configuration = ServerConfiguration()
        configuration.limits.receivedMessageBytesMax = 64 * 1024 * 1024
        let server = try await GRPCServer.make(
            group: group, configuration: configuration,
            dispatcher: { _ in ProxyDispatcher(upstream: upstream, mutation: mutation) })

        let address = try await server.bind(.init(address: .tcp(host: "127.0.0.1", port: 0)))
        guard let endpoint = Endpoint("http://127.0.0.1:\(address.port ?? 0)") else { throw TestFailure("no endpoint") }
        return MutationProxy(endpoint: endpoint, server: server, upstream: upstream)
    }

    func stop() async {
        await server.shutdown(gracePeriod: .milliseconds(0))
        await upstream.close()
    }
}

/// Forwards the calls of one event loop.
private final class ProxyDispatcher: RPCDispatcher {
    private static let methods = MartletWire.RPCMethod.table.map { method in
        (path: String(decoding: method.path.array, as: UTF8.self), kind: kind(of: method))
    }
    private static let table = RPCMethodTable(methods)
    private static let paths = methods.map { RPCPath(immortal: $0.path) }

    private let upstream: RPCChannel
    private let mutation: Mutation

    init(upstream: RPCChannel, mutation: Mutation) {
        self.upstream = upstream
        self.mutation = mutation
    }

    private static func kind(of method: RPCMethodDescription) -> RPCKind {
        switch method.streaming {
        case .unary: .unary
        case .serverStreaming: .serverStreaming
        default: .bidirectional
        }
    }

    var methodCount: Int { Self.table.count }

    func resolve(path: UnsafeRawBufferPointer) -> MartletTransport.RPCMethod? {
        if String(decoding: path, as: UTF8.self) == mutation.unimplementedMethod { return nil }
        return Self.table.find(path)
    }

    func hasService(_ service: String) -> Bool { Self.table.hasService(service) }

    func unary(_ call: RPCCall, message: UnsafeRawBufferPointer) {
        let upstream = upstream
        let mutation = mutation
        let method = Self.methods[call.method.index].path
        let path = Self.paths[call.method.index]
        let request = mutation.request(method, [UInt8](message))
        let deadline = call.deadline
        let forward: Mutation.Forward = { method, request in
            guard let index = Self.methods.firstIndex(where: { $0.path == method }) else {
                throw TestFailure("there is no method \(method)")
            }
            return try await upstream.unary(Self.paths[index], request, deadline: deadline)
        }

        Task {
            do {
                let handled = try await mutation.onCall(method, request, forward)
                if let response = handled ?? mutation.instead(method, request) {
                    call.eventLoop.execute { call.reply(response) }
                    return
                }

                var reply = try await upstream.unary(path, request, deadline: deadline)
                if mutation.isRepeated(method) { reply = try await upstream.unary(path, request, deadline: deadline) }

                let changed = try? await mutation.rangeReply(method, request, reply) { further in
                    try await Etcdserverpb_RangeResponse(
                        serializedBytes: upstream.unary(path, further.serializedBytes()))
                }
                let response = changed ?? mutation.reply(method, request, reply)
                call.eventLoop.execute { call.reply(response) }
            } catch {
                let status = mutation.status(error as? RPCStatus ?? RPCStatus(.internal, "\(error)"))
                call.eventLoop.execute { call.fail(status) }
            }
        }
    }

    func callStarted(_ call: RPCCall) -> (any RPCStreamHandler)? {
        let method = Self.methods[call.method.index].path
        return ProxyStream(call, method, upstream.stream(Self.paths[call.method.index]), mutation)
    }
}

/// Forwards one streaming call. One task sends the requests in order, another one the responses.
private final class ProxyStream: RPCStreamHandler {
    private let requests: AsyncStream<[UInt8]>.Continuation
    private let stream: RPCStream
    private let method: String
    private let mutation: Mutation

    init(_ call: RPCCall, _ method: String, _ stream: RPCStream, _ mutation: Mutation) {
        self.stream = stream
        self.method = method
        self.mutation = mutation

        let (queue, continuation) = AsyncStream.makeStream(of: [UInt8].self)
        requests = continuation
        Task {
            for await request in queue { try? await stream.send(request) }
            stream.finishSending()
        }

        let state = mutation.makeStream(method)
        Task {
            do throws(RPCStatus) {
                while let message = try await stream.next() {
                    let responses = state.responses(message)
                    call.eventLoop.execute { for response in responses { call.send(response) } }
                }
                call.eventLoop.execute { call.finish() }
            } catch {
                let status = mutation.status(error)
                call.eventLoop.execute { call.fail(status) }
            }
        }
    }

    func received(message: UnsafeRawBufferPointer) { requests.yield(mutation.request(method, [UInt8](message))) }
    func halfClosed() { requests.finish() }

    func cancelled() {
        requests.finish()
        stream.cancel()
    }
}
