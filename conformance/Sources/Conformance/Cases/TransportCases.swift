import FoundationEssentials
import MartletClient
import MartletEtcdAPI
import MartletTransport
import MartletWire
import NIOCore
import NIOPosix
import SwiftProtobuf

/// Cases of gRPC over HTTP/2: deadlines, cancelled calls, and invalid input. Source:
/// https://github.com/grpc/grpc/blob/master/doc/PROTOCOL-HTTP2.md.
enum TransportCases {
    static let all: [Case] = [
        Case(
            "transport", "stream-deadline",
            doc: "A stream ends with DEADLINE_EXCEEDED when its deadline has passed [gRPC deadlines]"
        ) { context in
            let channel = try await context.connect()
            let deadline = NIODeadline.now() + .milliseconds(400)
            let stream = channel.stream(Method(.watch), deadline: deadline)
            // The watch is usually created before the deadline.
            try? await WatchReader(stream).send(context.watchRequest("a"))

            var item = await stream.next(within: .seconds(5).atLeastMinimumWait)
            if case .message(let bytes)? = item {
                let response = try Etcdserverpb_WatchResponse(serializedBytes: bytes)
                try context.expect(response.created && !response.canceled, "the watch was not created")
                item = await stream.next(within: .seconds(5).atLeastMinimumWait)
            }
            guard case .end(let status)? = item else { throw CaseFailure("the stream goes on after its deadline") }

            // Either the client's or the server's deadline passes first. etcd's own response has Go's text and no code.
            let isServerTimeout = status.code == .unknown && status.message == "context deadline exceeded"
            // grpc-go's server resets the stream at the deadline, and its client reports that as DEADLINE_EXCEEDED.
            let isResetAtDeadline = status.code == .cancelled && NIODeadline.now() >= deadline
            try context.expect(
                status.code == .deadlineExceeded || isServerTimeout || isResetAtDeadline,
                "the stream ended with \(status)")
        },
        Case(
            "transport", "cancellation",
            doc: "A cancelled stream ends, and other streams on its connection continue [gRPC cancellation]"
        ) { context in
            let channel = try await context.connect()
            let kept = try await context.watch("a", on: channel)
            for _ in 0..<50 {
                let stream = try await context.watch("a", on: channel)
                stream.stream.cancel()
            }

            try await context.put("a", "1")
            try context.expectEqual(try await kept.events(1).count, 1, "events of the stream that was kept")
        },
        Case(
            "transport", "cancelled-call-leaves-no-trace",
            doc: "Cancelled calls do not affect later calls [gRPC cancellation]"
        ) { context in
            let request: [UInt8] = try context.listRequest("none").serializedBytes()
            let channel = try await context.connect()
            for _ in 0..<100 {
                let call = Task { try await channel.unary(Method(.range), request) }
                call.cancel()
                _ = try? await call.value
            }

            _ = try await channel.unary(Method(.range), request, deadline: .now() + .seconds(5).atLeastMinimumWait)
        },
        Case(
            "transport", "malformed-message",
            doc: "An invalid protobuf message is refused with INTERNAL, and the connection stays open [grpc-go]"
        ) { context in
            let channel = try await context.connect()
            for bytes: [UInt8] in [[0xff, 0xff, 0xff], [0x0a, 0x7f, 0x00], [0x08]] {
                try await context.expectError(.internal, nil, "a malformed message") {
                    _ = try await channel.unary(Method(.range), bytes)
                }
            }

            _ = try await channel.unary(Method(.range), try context.listRequest("none").serializedBytes())
        },
        Case(
            "transport", "unknown-fields",
            doc: "Unknown fields, which newer clients may send, are ignored [proto3]"
        ) { context in
            var request: [UInt8] = try context.listRequest("none").serializedBytes()
            // Field 1000, a varint; field 1001, five bytes.
            request += [0xc0, 0x3e, 0x01, 0xca, 0x3e, 0x05, 1, 2, 3, 4, 5]
            _ = try await context.target.unary(Method(.range), request, endpoint: context.endpoint)
        },
        Case(
            "transport", "garbage",
            doc: "Bytes that are neither HTTP/2 nor HTTP/1 end their connection, and no other [RFC 9113, section 3.4]"
        ) { context in
            let watch = try await context.watch("a")
            var random = SystemRandomNumberGenerator()
            for size in [1, 24, 100, 10_000] {
                let bytes = (0..<size).map { _ in UInt8.random(in: 0...255, using: &random) } + Array("\r\n\r\n".utf8)
                try await send(context, bytes)
                // A valid preface, then garbage.
                try await send(context, Array("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".utf8) + bytes)
            }

            try await context.put("a", "1")
            try context.expectEqual(try await watch.events(1).count, 1, "events of another connection")
        },
        Case(
            "transport", "idle-connections",
            doc: "A connection without any data does not disturb the server [RFC 9113]"
        ) { context in
            for _ in 0..<20 { try await send(context, []) }
            _ = try await context.revision()
        },
        Case(
            "transport", "large-messages-both-ways",
            doc: "Many messages that exceed the flow-control window arrive at the same time [RFC 9113, section 5.2]"
        ) { context in
            let value = Data((0..<1_000_000).map { UInt8(truncatingIfNeeded: $0 &* 31) })
            try await withThrowingTaskGroup(of: Void.self) { group in
                for number in 0..<8 {
                    group.addTask {
                        try await context.put("k\(number)", value, endpoint: number)
                        let row = try await context.get("k\(number)", endpoint: number).kvs.first
                        try context.expect(row?.value == value, "1 MB came back changed")
                    }
                }
                try await group.waitForAll()
            }
        },
        Case(
            "transport", "compressed-request",
            doc: "A gzip-compressed request is accepted, or refused with UNIMPLEMENTED and the encoding's name "
                + "[gRPC compression]", body: compressed),
        Case(
            "transport", "half-closed-unary",
            doc: "A unary call gets a response after the client's last message [gRPC]"
        ) { context in
            let stream = try await context.open(Method(.range))
            try await stream.send(try context.listRequest("none").serializedBytes())
            stream.finish()

            guard case .message? = await stream.next(within: .seconds(5).atLeastMinimumWait) else {
                throw CaseFailure("no response")
            }
            guard case .end(let status)? = await stream.next(within: .seconds(5).atLeastMinimumWait) else {
                throw CaseFailure("no end")
            }
            try context.expectEqual(status.code, .ok, "how the call ended")
        },
        Case(
            "transport", "reconnect",
            doc: "A client whose connection was cut can continue on a new one [gRPC]"
        ) { context in
            for number in 0..<20 {
                let channel = try await context.connect(number)
                let request: [UInt8] = try context.listRequest("none").serializedBytes()
                _ = try await channel.unary(Method(.range), request)
                await channel.close()
            }
        },
    ]

