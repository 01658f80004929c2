import NIOCore
import Testing

@testable import MartletTransport

/// A message that several streams send is held in memory only once.
struct SharedMessageTests {
    final class Content: SharedBytes {
        let bytes: UnsafeRawBufferPointer
        var holderCount = 0

        init(count: Int) {
            let memory = UnsafeMutableRawBufferPointer.allocate(byteCount: count, alignment: 1)
            for index in 0..<count { memory[index] = UInt8(truncatingIfNeeded: index / 7) }
            bytes = UnsafeRawBufferPointer(memory)
        }

        deinit { bytes.deallocate() }
    }

    private static func send(_ content: Content, _ range: Range<Int>, to call: RPCCall) {
        call.send(prefixSize: 3, { $0.copyBytes(from: [1, 2, 3]) }, shared: content, range)
    }

    /// Small messages, such as replies, stay in order with the shared messages.
    @Test(arguments: [false, true]) func arriveInOrder(isCompressed: Bool) throws {
        let server = try EmbeddedServer()
        let probe = Probe(server, window: 70_000)
        let id = probe.open(
            "/test.T/Bidi", more: isCompressed ? [("grpc-encoding", "gzip")] : [], body: frame([9]), end: false)
        let call = server.dispatcher.handlers[0].call
        let content = Content(count: 300_000)

        Self.send(content, 0..<300_000, to: call)
        call.send([7])
        call.send([8, 8])
        Self.send(content, 100_000..<100_010, to: call)
        call.send([5])
        #expect(call.bufferedBytes > 300_000)
        #expect(content.holderCount == 2)

        call.finish()
        probe.exchange()

        let answer = try #require(probe.answers[id])
        let whole: [UInt8] = [1, 2, 3] + Array(content.bytes)
        let part: [UInt8] = [1, 2, 3] + Array(content.bytes[100_000..<100_010])
        let expected: [[UInt8]] = [[9], whole, [7], [8, 8], part, [5]]
        #expect(answer.messages == expected)
        #expect(answer.status == 0)
        #expect(answer.isEnded)
        #expect(content.holderCount == 0)
    }

    @Test func areCountedOnceUntilNobodyWaits() throws {
        let server = try EmbeddedServer()
        let probe = Probe(server, window: 1000)
        probe.consumes = false
        for _ in 0..<100 { probe.open("/test.T/Bidi", body: frame([9]), end: false) }
        let before = server.loop.memory.heldBytes

        let content = Content(count: 2_000_000)
        for handler in server.dispatcher.handlers { Self.send(content, 0..<2_000_000, to: handler.call) }
        probe.exchange()

        // Each stream has a slice of its own.
        let slices = 100 * 2 * server.loop.configuration.limits.sliceBytes
        #expect((2_000_000...2_000_000 + slices).contains(server.loop.memory.heldBytes - before))
        let calls = server.dispatcher.handlers.map(\.call)
        for call in calls {
            #expect(!call.isWritable)
            #expect((20_000..<200_000).contains(call.heldBytes))
        }

        for call in calls.dropFirst() { call.cut(RPCStatus(.unavailable, "no")) }
        #expect(content.holderCount == 1)
        #expect(server.loop.memory.heldBytes - before >= 2_000_000)

        server.disconnect()
        #expect(content.holderCount == 0)
        #expect(server.loop.memory.heldBytes == 0)
    }

    /// A buffer's whole capacity counts as held memory. A stream releases that capacity when it has sent everything.
    @Test func idleStreamsKeepLittle() throws {
        let server = try EmbeddedServer()
        let probe = Probe(server)
        for _ in 0..<20 { probe.open("/test.T/Bidi", body: frame([9]), end: false) }

        for handler in server.dispatcher.handlers { handler.call.send([UInt8](repeating: 1, count: 700_000)) }
        server.http2!.reportHeld()
        #expect(server.loop.memory.heldBytes > 20 * 700_000)

        probe.exchange()
        #expect(server.loop.memory.heldBytes < 20 * (RawBuffer.idleCapacityMax + 4000))
    }
}
