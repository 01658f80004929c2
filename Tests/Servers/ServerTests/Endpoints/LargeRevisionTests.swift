import Foundation
import MartletClient
import MartletEtcdAPI
import MartletServerProcesses
import MartletTestSupport
import SwiftProtobuf
import Testing

extension ServerTests {
    /// One request deletes more values than a watch's response may hold in memory.
    @Suite("large revisions under a watch") struct LargeRevisions {
        private static let value = Data(repeating: 0x5a, count: 500_000)
        private static let count = 24

        /// Writes the values, and returns the revision that deletes them.
        private func writeAndDelete(_ client: EtcdClient) async throws -> Int64 {
            for number in 0..<Self.count { try await client.put("a/\(number)", Self.value) }

            var request = Etcdserverpb_DeleteRangeRequest()
            request.key = Data("a".utf8)
            request.rangeEnd = Data("b".utf8)
            return try await client.deleteRange(request).header.revision
        }

        @Test("the revision arrives whole, and the stream takes requests again", arguments: [false, true])
        func overGRPC(allowsFragments: Bool) async throws {
            try await withServer { server in
                let client = try server.client()
                var request = EtcdClient.watchRequest("a/", from: try await writeAndDelete(client), id: 1)
                request.fragment = allowsFragments
                let watch = try await client.watch(request)
                var responses = watch.makeAsyncIterator()

                var messages: [Etcdserverpb_WatchResponse] = []
                while messages.last?.fragment != false {
                    let response = try #require(try await responses.next())
                    if !response.events.isEmpty { messages.append(response) }
                    try await watch.send(.with { $0.cancelRequest.watchID = 99 })
                }
                #expect((messages.count > 1) == allowsFragments)
                #expect(messages.flatMap(\.events).count { $0.prevKv.value == Self.value } == Self.count)

                try await watch.send(.with { $0.cancelRequest.watchID = 1 })
                #expect(try await responses.next()?.canceled == true)
                await client.close()
            }
        }

        @Test("the gateway sends the revision as one message") func overGateway() async throws {
            try await withServer { server in
                let client = try server.client()
                let revision = try await writeAndDelete(client)
                await client.close()

                let port = server.clientPort
                let fields = #""key":"YQ==","range_end":"Yg==","prev_kv":true,"start_revision":\#(revision)"#
                let message = try await onThread {
                    let watch = try WebSocket(port, "/v3/watch")
                    try watch.send(#"{"create_request":{\#(fields)}}"#)
                    _ = try watch.receive()
                    return try watch.receive().payload
                }

                let result = Data(message.dropFirst(#"{"result":"#.utf8.count).dropLast())
                let events = try Etcdserverpb_WatchResponse(jsonUTF8Data: result).events
                #expect(events.count { $0.prevKv.value == Self.value } == Self.count)
            }
        }
    }
}
