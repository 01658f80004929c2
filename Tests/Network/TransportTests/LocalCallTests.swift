import MartletPrimitives
import NIOCore
import NIOEmbedded
import Testing

@testable import MartletTransport

/// Calls within the process see the same service as calls over a connection.
@Suite struct LocalCallTests {
    /// A caller that reads all responses as soon as it is notified.
    private final class Caller {
        let loop = EmbeddedEventLoop()
        let dispatcher = TestDispatcher()
        var messages: [[UInt8]] = []
        var status: RPCStatus?
        var takes = true
        private var call: LocalCall!
        private var partial: [UInt8] = []

        func begin(_ name: String, _ requests: [String]) {
            let path = Array("/test.T/\(name)".utf8)
            let method = path.withUnsafeBytes { dispatcher.resolve(path: $0) }!
            call = LocalCall(
                method, to: dispatcher, eventLoop: loop, metadata: [("x-test", "yes")], connection: nil
            ) { [unowned self] in take() }

            var rest = requests.map { Bytes(utf8: $0) }.makeIterator()
            call.begin { () throws(RPCStatus) -> Bytes? in rest.next() }
            loop.run()
        }

        func take() {
            while takes, let part = call.next() {
                switch part {
                case .message(let bytes, let isLast):
                    partial += bytes.readableBytesView
                    if isLast {
                        messages.append(partial)
                        partial = []
                    }
                case .end(let status): self.status = status
                }
            }
        }

        func cancel() { call.cancel() }
    }

    @Test func unary() {
        let caller = Caller()
        caller.begin("Echo", ["hello"])
        #expect(caller.messages == [Array("hello".utf8)])
        #expect(caller.status == .ok)
        #expect(caller.dispatcher.lastMetadata == "yes")
    }

    @Test func failure() {
        let caller = Caller()
        caller.begin("Fail", ["why"])
        #expect(caller.messages.isEmpty)
        #expect(caller.status?.code == .failedPrecondition)
    }

    @Test func slicedAnswer() {
        let caller = Caller()
        caller.begin("Sliced", ["300000 300000"])
        #expect(caller.messages.map(\.count) == [300_000])
        #expect(caller.status == .ok)
    }

    @Test func slicedAnswerOfAnotherLength() {
        let caller = Caller()
        caller.begin("Sliced", ["300000 200000"])
        #expect(caller.messages.isEmpty)
        #expect(caller.status?.code == .internal)
    }

    @Test(arguments: ["Source", "Many"]) func stream(_ name: String) {
        let caller = Caller()
        caller.begin(name, ["500"])
        #expect(caller.messages.count == 500)
        #expect(caller.status == .ok)
    }

    @Test func serverStreamTakesOneMessage() {
        let caller = Caller()
        caller.begin("Many", ["1000", "7", "7"])
        #expect(caller.messages.count == 1000)
        #expect(caller.status == .ok)
    }

    @Test func serviceWaitsForItsCaller() {
        let caller = Caller()
        caller.takes = false

        caller.begin("Many", ["1000"])
        let waiting = 1000 - caller.dispatcher.handlers[0].left
        #expect(waiting > 10)
        #expect(waiting < 100)

        caller.takes = true
        caller.take()
        caller.loop.run()
        #expect(caller.messages.count == 1000)
        #expect(caller.status == .ok)
    }

    @Test func requestsAndTheirEnd() {
        let caller = Caller()
        caller.begin("Bidi", ["a", "b", "c"])
        #expect(caller.messages == [[0x61], [0x62], [0x63]])
        #expect(caller.dispatcher.handlers[0].events == ["halfClosed"])
    }

    @Test func cancellation() {
        let caller = Caller()
        caller.begin("Hold", [""])

        caller.cancel()
        caller.loop.run()
        #expect(caller.dispatcher.cancelled == 1)
        #expect(caller.status == nil)
        #expect(caller.dispatcher.held[0].isLive == false)

        caller.dispatcher.held[0].reply([1])
        caller.loop.run()
        #expect(caller.messages.isEmpty)
    }
}
