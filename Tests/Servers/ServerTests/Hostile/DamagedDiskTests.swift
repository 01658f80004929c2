import Foundation
import MartletClient
import MartletEtcdAPI
import MartletTestSupport
import Testing

extension ServerTests {
    /// Tests of files that have lost or changed a member's data. The server refuses them, names the file, and says what
    /// to do.
    @Suite("damaged disks") struct DamagedDisks {
        private func files(_ server: TestServer, _ folder: String, _ ending: String) throws -> [String] {
            let path = server.folder.path("data/member/" + folder)
            return try FileManager.default.contentsOfDirectory(atPath: path).filter { $0.hasSuffix(ending) }.sorted()
                .map { path + "/" + $0 }
        }

        @Test("a truncated log is refused, and the data of the store can be restored")
        func cutLog() async throws {
            let server = try await TestServer.started()
            let client = try server.client()
            for number in 0..<20 { try await client.put("key\(number)", "value") }
            await client.close()

            // After a clean restart the store has these writes.
            await server.terminate()
            try await server.start()
            let again = try server.client()
            for number in 0..<20 { try await again.put("later\(number)", "value") }
            await again.close()
            await server.killHard()

            let segment = try #require(try files(server, "wal", ".wal").last)
            let handle = try #require(FileHandle(forUpdatingAtPath: segment))
            try handle.truncate(atOffset: 2500)
            try handle.close()

            try server.launch()
            #expect(await server.waitForEnd(within: .seconds(60)) == 1)
            let log = server.logText
            #expect(log.contains("\(segment), offset 2500"), "\(server.logTail)")
            #expect(log.contains("are lost"), "\(server.logTail)")
            let data = server.folder.path("data")
            #expect(log.contains("martletctl snapshot restore --salvage \(data) --data-dir \(data) --replace"))

            try await Tool.succeed(["snapshot", "restore", "--salvage", data, "--data-dir", data, "--replace"])
            try await server.start()
            let last = try server.client()
            #expect(try await last.get("key19").kvs.first?.value == Data("value".utf8))
            await last.close()
            await server.discard()
        }

        @Test("a large store is refused after its damage was found, until it is sound again")
        func largeDamagedStore() async throws {
            let server = try await TestServer.started()
            let client = try server.client()
            let needle = String(repeating: "needle", count: 2000)
            try await client.put("first", needle)
            for number in 0..<33 { try await client.put("key\(number)", String(repeating: "v", count: 1 << 20)) }
            await client.close()
            await server.terminate()

            let store = server.folder.path("data/member/snap/db")
            let file = try #require(FileHandle(forUpdatingAtPath: store))
            let offset = try #require(try file.readToEnd()?.range(of: Data(needle.utf8))).lowerBound
            func overwrite(with text: String) throws {
                try file.seek(toOffset: UInt64(offset))
                try file.write(contentsOf: Data(text.utf8))
            }
            try overwrite(with: "noodle")

            for isKnown in [false, true, true] {
                try server.launch()
                #expect(await server.waitForEnd(within: .seconds(60)) == 1)
                let log = try #require(server.logText.components(separatedBy: "starting Martlet").last)
                #expect(log.contains("the data file \(store) is damaged: record of revision 2.0"), "\(log)")
                #expect(log.contains("opened the data directory") == !isKnown, "\(log)")
            }

            try overwrite(with: "needle")
            try file.close()
            try await server.start()
            let again = try server.client()
            #expect(try await again.get("first").kvs.first?.value == Data(needle.utf8))
            #expect(try files(server, "snap", "damaged").isEmpty)
            await again.close()
            await server.discard()
        }

        @Test("the error for a store that is truncated while in use names the file")
        func cutStore() async throws {
            let server = try await TestServer.started()
            let client = try server.client()
            for number in 0..<50 { try await client.put("key\(number)", String(repeating: "v", count: 5000)) }
            await client.close()
            await server.terminate()
            try await server.start()

            let store = try #require(try files(server, "snap", "db").first)
            let handle = try #require(FileHandle(forUpdatingAtPath: store))
            try handle.truncate(atOffset: 8192)
            try handle.close()

            let reader = try server.client(timeoutSeconds: 5)
            _ = try? await reader.get("key7")
            await reader.close()
            #expect(await server.waitForEnd(within: .seconds(30)) == 1)
            // The path comes from the system and has no double slashes.
            #expect(server.logText.contains("/data/member/snap/db was cut off"), "\(server.logTail)")
            #expect(try files(server, "snap", "damaged").count == 1)

            try server.launch()
            #expect(await server.waitForEnd(within: .seconds(60)) == 1)
            #expect(server.logText.contains("the data file \(store) is damaged"), "\(server.logTail)")
            await server.discard()
        }
    }
}
