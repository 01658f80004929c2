import NIOCore
import NIOEmbedded
import Testing

@testable import MartletTransport

/// All clients together have one memory limit in the server. When it is reached, the slowest clients are disconnected.
struct ClientMemoryTests {
    private static let bytesMax = 16 << 20

    private func server() throws -> EmbeddedServer {
        var configuration = ServerConfiguration()
        configuration.clientBytesMax = Self.bytesMax
        return try EmbeddedServer(configuration)
    }

    /// A message of `size` bytes without its last byte.
    private func unfinished(_ size: Int) -> [UInt8] { frame([UInt8](repeating: 1, count: size)).dropLast() }

    @Test func unfinishedRequestsAreEndedTheOldestFirst() throws {
        let server = try server()
        let probe = Probe(server)

        var ids: [Int32] = []
        for _ in 0..<60 {
            ids.append(probe.open("/test.T/Echo", body: unfinished(500_000), end: false))
            #expect(server.loop.memory.heldBytes < Self.bytesMax + 2_000_000)
            server.advance(.milliseconds(100))
        }
        probe.exchange()

        let ended = ids.map { probe.answers[$0]!.status == RPCCode.unavailable.rawValue }
        #expect(ended.prefix(10).allSatisfy { $0 }, "\(ended)")
        #expect(!ended.suffix(5).contains(true), "\(ended)")
        #expect(server.loop.counters.endedForMemory == ended.count { $0 })
        #expect(probe.call("/test.T/Echo", [1]).messages == [[1]])
    }

    @Test func aSmallCallOutlivesTheIdleStreamsOfOthers() throws {
        let server = try server()
        let probe = Probe(server)
        let call = probe.open("/test.T/Echo", body: unfinished(10_000), end: false)

        server.loop.noteHeld(Self.bytesMax + 1_000_000)
        for _ in 0..<6 { server.advance(.milliseconds(500)) }
        probe.exchange()

        #expect(server.loop.counters.endedForMemory == 0)
        #expect(probe.answers[call]?.status == nil)
        server.loop.noteHeld(-Self.bytesMax - 1_000_000)
    }

    @Test func unreadStreamsShareTheMemory() throws {
        let server = try server()
        let probe = Probe(server, window: 1000)
        probe.consumes = false

        for _ in 0..<200 { probe.open("/test.T/Many", body: frame(text("100000"))) }

        #expect(server.loop.memory.heldBytes < Self.bytesMax / 2 + 4_000_000)
        #expect(server.loop.counters.endedForMemory == 0)
        let waiting = server.http2!.streams.map(\.outbound.count)
        #expect(waiting.min()! >= 15_000)
    }

    /// A client with a closed window still gets the reason for the end of its stream.
    @Test func endedStreamsSayWhyThroughAClosedWindow() throws {
        let server = try server()
        let probe = Probe(server, window: 0)
        probe.consumes = false
        let slow = probe.open("/test.T/Bidi", body: frame([UInt8](repeating: 1, count: 900_000)), end: false)
        let answered = probe.open("/test.T/Echo", body: frame([UInt8](repeating: 1, count: 900_000)))
        #expect(server.http2!.outboundBufferedBytes > 1_800_000)

        for _ in 0..<40 { probe.open("/test.T/Echo", body: unfinished(500_000), end: false) }

        #expect(probe.answers[slow]!.status == RPCCode.unavailable.rawValue)
        #expect(probe.answers[slow]!.message.contains("memory"))
        #expect(server.dispatcher.handlers[0].events == ["cancelled"])
        // The call was executed, so the client must not be told to repeat it.
        #expect(probe.answers[answered]!.closedWith == .enhanceYourCalm)
    }

    @Test func idleMemoryIsKnownAndGivenBack() throws {
        let server = try server()
        let probe = Probe(server)
        let held = (0..<300).map { _ in probe.open("/test.T/Hold", body: frame([UInt8](repeating: 1, count: 9000))) }
        #expect(held.count == 300)

        for call in server.dispatcher.held { call.reply([1]) }
        server.dispatcher.held = []
        probe.exchange()
        #expect(server.loop.memory.heldBytes > 300 * 1000)

        server.http2!.dropIdleMemory()
        #expect(server.loop.memory.heldBytes == 0)

        probe.open("/test.T/Bidi", body: frame([1]), end: false)
        #expect(server.loop.memory.heldBytes > 0)

        server.disconnect()
        #expect(server.loop.memory.heldBytes == 0)
    }

    @Test func choice() {
        let server = RPCCall(eventLoop: EmbeddedEventLoop())
        func holder(_ bytes: Int, since: UInt32) -> MemoryHolder {
            MemoryHolder(kind: .call(server), bytes: bytes, since: since)
        }
        let holders = [holder(10, since: 1), holder(1000, since: 5), holder(900, since: 2), holder(2000, since: 5)]
        func chosen(_ bytes: Int, youngest: UInt32) -> [Int] {
            MemoryHolder.choose(from: holders, bytes: bytes, youngest: youngest).map(\.bytes)
        }

        #expect(chosen(1, youngest: 9) == [900])
        #expect(chosen(901, youngest: 9) == [900, 2000])
        #expect(chosen(9999, youngest: 9) == [900, 2000, 1000])
        #expect(chosen(9999, youngest: 4) == [900])
        #expect(chosen(0, youngest: 9) == [])
        #expect(MemoryHolder.choose(from: [], bytes: 1, youngest: 9).isEmpty)
    }
}
