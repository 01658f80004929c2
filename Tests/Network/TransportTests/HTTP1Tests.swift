import Foundation
import MartletPrimitives
import NIOCore
import NIOEmbedded
import Testing

@testable import MartletTransport

/// Plain HTTP requests on the gRPC port.
struct HTTP1Tests {
    private func ask(_ server: EmbeddedServer, _ request: String) -> String {
        server.send(text(request))
        return String(decoding: server.output(), as: UTF8.self)
    }

    @Test func requestsOnOneConnection() throws {
        let server = try EmbeddedServer()
        let get = ask(server, "GET /health?serializable=true HTTP/1.1\r\nHost: a\r\n\r\n")
        #expect(get.hasPrefix("HTTP/1.1 200 OK\r\n"))
        #expect(get.hasSuffix("\r\n\r\nGET /health?serializable=true\n"))
        #expect(get.contains("content-length: 30\r\n"))

        let head = ask(server, "HEAD /health HTTP/1.1\r\nHost: a\r\n\r\n")
        #expect(head.contains("content-length: 14\r\n"))
        #expect(head.hasSuffix("\r\n\r\n"))

        let post = ask(server, "POST /echo HTTP/1.1\r\nHost: t\r\nContent-Length: 5\r\n\r\nhello")
        #expect(post.hasSuffix("\r\n\r\nhello"))

        let chunked = ask(
            server,
            "POST /echo HTTP/1.1\r\nHost: t\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n2\r\nde\r\n0\r\n\r\n")
        #expect(chunked.hasSuffix("\r\n\r\nabcde"))
        #expect(server.isOpen)

        let last = ask(server, "GET / HTTP/1.1\r\nHost: t\r\nConnection: close\r\n\r\n")
        #expect(last.contains("connection: close"))
        server.advance(.seconds(1))
        #expect(!server.isOpen)
    }

    @Test func http10ClosesAfterTheAnswer() throws {
        let server = try EmbeddedServer()
        #expect(ask(server, "GET / HTTP/1.0\r\n\r\n").hasSuffix("GET /?\n"))
        server.advance(.seconds(1))
        #expect(!server.isOpen)
    }

    @Test func pipelinedRequestsAreAnsweredInOrder() throws {
        let server = try EmbeddedServer()
        let requests = ["/a", "/later", "/b", "/c"].map { "GET \($0) HTTP/1.1\r\nHost: t\r\n\r\n" }.joined()

        let first = ask(server, requests)
        #expect(first.contains("GET /a?"))
        #expect(!first.contains("GET /b?"))

        server.responder.later.removeLast().send(HTTPResponse(status: 200, text: "late\n"))
        let rest = String(decoding: server.output(), as: UTF8.self)
        let places = ["late", "GET /b?", "GET /c?"].map { rest.firstRange(of: $0)!.lowerBound }
        #expect(places == places.sorted())

        #expect(ask(server, (0..<200).map { "GET /\($0) HTTP/1.1\r\nHost: t\r\n\r\n" }.joined()).contains("GET /199?"))
    }

    /// Regression test: unread responses could use gigabytes of memory.
    @Test func theNextRequestWaitsUntilTheAnswerHasLeft() throws {
        let server = try EmbeddedServer()
        let gate = Gate()
        try server.channel.pipeline.syncOperations.addHandler(gate, position: .first)

        let requests = ["/a", "/later", "/c"].map { "GET \($0) HTTP/1.1\r\nHost: t\r\n\r\n" }.joined()
        #expect(ask(server, requests).isEmpty)
        #expect(server.responder.later.isEmpty)

        let many = String(repeating: "GET /x HTTP/1.1\r\nHost: t\r\n\r\n", count: 3000)
        _ = ask(server, many)
        // The server stops reading. It stores received data unchanged.
        #expect(server.loop.memory.heldBytes >= many.utf8.count)
        #expect(server.loop.memory.heldBytes < many.utf8.count + 1000)

        gate.open()
        #expect(String(decoding: server.output(), as: UTF8.self).contains("GET /a?"))
        #expect(server.responder.later.count == 1)

        server.responder.later.removeLast().send(HTTPResponse(status: 200, text: "late\n"))
        #expect(String(decoding: server.output(), as: UTF8.self).components(separatedBy: "GET /x?").count == 3001)
        #expect(server.loop.memory.heldBytes == 0)
    }

    @Test func anAnswerThatDoesNotLeaveEndsTheConnection() throws {
        let server = try EmbeddedServer()
        try server.channel.pipeline.syncOperations.addHandler(Gate(), position: .first)
        _ = ask(server, "GET /a HTTP/1.1\r\nHost: t\r\n\r\n")

        server.advance(.seconds(59))
        #expect(server.isOpen)

        server.advance(.seconds(2))
        #expect(!server.isOpen)
    }

