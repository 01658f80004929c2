import Foundation
import MartletClient
import MartletTestSupport
import Testing

extension ServerTests {
    /// Compares the JSON gateway with etcd's gateway.
    @Suite("JSON gateway") struct GatewayTests {
        /// Requests, each a path and a body, whose responses must equal etcd's byte for byte. They run in this order.
        private static let same = [
            "kv/range {}", #"kv/range {"key":"YQ=="}"#, #"kv/put {"key":"Zm9v","value":"YmFy","prev_kv":true}"#,
            #"kv/put {"key":"Zm9v","value":"YmFyMg==","prevKv":true}"#,
            #"kv/range {"key":"Zm9v","sort_order":"DESCEND","sortTarget":3,"limit":5}"#,
            #"kv/range {"key":"Zm9v","limit":null,"unknown":[1,{"a":2}]}"#, #"kv/range {"key":"Zm9v"} {"key":"YQ=="}"#,
            "kv/range ", "kv/range null",
            #"kv/txn {"compare":[{"key":"Zm9v","target":"CREATE","create_revision":"0"}],"failure":"#
                + #"[{"request_txn":{"success":[{"request_range":{"key":"Zm9v","count_only":true}}]}}]}"#,
            #"kv/txn {"compare":[{"result":0,"target":1,"key":"Zm9v","TargetUnion":null}],"success":"#
                + #"[{"Request":{"RequestPut":{"key":"Zm9v","value":"YmFy"}}}]}"#,
            #"kv/compaction {"revision":10000}"#, #"lease/grant {"TTL":100,"ID":4242}"#,
            #"lease/grant {"TTL":"100","ID":"4242"}"#, #"kv/lease/timetolive {"ID":1}"#, "lease/leases {}",
            #"lease/keepalive {"ID":4242}{"ID":1}"#, "lease/keepalive ", #"lease/revoke {"ID":4242}"#,
            #"lease/revoke {"ID":4242}"#, "maintenance/defragment {}",
            #"maintenance/transfer-leadership {"targetID":1}"#,
            "auth/status {}", #"cluster/member/promote {"ID":1}"#, #"lock/lock {"name":"YQ==","lease":"12345"}"#,
            #"lock/unlock {"key":"YQ=="}"#, #"election/leader {"name":"YQ=="}"#, "election/proclaim {}",
            #"kv/range {"key":"Zm\r\n9v\n"}"#, #"kv/range {"key":[102,111,111],"limit":" 1 ","revision":"null"}"#,
            #"kv/range {"key":"Zm9v","key":null}"#, #"kv/range {"count_only":true,"key":"Zm9v","count_only":false}"#,
            #"kv/txn {"success":[null]}"#, #"kv/txn {"success":[{"request_range":{"key":"Zm9v"}}],"success":[]}"#,
            #"lease/keepalive {"ID":1} junk"#, #"kv/%72ange {"key":"Zm9v"}"#,
        ]

        private func post(_ server: TestServer, _ path: String, _ body: String) async throws -> HTTPProbe.Response {
            try await HTTPProbe.post(port: server.clientPort, path, body)
        }

        private func masked(_ body: String) -> String {
            body.replacing(/"(cluster_id|member_id|raft_term)":"\d+"/, with: "")
        }

        @Test("answers are etcd's to the letter")
        func parity() async throws {
            try await withBothServers { martlet, etcd in
                for line in Self.same {
                    let parts = line.split(separator: " ", maxSplits: 1, omittingEmptySubsequences: false)
                    let expected = try await post(etcd, "/v3/\(parts[0])", String(parts[1]))
                    let actual = try await post(martlet, "/v3/\(parts[0])", String(parts[1]))

                    #expect(actual.status == expected.status, "\(line)")
                    #expect(masked(actual.body) == masked(expected.body), "\(line)")
                    for header in ["access-control-allow-origin: *", "content-type: application/json"] {
                        #expect(actual.head.lowercased().contains(header), "\(line)")
                    }
                }
            }
        }