    /// Sends `bytes` on a new connection and closes it shortly afterwards.
    private static func send(_ context: CaseContext, _ bytes: [UInt8]) async throws {
        guard case .tcp(let host, port: let port) = context.target.endpoints[0].address else {
            throw CaseSkip("no TCP endpoint")
        }

        let channel = try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .connect(host: host, port: port).get()
        if !bytes.isEmpty { try? await channel.writeAndFlush(ByteBuffer(bytes: bytes)) }
        try await Task.sleep(for: .milliseconds(20))
        try? await channel.close()
    }

    private static let compressed: @Sendable (CaseContext) async throws -> Void = { context in
        guard context.target.tls == nil, case .tcp(let host, port: let port) = context.target.endpoints[0].address
        else {
            throw CaseSkip("probed over plain TCP only")
        }

        var configuration = ClientConfiguration()
        configuration.compressesRequests = true
        let compressing = try await RPCChannel.connect(
            to: .tcp(host: host, port: port), on: MultiThreadedEventLoopGroup.singleton, configuration: configuration)
        let channel = Connection(compressing, context.target.requestGuard)

        var request = Etcdserverpb_PutRequest()
        request.key = context.key("a")
        request.value = Data(repeating: 7, count: 10_000)
        do throws(RPCStatus) {
            let message: [UInt8] = (try? request.serializedBytes()) ?? []
            _ = try await channel.unary(Method(.put), message)
        } catch {
            await channel.close()
            guard error.code == .unimplemented, error.message.contains("gzip") else {
                throw CaseFailure("a compressed request: \(error)")
            }
            return
        }
        await channel.close()

        let row = try await context.get("a").kvs.first
        try context.expect(row?.value == request.value, "the value came otherwise than it was sent")
    }
}