    /// Regression test: deferred work for waiting requests could run after the connection had closed.
    @Test func connectionsMayCloseWithRequestsWaiting() throws {
        let server = try EmbeddedServer()
        try server.channel.pipeline.syncOperations.addHandler(Gate(), position: .first)
        _ = ask(server, String(repeating: "GET /a HTTP/1.1\r\nHost: t\r\n\r\n", count: 300))
        #expect(server.loop.memory.heldBytes > 0)

        server.disconnect()
        #expect(!server.isOpen)
        #expect(server.loop.memory.heldBytes == 0)
    }

    @Test func requestsBeforeTheEndOfInputAreAnswered() throws {
        let server = try EmbeddedServer()
        let requests = ["/a", "/later", "/c"].map { "GET \($0) HTTP/1.1\r\nHost: t\r\n\r\n" }.joined()
        #expect(ask(server, requests).contains("GET /a?"))

        server.channel.pipeline.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
        server.advance(.seconds(1))
        #expect(server.isOpen)

        server.responder.later.removeLast().send(HTTPResponse(status: 200, text: "late\n"))
        let rest = String(decoding: server.output(), as: UTF8.self)
        #expect(rest.contains("late"))
        #expect(rest.contains("GET /c?"))

        server.advance(.seconds(1))
        #expect(!server.isOpen)
    }

    @Test func http10MayKeepTheConnection() throws {
        let server = try EmbeddedServer()
        let answer = ask(server, "GET / HTTP/1.0\r\nConnection: keep-alive\r\n\r\n")
        #expect(answer.hasPrefix("HTTP/1.0 200"))
        #expect(answer.contains("connection: keep-alive\r\n"))

        server.advance(.seconds(1))
        #expect(ask(server, "GET /b HTTP/1.0\r\n\r\n").contains("GET /b?"))
    }

    @Test func streamedResponseToHTTP10ClosesTheConnection() throws {
        let server = try EmbeddedServer()
        let response = ask(server, "GET /parts HTTP/1.0\r\nConnection: keep-alive\r\n\r\n")
        #expect(response.contains("connection: close"))
        #expect(response.hasSuffix("onetwo"))

        server.advance(.seconds(1))
        #expect(!server.isOpen)
    }

    @Test func answerInParts() throws {
        let server = try EmbeddedServer()
        let answer = ask(server, "GET /parts HTTP/1.1\r\nHost: t\r\n\r\n")
        #expect(answer.contains("transfer-encoding: chunked"))
        #expect(answer.hasSuffix("3\r\none\r\n3\r\ntwo\r\n0\r\n\r\n"))
        #expect(ask(server, "GET / HTTP/1.1\r\nHost: t\r\n\r\n").hasPrefix("HTTP/1.1 200"))
    }

    @Test func unansweredRequestsGet500() throws {
        let server = try EmbeddedServer()
        #expect(ask(server, "GET /drop HTTP/1.1\r\nHost: t\r\n\r\n").hasPrefix("HTTP/1.1 500"))
    }

    @Test func lateAnswersAfterTheConnectionAreDropped() throws {
        let server = try EmbeddedServer()
        _ = ask(server, "GET /later HTTP/1.1\r\nHost: t\r\n\r\n")

        server.disconnect()
        let reply = server.responder.later.removeLast()
        #expect(!reply.isLive)

        reply.send(HTTPResponse(status: 200, text: "x"))
        #expect(server.output().isEmpty)
    }

    @Test(arguments: [
        ("GET / HTTP/1.1\r\nHost: t\r\nx: \(String(repeating: "y", count: 17_000))\r\n\r\n", "431"),
        ("GET / HTTP/1.1\r\nHost: t\r\n" + (0..<2000).map { "x\($0): y\r\n" }.joined() + "\r\n", "431"),
        ("GET /\(String(repeating: "y", count: 17_000)) HTTP/1.1\r\nHost: t\r\n\r\n", "431"),
        ("POST /echo HTTP/1.1\r\nHost: t\r\nContent-Length: 99999999\r\n\r\n", "413"),
        ("POST /echo HTTP/1.1\r\nHost: t\r\nContent-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n", "400"),
        ("POST /echo HTTP/1.1\r\nHost: t\r\nContent-Length: 5\r\nContent-Length: 6\r\n\r\nhello", "400"),
        ("POST /echo HTTP/1.1\r\nHost: t\r\nContent-Length: -5\r\n\r\nhello", "400"),
        ("GET / HTTP/1.1\r\n\r\n", "400"), ("GET / HTTP/1.1\r\nHost: a\r\nHost: b\r\n\r\n", "400"),
        ("GET / HTTP/1.1\r\n folded\r\n\r\n", "400"),
        ("GET / HTTP/1.1\r\nHost: t\r\na b: c\r\n\r\n", "400"),
        ("\u{16}\u{3}\u{1}\u{2}\u{0}\u{1}", "400"),
        ("HELLO\r\n\r\n", "400"),
    ])
    func badRequestsAreRefusedAndClosed(request: String, status: String) throws {
        let server = try EmbeddedServer()
        #expect(ask(server, request).hasPrefix("HTTP/1.1 \(status)"))
        server.advance(.seconds(1))
        #expect(!server.isOpen)
    }

