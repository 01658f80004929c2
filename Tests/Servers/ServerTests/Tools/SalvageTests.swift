import Foundation
import MartletClient
import MartletDataTransfer
import MartletEtcdAPI
import MartletPrimitives
import MartletServerProcesses
import MartletTestSupport
import SwiftProtobuf
import Testing

extension ServerTests {
    /// A salvage saves what a damaged store and its log still contain, and lists what is lost.
    @Suite("snapshot restore --salvage") struct Salvages {
        /// A killed member. Its store has the keys `stored/`, and only its log has the keys `logged/`.
        private struct Source {
            let server: TestServer
            var values: [String: String] = [:]

            init() async throws {
                server = try await TestServer.started()
                try await server.asRoot { client in
                    _ = try await client.fill("stored/many/", count: 300, value: Data(repeating: 0x2e, count: 100))
                    try await client.put("stored/gone", "deleted")
                    try await client.delete("stored/gone")
                    try await client.put("stored/once", "value-once")
                    let first = try await client.put("stored/twice", "value-first")
                    _ = try await client.optimisticPut(
                        "stored/twice", Data("value-second".utf8), expected: first, getOnFailure: true)
                    // This write fails, and is in the log all the same.
                    _ = try await client.optimisticPut(
                        "stored/twice", Data("value-failed".utf8), expected: first, getOnFailure: true)
                }

                await server.terminate()
                try await server.start()
                values = try await server.asRoot { client in
                    try await client.put("logged/twice", "logged-first")
                    try await client.put("logged/twice", "logged-second")
                    try await client.put("logged/last", "logged-last")
                    return try await Salvages.values(client)
                }
                await server.killHard()
            }

            /// Salvages a copy that `damage` has changed. Returns the lines of the report, and the keys that differ.
            func salvage(_ damage: (Copy) throws -> Void) async throws -> (lines: [String], changes: [String: String]) {
                let target = try TestServer(.martlet)
                let copy = Copy(path: target.folder.path("old"))
                _ = try await Shell.run(["cp", "-a", "--sparse=always", server.folder.path("data"), copy.path])
                try damage(copy)

                let listing = ["find", copy.path, "-printf", "%p %s %T@\\n"]
                let before = try await Shell.run(listing).output
                let output = try await Tool.succeed([
                    "snapshot", "restore", "--salvage", copy.path, "--data-dir", target.folder.path("data"),
                ])
                #expect(try await Shell.run(listing).output == before)

                try await target.start()
                let found = try await target.asRoot(Salvages.values)
                await target.discard()

                let changed = Set(values.keys).union(found.keys).filter { values[$0] != found[$0] }
                return (
                    output.split(separator: "\n").map(String.init),
                    Dictionary(uniqueKeysWithValues: changed.map { ($0, found[$0] ?? "missing") })
                )
            }
        }

        private struct Copy {
            let path: String
            var store: String { path + "/member/snap/db" }
            var log: String { path + "/member/wal/0000000000000001-0000000000000002.wal" }

            /// Changes the first MiB of a file.
            func edit(_ file: String, _ change: (inout Data) -> Void) throws {
                let handle = try #require(FileHandle(forUpdatingAtPath: file))
                var bytes = try #require(try handle.read(upToCount: 1 << 20))
                change(&bytes)
                try handle.seek(toOffset: 0)
                try handle.write(contentsOf: bytes)
                try handle.close()
            }

            func flipBit(of text: String, in file: String) throws {
                try edit(file) { bytes in
                    while let place = bytes.range(of: Data(text.utf8)) { bytes[place.upperBound - 1] ^= 1 }
                }
            }

            func zeroPages(where matches: (Data) -> Bool) throws {
                try edit(store) { bytes in
                    for start in stride(from: 0, to: bytes.count, by: 4096)
                    where matches(Data(bytes[start..<start + 4096])) {
                        bytes.resetBytes(in: start..<start + 4096)
                    }
                }
            }
        }

        private static func values(_ client: EtcdClient) async throws -> [String: String] {
            let all = try await client.range(.with { ($0.key, $0.rangeEnd) = (Data([0]), Data([0])) })
            return Dictionary(
                uniqueKeysWithValues: all.kvs.map {
                    (String(decoding: $0.key, as: UTF8.self), String(decoding: $0.value, as: UTF8.self))
                })
        }

        @Test("what the log or an intact page still has is not lost")
        func nothingLost() async throws {
            let source = try await Source()
            let damages: [String: (Copy) throws -> Void] = [
                "values": { for text in ["value-once", "value-second"] { try $0.flipBit(of: text, in: $0.store) } },
                "a leaf": { try $0.zeroPages { $0.range(of: Data("value-once".utf8)) != nil } },
                // Byte 10 has the flags of an LMDB page.
                "all branches": { try $0.zeroPages { $0[10] == 1 } },
                "both roots": { try $0.zeroPages { $0[10] == 8 } },
                "the log's header": { copy in try copy.edit(copy.log) { $0.resetBytes(in: 0..<512) } },
            ]

            for (name, damage) in damages {
                let (lines, changes) = try await source.salvage(damage)
                // Without its checksum, the second value cannot be told from the failed one.
                if name == "a leaf" {
                    #expect(changes == ["stored/twice": "missing"], "\(lines)")
                    #expect(lines.contains("lost\tstored/twice"), "\(lines)")
                } else {
                    #expect(changes == [:], "\(name): \(lines)")
                    #expect(lines.contains("Nothing is lost but the history."), "\(name): \(lines)")
                }
            }
            await source.server.discard()
        }