        @Test("paths, methods and bad requests")
        func refusals() async throws {
            try await withServer { server in
                #expect(try await post(server, "/v3beta/kv/range", #"{"key":"YQ=="}"#).status == 200)
                #expect(try await post(server, "/v3alpha/kv/range", "{}").status == 404)
                #expect(try await post(server, "/v3/kv/nothing", "{}").status == 404)
                #expect(try await HTTPProbe.get(port: server.clientPort, "/v3/kv/range").status == 501)

                let moved = try await post(server, "//v3/kv/./range", "{}")
                #expect(moved.status == 307)
                #expect(moved.headers["location"] == "/v3/kv/range")

                let cleaned = [
                    "//version": "/version", "/health//?a=//": "/health/?a=//",
                    "/console//api/member": "/console/api/member",
                    "//\\example.com": "/%5Cexample.com",
                ]
                for (path, location) in cleaned {
                    let request = "GET \(path) HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n"
                    let bytes = try await HTTPProbe.exchange(port: server.clientPort, Array(request.utf8))
                    #expect(String(decoding: bytes, as: UTF8.self).contains("location: \(location)\r\n"))
                }

                let proxied = "POST http://a/v3/lease/leases HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n"
                let answer = try await HTTPProbe.exchange(port: server.clientPort, Array(proxied.utf8))
                #expect(answer.starts(with: "HTTP/1.1 200".utf8))

                let bad = try await post(server, "/v3/kv/range", #"{"key":5}"#)
                #expect(bad.status == 400)
                #expect(bad.body.contains(#""code":3"#))
            }
        }

        @Test("a method that streams its answer takes an empty body, and ignores text after its request")
        func oneRequest() async throws {
            try await withServer { server in
                for body in ["", "{}{}x"] {
                    let answer = try await post(server, "/v3/maintenance/snapshot", body)
                    #expect(answer.status == 200)
                    #expect(answer.body.contains(#""blob""#))
                    #expect(!answer.body.contains(#""error""#))
                }
            }
        }

        @Test("a large answer comes as a whole")
        func largeAnswer() async throws {
            try await withServer { server in
                let value = String(repeating: "YWJj", count: 100_000)
                for key in ["YQ==", "Yg==", "Yw=="] {
                    let put = try await post(server, "/v3/kv/put", #"{"key":"\#(key)","value":"\#(value)"}"#)
                    #expect(put.status == 200)
                }

                let answer = try await post(server, "/v3/kv/range", #"{"key":"YQ==","range_end":"AA=="}"#)
                let json = try JSONSerialization.jsonObject(with: Data(answer.body.utf8)) as? [String: Any]
                let records = json?["kvs"] as? [[String: String]]
                #expect(records?.map { $0["value"] } == [value, value, value])
                #expect(json?["count"] as? String == "3")
            }
        }

        @Test("a client that goes away while it waits for a lock leaves no key behind")
        func goneClient() async throws {
            try await withServer { server in
                #expect(try await post(server, "/v3/lock/lock", #"{"name":"YQ=="}"#).status == 200)

                let line = #"{"name":"YQ=="}"#
                let count = #"{"key":"YS8=","range_end":"YTA=","count_only":true}"#
                do {
                    // The socket closes at the end of this block.
                    let socket = try await onThread { try RawSocket(port: server.clientPort) }
                    defer { withExtendedLifetime(socket) {} }
                    let head = "POST /v3/lock/lock HTTP/1.1\r\nHost: a\r\nContent-Length: \(line.utf8.count)\r\n\r\n"
                    try await onThread { try socket.send(Array((head + line).utf8)) }

                    try await eventually("the waiting client has a key") {
                        try await post(server, "/v3/kv/range", count).body.contains(#""count":"2""#)
                    }
                }

                try await eventually("one key is left") {
                    try await post(server, "/v3/kv/range", count).body.contains(#""count":"1""#)
                }
            }
        }

        @Test("flags: no gateway, other origins, other hosts")
        func flags() async throws {
            try await withServer(.martlet, ["--enable-grpc-gateway=false", "--cors", "http://page"]) { server in
                let answer = try await post(server, "/v3/kv/range", "{}")
                #expect(answer.status == 404)
                #expect(!answer.head.lowercased().contains("access-control"))

                var asked = HTTPClient.Request("/version")
                asked.headers = [("Origin", "http://page")]
                let told = try await HTTPProbe.send(port: server.clientPort, asked)
                #expect(told.head.lowercased().contains("access-control-allow-origin: http://page"))
            }

            try await withServer(.martlet, ["--host-whitelist", "127.0.0.1"]) { server in
                let foreign = "POST /v3/kv/range HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n"
                let refused = try await HTTPProbe.exchange(port: server.clientPort, Array(foreign.utf8))
                let served = try await HTTPProbe.get(port: server.clientPort, "/version")
                #expect(refused.starts(with: "HTTP/1.1 421".utf8))
                #expect(served.status == 200)
            }
        }
    }
}
