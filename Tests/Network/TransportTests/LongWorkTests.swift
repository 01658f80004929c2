import Glibc
import MartletTestSupport
import MartletTransport
import NIOConcurrencyHelpers
import NIOCore
import NIOPosix
import Testing

/// Long jobs share an event loop with its sockets.
@Suite struct LongWorkTests {
    @Test("A loop accepts a connection while several jobs continue without end")
    func socketsAreServed() async throws {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let loop = group.next()
        let isDone = NIOLockedValueBox(false)
        defer { isDone.withLockedValue { $0 = true } }
        let listener = try await ServerBootstrap(group: loop).childChannelInitializer { channel in
            isDone.withLockedValue { $0 = true }
            return channel.close()
        }.bind(host: "127.0.0.1", port: 0).get()

        try await loop.submit {
            let work = LongWork(eventLoop: loop)
            func slice() {
                usleep(2000)
                if !isDone.withLockedValue({ $0 }) { work.add(slice) }
            }
            for _ in 0..<3 { slice() }
        }.get()

        _ = try RawSocket(port: try #require(listener.localAddress?.port))
        try await eventually("the connection is accepted") { isDone.withLockedValue { $0 } }
        try await group.shutdownGracefully()
    }
}
