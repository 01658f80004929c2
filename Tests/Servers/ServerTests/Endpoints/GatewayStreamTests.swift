import Foundation
import MartletClient
import MartletTestSupport
import Testing

/// A blocking WebSocket client.
final class WebSocket {
    let socket: RawSocket
    /// The response to the handshake.
    private(set) var head = ""
    private var rest: [UInt8] = []

    init(_ port: Int, _ path: String, headers: [String] = [], version: Int = 13) throws {
        socket = try RawSocket(port: port)
        let lines =
            [
                "GET \(path) HTTP/1.1", "Host: 127.0.0.1", "Upgrade: WebSocket", "Connection: keep-alive, Upgrade",
                "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==", "Sec-WebSocket-Version: \(version)",
            ] + headers
        try socket.send(Array((lines.joined(separator: "\r\n") + "\r\n\r\n").utf8))

        var bytes: [UInt8] = []
        while !bytes.suffix(4).elementsEqual("\r\n\r\n".utf8) { bytes += try take(1) }
        head = String(decoding: bytes, as: UTF8.self)
    }

    /// - Parameter first: the frame's first byte: the bit of the last fragment, and the opcode.
    func send(_ text: String, first: UInt8 = 0x81) throws {
        let mask: [UInt8] = [1, 2, 3, 4]
        let count = text.utf8.count
        let length: [UInt8] = count < 126 ? [0x80 | UInt8(count)] : [0xfe, UInt8(count >> 8), UInt8(count & 255)]
        let masked: [UInt8] = text.utf8.enumerated().map { $1 ^ mask[$0 % 4] }
        try socket.send([[first], length, mask, masked].flatMap { $0 })
    }

    /// The next message, joined from its fragments.
    func receive() throws -> (opcode: UInt8, payload: [UInt8]) {
        var (opcode, payload): (UInt8?, [UInt8]) = (nil, [])
        while true {
            let start = try take(2)
            let length = try start[1] < 126 ? [start[1]] : take(start[1] == 126 ? 2 : 8)
            payload += try take(length.reduce(0) { $0 << 8 | Int($1) })

            let kind = opcode ?? start[0] & 15
            if start[0] & 0x80 != 0 { return (kind, payload) }
            opcode = kind
        }
    }

    func text() throws -> String { String(decoding: try receive().payload, as: UTF8.self) }

    private func take(_ count: Int) throws -> [UInt8] {
        while rest.count < count {
            guard let more = socket.receive(), !more.isEmpty else { throw TestFailure("the WebSocket has ended") }
            rest += more
        }
        defer { rest.removeFirst(count) }
        return Array(rest.prefix(count))
    }
}

extension RawSocket {
    /// Receives until the new bytes contain `text`, and returns them.
    fileprivate func receive(until text: String) throws -> String {
        var all = ""
        while !all.contains(text) {
            guard let more = receive(), !more.isEmpty else { throw TestFailure("no \(text) in \(all)") }
            all += String(decoding: more, as: UTF8.self)
        }
        return all
    }
}

extension ServerTests {
    /// Tests the gateway's streams, over HTTP and over WebSockets.
    @Suite("JSON gateway's streams") struct GatewayStreamTests {
        private static let watch = #"{"create_request":{"key":"YQ=="}}"#

