import Foundation
import MartletClient
import MartletEtcdAPI
import MartletTestSupport
import Testing

extension ServerTests {
    /// Many large writes at once are all accepted.
    @Suite("bursts") struct Bursts {
        @Test("concurrent large values are accepted even if they exceed the store's memory")
        func largeValues() async throws {
            let server = try await TestServer.started()
            let client = try server.client(timeoutSeconds: 60)
            let value = Data(repeating: 0x61, count: 1_400_000)
            let count = 160

            try await withThrowingTaskGroup(of: Void.self) { group in
                for number in 0..<count { group.addTask { try await client.put("burst/\(number)", value) } }
                try await group.waitForAll()
            }
            #expect(try await client.list("burst/", countOnly: true).count == Int64(count))

            await client.close()
            try await eventually("the client has left no connection open") {
                let page = try await HTTPProbe.get(port: server.clientPort, "/metrics").body
                return page.contains("\nmartlet_client_connections 1\n")
            }
            await server.discard()
        }
    }
}
