import Foundation
import MartletClient
import MartletEtcdAPI
import MartletServerProcesses
import MartletTestSupport
import SwiftProtobuf
import Testing

extension ServerTests {
    /// `migrate to-kine` writes the store as kine's SQLite file.
    @Suite("migrate to-kine") struct ToKine {
        /// Name, ID, created, deleted, create revision, previous revision, lease and value of the rows after `fill`.
        private static let expected: [String] = [
            "/a 3 0 0 2 0 0 00ff41", "/empty 6 1 0 0 0 0 ", "/event 7 1 0 0 0 3660 65", "/pair/1 8 1 0 0 0 0 31",
            "/pair/2 11 0 0 8 0 0 32", "compact_rev_key 12 1 0 0 12 0 ",
        ]

        /// Makes the revisions 2 to 10. The last one is a deletion.
        private func fill(_ server: TestServer) async throws {
            let client: EtcdClient = try server.client()
            _ = try await client.put("/a", "first")
            _ = try await client.put("/a", Data([0, 0xff, 0x41]))
            _ = try await client.put("compact_rev_key", "2")
            _ = try await client.put("/gone", "x")
            _ = try await client.put("/empty", "")

            _ = try await client.leaseGrant(.with { ($0.id, $0.ttl) = (0x7abc_0000_0001, 3660) })
            _ = try await client.put("/event", Data("e".utf8), lease: 0x7abc_0000_0001)

            var both: Etcdserverpb_TxnRequest = Etcdserverpb_TxnRequest()
            for name in ["1", "2"] {
                var put: Etcdserverpb_PutRequest = Etcdserverpb_PutRequest()
                put.key = Data("/pair/\(name)".utf8)
                put.value = Data(name.utf8)
                both.success.append(.with { $0.requestPut = put })
            }
            _ = try await client.txn(both)

            _ = try await client.put("/gone", "y")
            #expect(try await client.delete("/gone") == 10)
            await client.close()
        }

        private func python(_ path: String, _ code: String) async throws -> String {
            let start: String = "import os, sqlite3, sys; db = sqlite3.connect(sys.argv[1])\n"
            let result: Shell.Result = try await Shell.run(["/usr/bin/python3", "-c", start + code, path])
            try #require(result.exitStatus == 0, "\(result.errors)")
            return result.output
        }

        private func rows(_ path: String) async throws -> [String] {
            let columns: String = "name, id, created, deleted, create_revision, prev_revision, lease, value"
            let code: String =
                "for r in db.execute('SELECT \(columns) FROM kine ORDER BY id'): print(*r[:7], r[7].hex())"
            return try await python(path, code).split(separator: "\n").map { String($0) }
        }

        /// Adds a key as kine does, and exits as a killed kine does: the write stays in the write-ahead file.
        private func writeAsKine(_ path: String) async throws {
            let row: String = "NULL, '/later', 1, 0, 0, 0, 0, x'', NULL"
            _ = try await python(
                path, "db.executescript(\"PRAGMA journal_mode = WAL; INSERT INTO kine VALUES (\(row))\"); os._exit(0)")
        }

        private func names(in folder: String) throws -> [String] {
            try FileManager.default.contentsOfDirectory(atPath: folder).sorted()
        }

        private func expectRefusal(_ arguments: [String], _ text: String) async throws {
            let result: Shell.Result = try await Tool.run(["migrate", "to-kine"] + arguments)
            #expect(result.exitStatus != 0, "\(result.errors)")
            #expect(result.errors.contains(text), "\(result.errors)")
        }

        @Test(
            "a running member, its snapshot and its data after a kill give the same rows, which can be imported again")
        func sources() async throws {
            try await withServer { server in
                try await fill(server)
                let folder: TestDirectory = server.folder
                let running: String = folder.path("new/db ?#%/state.db")

                let said: String = try await Tool.succeed([
                    "migrate", "to-kine", running, "--endpoints", server.endpoint,
                ])

                #expect(said == "\(running) has the store's 5 keys, 1 of them with a time to live, at revision 12.\n")
                #expect(try names(in: folder.path("new/db ?#%")) == ["state.db"])
                let mode: Any? = try FileManager.default.attributesOfItem(atPath: running)[.posixPermissions]
                #expect(mode as? Int == 0o600)

                try await Tool.succeed(["snapshot", "save", folder.path("snapshot"), "--endpoints", server.endpoint])
                try await Tool.succeed(["migrate", "to-kine", folder.path("b"), "--snapshot", folder.path("snapshot")])
                try await expectRefusal([folder.path("c"), "--data-dir", folder.path("data")], "another process uses")
                await server.killHard()
                try await Tool.succeed(["migrate", "to-kine", folder.path("c"), "--data-dir", folder.path("data")])

                for path in [running, folder.path("b"), folder.path("c")] {
                    #expect(try await rows(path) == Self.expected, "\(path)")
                }

                try FileManager.default.removeItem(atPath: folder.path("data/member/wal"))
                try await expectRefusal(
                    [folder.path("d"), "--data-dir", folder.path("data")], "may lack the last writes")
                try await expectRefusal([folder.path("d"), "--data-dir", folder.path("new")], "not the data directory")

                let back: Shell.Result = try await Tool.run([
                    "migrate", "from-kine", running, "--data-dir", folder.path("e"),
                ])
                #expect(
                    back.output.contains("5 keys, 1 of them with a time to live, at revision 12."), "\(back.errors)")
                #expect(!back.errors.contains("Warning"))
            }
        }