        private func put(_ server: TestServer, _ value: String = "dg==") async throws {
            let answer = try await HTTPProbe.post(
                port: server.clientPort, "/v3/kv/put", #"{"key":"YQ==","value":"\#(value)"}"#)
            #expect(answer.status == 200)
        }

        @Test("a WebSocket carries a stream in both directions, as etcd's does", arguments: TestServer.Kind.allCases)
        func webSocket(_ kind: TestServer.Kind) async throws {
            try await withServer(kind) { server in
                try await put(server, String(repeating: "YWJj", count: 60_000))
                let port = server.clientPort
                try await onThread {
                    let watch = try WebSocket(port, "/v3beta/watch?method=POST")
                    #expect(watch.head.hasPrefix("HTTP/1.1 101"))
                    #expect(watch.head.contains("s3pPLMBiTxaQ9kYGzzhZRbK+xOo="))

                    // A ping comes between the two fragments of a request, and gets its pong at once.
                    try watch.send(#"{"create_request":{"key":"Y"#, first: 0x01)
                    try watch.send("still there?", first: 0x89)
                    let pong = try watch.receive()
                    #expect(pong.opcode == 10)
                    #expect(pong.payload == Array("still there?".utf8))

                    try watch.send(#"Q==","start_revision":1}}"#, first: 0x80)
                    #expect(try watch.text().hasSuffix(#""created":true}}"#))
                    #expect(try watch.text().contains(#""events":[{"kv":{"key":"YQ==""#))

                    try watch.send(#"{"cancel_request":{"watch_id":0}}"#, first: 0x82)
                    #expect(try watch.text().hasSuffix(#""canceled":true}}"#))

                    // etcd waits for the end of the request before it responds to a method with one message.
                    guard kind == .martlet else { return }
                    let range = try WebSocket(port, "/v3/kv/range")
                    try range.send(#"{"key":"YQ=="}"#)
                    let answer = try JSONSerialization.jsonObject(with: Data(try range.receive().payload))
                    let records = (answer as? [String: Any])?["kvs"] as? [[String: String]]
                    #expect(records?.first?["value"]?.utf8.count == 240_000)
                }
            }
        }

        @Test("a WebSocket ends with a reason, and its watch ends with it")
        func webSocketEnds() async throws {
            try await withServer(.martlet, ["--cors", "http://page"]) { server in
                let port = server.clientPort
                try await onThread {
                    #expect(try WebSocket(port, "/v3/watch", version: 8).head.hasPrefix("HTTP/1.1 400"))
                    #expect(try WebSocket(port, "/v3/nothing").head.hasPrefix("HTTP/1.1 404"))

                    for (origin, status) in [("http://other", 403), ("http://page", 101), ("http://127.0.0.1", 101)] {
                        let head = try WebSocket(port, "/v3/watch", headers: ["Origin: \(origin)"]).head
                        #expect(head.hasPrefix("HTTP/1.1 \(status)"), "\(origin)")
                    }

                    // A frame of 16 MiB, a frame without a mask, and the client's own close.
                    let ends: [(frame: [UInt8], code: Int)] = [
                        ([0x81, 0xff, 0, 0, 0, 0, 1, 0, 0, 0], 1009), ([0x81, 0], 1002),
                        ([0x88, 0x80, 0, 0, 0, 0], 1000),
                    ]
                    for (frame, code) in ends {
                        let watch = try WebSocket(port, "/v3/watch")
                        try watch.send(Self.watch)
                        #expect(try watch.text().contains("created"))

                        try watch.socket.send(frame)
                        let close = try watch.receive()
                        #expect(close.opcode == 8)
                        #expect(close.payload == [UInt8(code >> 8), UInt8(code & 255)])
                    }

                    let junk = try WebSocket(port, "/v3/watch")
                    try junk.send("junk")
                    #expect(try junk.text().contains("malformed JSON"))
                    #expect(try junk.receive().opcode == 8)
                    try WebSocket(port, "/v3/watch").send(Self.watch)
                }

                try await eventually("no watch is left") {
                    try await HTTPProbe.metric(port: port, "etcd_debugging_mvcc_watch_stream_total") == 0
                }
            }
        }

        @Test("a WebSocket takes its token from a header, a subprotocol or a cookie")
        func webSocketTokens() async throws {
            try await withServer(.martlet, ["--bcrypt-cost=4"]) { server in
                let port = server.clientPort
                let token = try await server.enableAuthentication()
                try await onThread {
                    let ways = [
                        "Authorization: \(token)", "Sec-WebSocket-Protocol: Bearer, \(token)",
                        "Cookie: a=b; token=\(token)", "Cookie: my-token=\(token)",
                    ]

                    for way in ways {
                        let watch = try WebSocket(port, "/v3/watch", headers: [way])
                        #expect(watch.head.contains("Sec-WebSocket-Protocol: Bearer\r") == way.contains("Bearer"))
                        try watch.send(Self.watch)
                        #expect(try watch.text().contains("canceled") == way.contains("my-token"), "\(way)")
                    }

                    let foreign = try WebSocket(port, "/v3/watch", headers: [ways[2], "Origin: http://other"])
                    #expect(foreign.head.hasPrefix("HTTP/1.1 403"))
                }
            }
        }

        @Test("a chunked request is answered while it arrives", arguments: TestServer.Kind.allCases)
        func chunks(_ kind: TestServer.Kind) async throws {
            try await withServer(kind) { server in
                let port = server.clientPort
                try await onThread {
                    let socket = try RawSocket(port: port)
                    func send(_ text: String) throws {
                        try socket.send(Array("\(String(text.utf8.count, radix: 16))\r\n\(text)\r\n".utf8))
                    }

                    let head = "POST /v3/lease/keepalive HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n"
                    try socket.send(Array((head + "Expect: 100-continue\r\n\r\n").utf8))
                    try send(#"{"ID":1}{"x":"\"}","I"#)
                    _ = try socket.receive(until: #""ID":"1""#)

                    try send(#"D":2}"#)
                    _ = try socket.receive(until: #""ID":"2""#)

                    try send("")
                    _ = try socket.receive(until: "0\r\n\r\n")
                }
            }
        }

        @Test("calls are counted like those of gRPC, and the last line of a stream has the fields of etcd 3.5")
        func countsAndLastLine() async throws {
            try await withServer { server in
                let port = server.clientPort
                let socket = try RawSocket(port: port)
                let head = "POST /v3/watch HTTP/1.1\r\nHost: a\r\nContent-Length: \(Self.watch.utf8.count)\r\n\r\n"
                try socket.send(Array((head + Self.watch).utf8))
                _ = try await onThread { try socket.receive(until: "created") }

                for _ in 0..<3 { try await put(server) }
                for (path, body) in [("range", #"{"key":"YQ==","revision":99}"#), ("range", "{"), ("txn", "{}")] {
                    _ = try await HTTPProbe.post(port: port, "/v3/kv/" + path, body)
                }
                _ = try await onThread { try socket.receive(until: #""version":"3""#) }

                let page = try await HTTPProbe.get(port: port, "/metrics").body
                let unary = #"grpc_service="etcdserverpb.KV",grpc_type="unary"}"#
                let watch = #"{grpc_method="Watch",grpc_service="etcdserverpb.Watch",grpc_type="bidi_stream"}"#
                for sample in [
                    #"grpc_server_started_total{grpc_method="Put",\#(unary) 3"#,
                    #"grpc_server_started_total{grpc_method="Range",\#(unary) 1"#,
                    #"grpc_server_handled_total{grpc_code="OK",grpc_method="Put",\#(unary) 3"#,
                    #"grpc_server_handled_total{grpc_code="OutOfRange",grpc_method="Range",\#(unary) 1"#,
                    #"grpc_server_msg_sent_total{grpc_method="Put",\#(unary) 3"#,
                    "grpc_server_started_total\(watch) 1", "grpc_server_msg_received_total\(watch) 1",
                    #"etcd_server_request_duration_seconds_count{success="true",type="Put"} 3"#,
                    #"etcd_server_request_duration_seconds_count{success="false",type="Range"} 1"#,
                    #"etcd_server_request_duration_seconds_count{success="true",type="ReadonlyTxn"} 1"#,
                    #"etcd_server_range_duration_seconds_count{success="false"} 1"#,
                ] {
                    #expect(page.contains("\n\(sample)\n"), "\(sample)")
                }
                #expect(try await HTTPProbe.metric(port: port, "etcd_disk_wal_write_duration_seconds_count") >= 3)
                #expect(try await HTTPProbe.metric(port: port, "martlet_http_requests_total") >= 8)

                await server.terminate()
                let last = try await onThread { try socket.receive(until: "0\r\n\r\n") }
                #expect(last.contains(#""grpc_code":14,"http_code":503,"#))
                #expect(last.contains(#""http_status":"Service Unavailable""#))
            }
        }

        @Test("Grpc-Timeout ends a call")
        func timeout() async throws {
            try await withServer { server in
                var lock = HTTPClient.Request(method: "POST", "/v3/lock/lock", body: Array(#"{"name":"YQ=="}"#.utf8))
                let held = try await HTTPProbe.send(port: server.clientPort, lock)
                #expect(held.status == 200)

                for (timeout, status) in [("100m", 504), ("soon", 400)] {
                    lock.headers = [("Grpc-Timeout", timeout)]
                    let answer = try await HTTPProbe.send(port: server.clientPort, lock)
                    #expect(answer.status == status)
                }
            }
        }
    }
}

extension TestServer {
    /// Makes a call of the gateway.
    func gateway(_ path: String, _ body: String, token: String? = nil) async throws -> HTTPProbe.Response {
        var request = HTTPClient.Request(method: "POST", "/v3/" + path, body: Array(body.utf8))
        if let token { request.headers = [("Authorization", token)] }
        return try await HTTPProbe.send(port: clientPort, request)
    }

    /// Signs in a user whose password is `p`.
    func token(of user: String) async throws -> String {
        let answer = try await gateway("auth/authenticate", #"{"name":"\#(user)","password":"p"}"#)
        guard let match = answer.body.firstMatch(of: /"token":"([^"]+)"/) else { throw TestFailure(answer.body) }
        return String(match.1)
    }

    /// Adds the user `root`, enables authentication, and returns a token.
    func enableAuthentication() async throws -> String {
        for (path, body) in [
            ("user/add", #"{"name":"root","password":"p"}"#), ("user/grant", #"{"user":"root","role":"root"}"#),
            ("enable", "{}"),
        ] {
            #expect(try await gateway("auth/" + path, body).status == 200)
        }
        return try await token(of: "root")
    }
}
