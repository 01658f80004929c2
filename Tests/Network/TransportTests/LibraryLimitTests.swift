import NIOConcurrencyHelpers
import NIOCore
import Testing

@testable import MartletTransport

/// Tests what nghttp2 announces and enforces by itself, and bodies that are read as they arrive.
@Suite struct LibraryLimitTests {
    @Test(arguments: [(UInt32.max, false), (1 << 31, false), (100, true)])
    func onlyARealLimitOfStreamsIsAnnounced(limit: UInt32, isAnnounced: Bool) throws {
        var configuration = ServerConfiguration()
        configuration.limits.concurrentStreamsMax = limit
        let server = try EmbeddedServer(configuration)

        server.send(RawFrames.start)
        let settings = try #require(RawFrames.parse(server.output()).first).payload
        // Each setting has six bytes. Number 3 is MAX_CONCURRENT_STREAMS.
        #expect(stride(from: 1, to: settings.count, by: 6).contains { settings[$0] == 3 } == isAnnounced)
    }

    /// nghttp2 1.67 and 1.68 count each of these frames as a glitch, and allow 1000.
    @Test func dataThatFollowsARefusalKeepsTheConnection() throws {
        let server = try EmbeddedServer()
        server.send(RawFrames.start)

        for stream in stride(from: 1, to: 200, by: 2) as StrideTo<UInt32> {
            server.send(
                RawFrames.headers(stream: stream) + RawFrames.data(stream: stream, [0, 1, 0, 0, 0], end: false))
            server.send((0..<60).flatMap { _ in RawFrames.data(stream: stream, [1], end: false) })
        }
        server.send(RawFrames.headers(stream: 201) + RawFrames.data(stream: 201, frame([7])))

        let output = server.output()
        #expect(RawFrames.goAway(output) == nil)
        #expect(RawFrames.parse(output).contains { $0.stream == 201 && $0.payload == frame([7]) })
    }

    /// DATA on stream 0, and a header block that never ends.
    @Test(arguments: [
        RawFrames.data(stream: 0, [1]),
        RawFrames.frame(1, stream: 1) + (0..<20).flatMap { _ in RawFrames.frame(9, stream: 1) },
    ])
    func theReasonOfTheLibraryIsReported(frames: [UInt8]) throws {
        let reasons = NIOLockedValueBox<[String]>([])
        var configuration = ServerConfiguration()
        configuration.onRejection = { _, reason in reasons.withLockedValue { $0.append(reason) } }
        let server = try EmbeddedServer(configuration)

        server.send(RawFrames.start + frames)
        server.advance(.seconds(1))

        #expect(!server.isOpen)
        let reported = reasons.withLockedValue { $0 }
        try #require(reported.count == 1)
        #expect(reported[0].hasPrefix("HTTP/2: "))
    }

    @Test func aBodyOverHTTP2IsReadAsItArrives() throws {
        var configuration = ServerConfiguration()
        configuration.limits.httpBodyBytesMax = 10
        let server = try EmbeddedServer(configuration)
        let probe = Probe(server)

        let headers = [(name: ":method", value: "POST"), (name: ":scheme", value: "http")]
        let id = probe.open("/duplex", headers: headers, body: text("12345678"), end: false)
        let reply = try #require(server.responder.later.first)
        let input = try #require(reply.input)
        #expect(input.take(8) == text("12345678"))

        reply.start(HTTPResponse(status: 200, text: "early"))
        probe.write(id, text("abcdefgh"))
        #expect(probe.answers[id]?.data == text("early"))
        #expect(input.count == 8)
        #expect(!input.isEnded)

        probe.write(id, text("too much"))
        #expect(input.hasOverflowed)
        #expect(!reply.isLive)
    }
}
