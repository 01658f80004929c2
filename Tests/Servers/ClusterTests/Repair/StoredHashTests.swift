import Foundation
import MartletClient
import MartletEtcdAPI
import MartletPrimitives
import MartletTestSupport
import Testing

extension ClusterTests {
    /// Changes to a store that only a comparison of the members' hashes can find.
    @Suite("records that change with valid checksums") struct StoredHashTests {
        @Test("--corrupt-check-time names the member, and InitialCorruptCheck refuses its start")
        func changedValue() async throws {
            try await withCluster(3, ["--corrupt-check-time=200ms", "--auto-repair=false"]) { cluster in
                try await surely { try await cluster[0].client.put("the key", "right value") }
                try await cluster.waitUntilEqual()

                let server = cluster[2].server
                let id = try await cluster[2].hexID()
                let gate = ["--feature-gates=InitialCorruptCheck=true"]
                await server.terminate()
                try server.launch(gate)
                try await server.waitUntilServing()
                await server.terminate()
                #expect(!cluster.members.contains { $0.server.logText.contains("hash mismatch") })

                try Self.changeValue(in: URL(filePath: server.folder.path("data/member/snap/db")))
                try server.launch()
                try await eventually("the alarm names only that member") {
                    try await cluster[0].client.alarm(.init()).alarms.map { String($0.memberID, radix: 16) } == [id]
                }

                await server.terminate()
                try server.launch(gate)
                try await server.waitForLog("\(id) found data inconsistency with peers")
                #expect(await server.waitForEnd(within: .seconds(60)) == 1)
            }
        }

        /// A record is a checksum, a flag byte and a `KeyValue` that ends with the value. A CRC is linear, so the
        /// checksum changes by the difference of the values' checksums.
        static func changeValue(in file: URL) throws {
            var bytes = try Data(contentsOf: file)
            let old = Data("right value".utf8)
            let new = Data("wrong value".utf8)
            let difference = [old, new].map { $0.withUnsafeBytes { CRC32C.checksum($0) } }.reduce(0, ^)

            while let value = bytes.range(of: old) {
                let key = try #require(bytes[..<value.lowerBound].range(of: Data("the key".utf8), options: .backwards))
                bytes.replaceSubrange(value, with: new)
                for place in 0..<4 {
                    bytes[key.lowerBound - 7 + place] ^= UInt8(truncatingIfNeeded: difference >> (8 * place))
                }
            }
            try bytes.write(to: file)
        }
    }
}
