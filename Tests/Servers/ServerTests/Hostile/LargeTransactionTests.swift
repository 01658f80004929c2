import Foundation
import MartletClient
import MartletEtcdAPI
import MartletTestSupport
import MartletTransport
import SwiftProtobuf
import Testing

extension ServerTests {
    /// A request of one kilobyte can ask for gigabytes. Only the member that received it reads that data, once, while
    /// it sends the response.
    @Suite("large transactions") struct LargeTransactions {
        /// A transaction with a put and with ranges over all of `/big/`.
        private static func request(ranges: Int) throws -> Data {
            var request = Etcdserverpb_TxnRequest()
            var put = Etcdserverpb_RequestOp()
            put.requestPut.key = Data("/big".utf8)
            put.requestPut.value = Data("written".utf8)

            var range = Etcdserverpb_RequestOp()
            range.requestRange.key = Data("/big/".utf8)
            range.requestRange.rangeEnd = EtcdClient.prefixEnd("/big/")

            request.success = [put] + Array(repeating: range, count: ranges)
            return try request.serializedData()
        }

        @Test("127 ranges over all keys need little memory, and none at the next start")
        func ranges() async throws {
            try await withServer { server in
                let client = try server.client()
                try await client.fill("/big/", count: 300, value: Data(repeating: 5, count: 4096))
                let port = server.clientPort
                let message = try Self.request(ranges: 127)

                let before = server.memory("VmHWM")
                let bytes = try await onThread {
                    let call = try RawCall(port: port, path: "/etcdserverpb.KV/Txn", message: message)
                    try call.halfClose()
                    return try call.drain()
                }

                #expect(bytes > 127 * 300 * 4096)
                #expect(server.memory("VmHWM") - before < 32 << 20, "the answer's \(bytes >> 20) MB were held")

                await server.killHard()
                try await server.start()
                #expect(try await client.get("/big").kvs[0].value == Data("written".utf8))
                #expect(server.memory("VmHWM") < before + 32 << 20)
                await client.close()
            }
        }

        @Test("a too large answer fails with gRPC's error, and the transaction's writes stay")
        func tooLarge() async throws {
            try await withServer { server in
                let client = try server.client()
                try await client.fill("/big/", count: 20, value: Data(repeating: 5, count: 900_000))

                let error = await failure {
                    _ = try await client.txn(try Etcdserverpb_TxnRequest(serializedBytes: Self.request(ranges: 127)))
                }

                #expect(error?.code == .resourceExhausted)
                #expect(error?.message.hasPrefix("grpc: trying to send message larger than max (") == true)
                #expect(error?.message.hasSuffix(" vs. 2147483647)") == true)
                #expect(try await client.get("/big").kvs[0].value == Data("written".utf8))
                await client.close()
            }
        }
    }
}