        @Test("the revision lies above the given one, and above all that a volatile store can have served")
        func revision() async throws {
            try await withServer { server in
                let path: String = server.folder.path("state.db")
                let command: [String] = ["migrate", "to-kine", path, "--endpoints", server.endpoint]

                try await Tool.succeed(command + ["--revision-above", "5000"])
                #expect(try await rows(path) == ["compact_rev_key 5001 1 0 0 5001 0 "])

                try await Tool.succeed([
                    "put", "/martlet/volatile-store", "300000000000", "--endpoints", server.endpoint,
                ])
                try await Tool.succeed(command)
                #expect(try await rows(path) == ["compact_rev_key 400000000001 1 0 0 400000000001 0 "])
            }
        }

        @Test("old files are kept together, also after an interruption, and newer writes are not replaced unasked")
        func oldFiles() async throws {
            try await withServer { server in
                try await fill(server)
                let files: FileManager = FileManager.default
                let folder: String = server.folder.path("db")
                let path: String = folder + "/state.db"
                let arguments: [String] = [path, "--endpoints", server.endpoint]

                try await Tool.succeed(["migrate", "to-kine"] + arguments)
                let repeated: String = try await Tool.succeed(["migrate", "to-kine"] + arguments)
                #expect(repeated.contains("/db/state.db.before-1\n"))

                try await writeAsKine(path)
                let before: [String] = try names(in: folder)
                try await expectRefusal(arguments, "is at revision 13, above the store's 10")
                #expect(try names(in: folder) == before)

                try await Tool.succeed(["migrate", "to-kine", "--replace"] + arguments)
                #expect(try await rows(path).last == "compact_rev_key 15 1 0 0 15 0 ")
                #expect(try await rows(path + ".before-2/state.db").last == "/later 13 1 0 0 0 0 ")

                // A kill has come after the first rename.
                try await writeAsKine(path)
                try files.createDirectory(atPath: path + ".before-3", withIntermediateDirectories: false)
                try files.moveItem(atPath: path, toPath: path + ".before-3/state.db")
                try Data("half".utf8).write(to: URL(filePath: path + ".part"))

                try await Tool.succeed(["migrate", "to-kine"] + arguments)
                #expect(try names(in: folder) == ["state.db"] + (1...3).map { "state.db.before-\($0)" })
                #expect(try await rows(path) == Self.expected)
                #expect(try await rows(path + ".before-3/state.db").last == "/later 16 1 0 0 0 0 ")
            }
        }

        @Test("a file that is in use or not kine's stays as it is, and a link is followed")
        func otherFiles() async throws {
            try await withServer { server in
                let folder: TestDirectory = server.folder
                let endpoint: [String] = ["--endpoints", server.endpoint]

                try Data("text".utf8).write(to: URL(filePath: folder.path("text")))
                try await expectRefusal([folder.path("text")] + endpoint, "not a SQLite file")
                try await expectRefusal([folder.root] + endpoint, "is not the path of a file")

                let open: FileHandle = try FileHandle(forUpdating: URL(filePath: folder.path("text")))
                try await expectRefusal([folder.path("text"), "--replace"] + endpoint, "is open in process")
                try open.close()
                #expect(Shell.read(folder.path("text")) == "text")

                try FileManager.default.createSymbolicLink(atPath: folder.path("link"), withDestinationPath: "far/db")
                try await Tool.succeed(["migrate", "to-kine", folder.path("link")] + endpoint)
                #expect(try await rows(folder.path("far/db")) == ["compact_rev_key 2 1 0 0 2 0 "])
            }
        }
    }
}