        @Test("keys that are lost or older are listed, and the entries behind a damaged one are applied")
        func losses() async throws {
            let source = try await Source()
            let (lines, changes) = try await source.salvage { copy in
                for text in ["value-once", "value-second"] {
                    for file in [copy.store, copy.log] { try copy.flipBit(of: text, in: file) }
                }
                try copy.flipBit(of: "value-failed", in: copy.log)
                for file in [copy.store, copy.log] { try copy.flipBit(of: "logged-second", in: file) }
            }

            #expect(
                changes == ["stored/once": "missing", "stored/twice": "value-first", "logged/twice": "logged-first"])
            #expect(
                lines.filter { $0.contains("\t") } == [
                    "older\tlogged/twice", "lost\tstored/once", "older\tstored/twice",
                ])

            let withoutLog = try await source.salvage { try FileManager.default.removeItem(atPath: $0.log) }
            #expect(withoutLog.changes.keys.allSatisfy { $0.hasPrefix("logged/") })
            #expect(withoutLog.lines.contains { $0.hasPrefix("Warning: ") && $0.contains("holds no log") })

            let withoutStore = try await source.salvage { try FileManager.default.removeItem(atPath: $0.store) }
            #expect(withoutStore.changes == [:])
            #expect(withoutStore.lines.contains { $0.contains("the store is lost") })
            await source.server.discard()
        }

        @Test("with --replace the member's own directory gets the result, and keeps the damaged files")
        func inPlace() async throws {
            let source = try await Source()
            let data = Copy(path: source.server.folder.path("data"))
            try data.flipBit(of: "value-once", in: data.store)

            let output = try await Tool.succeed([
                "snapshot", "restore", "--salvage", data.path, "--data-dir", data.path, "--replace",
            ])
            #expect(output.contains("Nothing is lost"), "\(output)")
            #expect(output.contains("The old data is in"), "\(output)")

            try await source.server.start()
            #expect(try await source.server.asRoot(Salvages.values) == source.values)
            await source.server.discard()
        }

        @Test("--replace refuses to leave a member's separate log behind, and its remedy works")
        func separateLog() async throws {
            try await withPlanned(count: 1) { members in
                let server = members.servers[0]
                let data = members.dataDirectory(0)
                let log = members.folder.path("log0")
                func start() async throws {
                    try server.launch(["--wal-dir", log])
                    try await server.waitUntilServing()
                }

                try await start()
                _ = try await server.asRoot { try await $0.put("a", "logged") }
                await server.killHard()

                let command = ["snapshot", "restore", "--salvage", data, "--data-dir", data, "--replace"]
                let refusal = try await Tool.run(command + ["--salvage-wal-dir", log])
                #expect(refusal.exitStatus == 1, "\(refusal)")
                #expect(refusal.errors.contains("give --wal-dir \(log)"), "\(refusal)")

                try await Tool.succeed(command + ["--wal-dir", log])
                try await start()
                #expect(try await server.asRoot(Salvages.values) == ["a": "logged"])
            }
        }

        @Test("the temporary store has no name, and an output that fails leaves no unfinished store")
        func noCopyStays() async throws {
            try await withServer { server in
                let data = server.folder.path("data")
                let scratch = server.folder.path("scratch")
                _ = try await server.asRoot { try await $0.put("a", "secret") }
                await server.terminate()
                try FileManager.default.createDirectory(atPath: scratch, withIntermediateDirectories: true)

                let plan = DataDirectoryRestore.Plan(
                    dataDirectory: server.folder.path("new"), members: [], memberID: .none, revisionBump: 0,
                    marksCompacted: true, salt: 1)
                var names: [String]?
                _ = try? Salvage(of: data, logDirectory: "", replacing: nil) { _, _, _ in }
                    .restore(plan, scratch: scratch) { _, _ in
                        names = Array(fileNames(in: scratch))
                        throw TestFailure("planned")
                    }
                #expect(names == [])

                let command = "\"$0\" snapshot restore --salvage \"$1\" --data-dir \"$1\" --replace >/dev/full"
                _ = try await Shell.run(["sh", "-c", command, try Binaries.martlet() + "ctl", data])
                let paths = try FileManager.default.subpathsOfDirectory(atPath: data)
                #expect(paths.contains { $0.hasPrefix("before-restore-") })
                #expect(!paths.contains { $0.contains(".new") })
            }
        }

        @Test("a running member, and what is no store, are refused")
        func refusals() async throws {
            try await withServer { server in
                let target = server.folder.path("new")
                for (source, reason) in [
                    ("data", "another process uses"), ("log", "is not a store of Martlet"), ("none", "does not exist"),
                ] {
                    let result = try await Tool.run([
                        "snapshot", "restore", "--salvage", server.folder.path(source), "--data-dir", target,
                    ])
                    #expect(result.exitStatus != 0, "\(result)")
                    #expect(result.errors.contains(reason), "\(result)")
                    #expect(!FileManager.default.fileExists(atPath: target))
                }
            }
        }
    }
}
