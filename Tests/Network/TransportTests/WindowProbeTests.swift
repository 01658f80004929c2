import NIOCore
import Testing

@testable import MartletTransport

/// Tests the acknowledgement of the pings with which gRPC in Go sizes its windows.
struct WindowProbeTests {
    /// Returns a client that has four acknowledgements and waits for the fifth.
    private func waitingClient(window: Int32 = 1 << 20) throws -> Probe {
        let client = Probe(try EmbeddedServer(), window: window)
        for _ in 0..<5 { call(client) }
        #expect(client.pongs == 4)
        return client
    }

    private func call(_ client: Probe, bytes: Int = 1, ping: UInt64 = WindowProbes.payload) {
        #expect(client.call("/test.T/Echo", [UInt8](repeating: 0, count: bytes)).status == 0)
        client.ping(ping)
        client.exchange()
    }

    @Test func frequentProbesWaitForOneSecond() throws {
        let client = try waitingClient()
        #expect(client.call("/test.T/Echo", [1]).status == 0)
        #expect(client.pongs == 4)

        client.server.advance(WindowProbes.delay)
        client.exchange()
        #expect(client.pongs == 5)
    }

    @Test func rareProbesDoNotWait() throws {
        let client = Probe(try EmbeddedServer())
        for count in 1...20 {
            call(client)
            #expect(client.pongs == count)
            client.server.advance(.seconds(1))
        }
    }

    @Test(arguments: [0, WindowProbes.payload]) func furtherPingsDoNotWait(payload: UInt64) throws {
        let client = try waitingClient()

        call(client, ping: payload)
        #expect(client.pongs == 5)

        client.server.advance(WindowProbes.delay)
        client.exchange()
        #expect(client.pongs == 6)
    }

    @Test(arguments: [(1 << 20, WindowProbes.largeWriteBytes), (1000, 2000)] as [(Int32, Int)])
    func aTightWindowEndsTheWait(window: Int32, bytes: Int) throws {
        let client = try waitingClient(window: window)

        call(client, bytes: bytes)
        #expect(client.pongs == 6)

        client.server.advance(WindowProbes.delay)
        client.exchange()
        #expect(client.pongs == 6)
    }

    @Test func unsentAcknowledgementsAreLimited() throws {
        var configuration = ServerConfiguration()
        configuration.keepalive.minimumPingInterval = .zero
        configuration.limits.outboundAcknowledgementsMax = 10
        let client = Probe(try EmbeddedServer(configuration))

        for _ in 0..<20 { client.ping(WindowProbes.payload) }
        client.exchange()
        client.server.advance(.seconds(2))

        #expect(!client.server.isOpen)
    }
}