    @Test func chunkedBodiesAreCappedToo() throws {
        var configuration = ServerConfiguration()
        configuration.limits.httpBodyBytesMax = 10_000
        let server = try EmbeddedServer(configuration)

        _ = ask(server, "POST /echo HTTP/1.1\r\nHost: t\r\nTransfer-Encoding: chunked\r\n\r\n")
        var answer = ""
        for _ in 0..<20 { answer += ask(server, "3e8\r\n\(String(repeating: "x", count: 1000))\r\n") }
        #expect(answer.hasPrefix("HTTP/1.1 413"))
    }

    @Test(arguments: 0..<40) func requestsMayBeCutAnywhere(seed: UInt64) throws {
        var random = PRNG(seed: seed)
        let server = try EmbeddedServer()
        var rest = text(
            "GET /a HTTP/1.1\r\nHost: t\r\n\r\n"
                + "POST /echo HTTP/1.1\r\nHost: t\r\nContent-Length: 7\r\n\r\npayload"
                + "GET /c HTTP/1.1\r\nHost: t\r\n\r\n"
        )[...]

        var answer = ""
        while !rest.isEmpty {
            let count = min(rest.count, random.next(in: 1..<12))
            answer += ask(server, String(decoding: rest.prefix(count), as: UTF8.self))
            rest = rest.dropFirst(count)
        }

        #expect(answer.contains("GET /a?"))
        #expect(answer.contains("payload"))
        #expect(answer.contains("GET /c?"))
    }

    @Test func slowAndIdleConnectionsAreClosed() throws {
        let slow = try EmbeddedServer()
        _ = ask(slow, "GET / HTTP/1.1\r\nHost: t\r\n\r\n")
        _ = ask(slow, "GET / HT")
        slow.advance(.seconds(11))
        #expect(!slow.isOpen)

        let idle = try EmbeddedServer()
        _ = ask(idle, "GET / HTTP/1.1\r\nHost: t\r\n\r\n")
        idle.advance(.seconds(115))
        #expect(idle.isOpen)
        idle.advance(.seconds(10))
        #expect(!idle.isOpen)

        let serving = try EmbeddedServer()
        _ = ask(serving, "GET /later HTTP/1.1\r\nHost: t\r\n\r\n")
        serving.advance(.seconds(1000))
        #expect(serving.isOpen)
    }

    @Test func shutdownClosesIdleAndFinishesTheOthers() throws {
        let idle = try EmbeddedServer()
        _ = ask(idle, "GET / HTTP/1.1\r\nHost: t\r\n\r\n")
        idle.loop.beginShutdown()
        idle.advance(.seconds(1))
        #expect(!idle.isOpen)

        let busy = try EmbeddedServer()
        _ = ask(busy, "GET /later HTTP/1.1\r\nHost: t\r\n\r\n")
        busy.loop.beginShutdown()
        #expect(busy.isOpen)

        busy.responder.later.removeLast().send(HTTPResponse(status: 200, text: "last\n"))
        let answer = String(decoding: busy.output(), as: UTF8.self)
        #expect(answer.contains("connection: close"))
        #expect(answer.hasSuffix("last\n"))
        busy.advance(.seconds(1))
        #expect(!busy.isOpen)
    }

    @Test func plainRequestsOverHTTP2() throws {
        let probe = Probe(try EmbeddedServer())
        func ask(_ method: String, _ path: String, _ body: [UInt8] = []) -> Probe.Response {
            let headers = [
                (name: ":method", value: method), (name: ":scheme", value: "http"), (name: ":authority", value: "a"),
            ]
            return probe.answers[probe.open(path, headers: headers, body: body)]!
        }

        let get = ask("GET", "/metrics?x=1")
        #expect(get.header(":status") == "200")
        #expect(get.data == text("GET /metrics?x=1\n"))
        #expect(get.isEnded)
        #expect(get.header("content-length") == "17")

        let head = ask("HEAD", "/metrics")
        #expect(head.data.isEmpty)
        #expect(head.isEnded)

        #expect(ask("POST", "/echo", text("body")).data == text("body"))
        #expect(ask("GET", "/drop").header(":status") == "500")
        #expect(ask("GET", "/parts").data == text("onetwo"))

        let streamedHead = ask("HEAD", "/parts")
        #expect(streamedHead.data.isEmpty)
        #expect(streamedHead.isEnded)

        #expect(ask("POST", "/echo", Array(repeating: 1, count: 2_200_000)).header(":status") == "413")
        #expect(probe.call("/test.T/Echo", [1]).status == 0)
    }
}

/// A socket that accepts no data until it is opened.
final class Gate: ChannelOutboundHandler {
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private var waiting: [(NIOAny, EventLoopPromise<Void>?)] = []
    private var isOpen = false
    private var context: ChannelHandlerContext?

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        if isOpen { context.write(data, promise: promise) } else { waiting.append((data, promise)) }
    }

    func open() {
        isOpen = true
        for (data, promise) in waiting { context?.write(data, promise: promise) }
        waiting = []
        context?.flush()
    }

    func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        context.close(mode: mode, promise: promise)
        for (_, written) in waiting { written?.fail(ChannelError.ioOnClosedChannel) }
        waiting = []
    }
}
