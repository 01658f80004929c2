import NIOCore
import Testing

@testable import MartletTransport

/// gRPC for Go ends a connection with a GOAWAY that names the client's own last stream.
struct GoodbyeTests {
    @Test("only a GOAWAY with an error counts as a rejection", arguments: [UInt8(0), 1])
    func ownLastStream(code: UInt8) throws {
        let server = try EmbeddedServer()
        server.send(RawFrames.start + RawFrames.headers(stream: 1) + RawFrames.data(stream: 1, frame([1])))
        _ = server.output()

        server.send(RawFrames.frame(7, [0, 0, 0, 1, 0, 0, 0, code]))
        _ = server.output()
        server.advance(.seconds(1))

        #expect(!server.isOpen)
        #expect(server.loop.counters.connectionsRefused == (code == 0 ? 0 : 1))
    }
}
