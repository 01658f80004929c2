import Foundation
import MartletClient
import MartletEtcdAPI
import MartletRepository
import MartletServerProcesses
import MartletTestSupport
import SwiftProtobuf
import Synchronization
import Testing

extension ServerTests {
    /// `migrate from-kine` reads kine's SQLite file, or a running kine.
    @Suite("migrate from-kine") struct Kine {
        private static func schema(_ table: String = "kine", name: String = "TEXT") -> String {
            """
            CREATE TABLE \(table) (id INTEGER PRIMARY KEY AUTOINCREMENT, name \(name), created INTEGER, deleted INTEGER,
                create_revision INTEGER, prev_revision INTEGER, lease INTEGER, value BLOB, old_value BLOB);
            CREATE INDEX names ON \(table) (name, id);

            """
        }

        /// Each row is a transaction. Row 5 was compacted, and row 8 fills a gap.
        private static func history(_ table: String = "kine") -> String {
            [
                "1, 'compact_rev_key', 1, 0, 0, 5, 0, ''", "2, '/a', 1, 0, 0, 1, 0, 'first'",
                "3, '/gone', 1, 0, 0, 2, 0, 'x'", "4, '/again', 1, 0, 0, 3, 0, 'old'",
                "6, '/a', 0, 0, 2, 2, 0, x'00ff41'", "7, '/gone', 0, 1, 3, 3, 0, 'x'",
                "8, 'gap-8', 0, 1, 0, 0, 0, NULL", "9, '/again', 0, 1, 4, 4, 0, 'old'",
                "10, '/again', 1, 0, 0, 9, 0, NULL", "11, 'compact_rev_key_apiserver', 0, 0, 5, 5, 0, '7|9'",
                "12, '42', 1, 0, 0, 0, 0, 'number'", "13, '/event', 1, 0, 0, 0, 3660, 'e'",
            ].map { "INSERT INTO \(table) VALUES (\($0), NULL);\n" }.joined()
        }

        /// Key, value, create revision, modification revision, version and lease after `history`.
        private static let expected = [
            "/a \u{0}\u{fffd}A 2 6 2 0", "/again  10 10 1 0", "/event e 13 13 1 3660", "42 number 12 12 1 0",
            "compact_rev_key 9 5 11 7 0",
        ]

        /// A program that runs SQL on a file, and then `ending`.
        private static func python(_ path: String, _ script: String, ending: String) -> [String] {
            let start =
                "import os, sqlite3, sys, time; db = sqlite3.connect(sys.argv[1]); db.executescript(sys.argv[2])"
            return ["/usr/bin/python3", "-c", "\(start); \(ending)", path, script]
        }

        /// Makes a file in a directory of its own. A killed process leaves its writes in the write-ahead file.
        private func make(_ script: String, in folder: TestDirectory, isKilled: Bool = true) async throws -> String {
            let directory = folder.path("db ?#%\(UUID().uuidString)")
            try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true)
            let path = directory + "/state.db"

            let ending = isKilled ? "os._exit(0)" : "db.close()"
            let result = try await Shell.run(Self.python(path, "PRAGMA journal_mode = WAL;" + script, ending: ending))
            try #require(result.exitStatus == 0, "\(result.errors)")
            return path
        }

        private func files(beside path: String) throws -> [String: Data] {
            let folder = URL(filePath: path).deletingLastPathComponent()
            let names = try FileManager.default.contentsOfDirectory(atPath: folder.path)
            return try names.reduce(into: [:]) { $0[$1] = try Data(contentsOf: folder.appending(path: $1)) }
        }

        private func flip(_ path: String, at offset: Int) throws {
            var bytes = try Data(contentsOf: URL(filePath: path))
            bytes[offset] ^= 0x55
            try bytes.write(to: URL(filePath: path))
        }

        /// Moves the source to new members, starts them, and returns all keys.
        private func move(_ source: String, to members: PlannedMembers) async throws -> Etcdserverpb_RangeResponse {
            for place in members.servers.indices {
                try await Tool.succeed(["migrate", "from-kine", source] + members.restoreFlags(place))
            }
            try await members.start()

            let client = try members.servers[0].client()
            let all = try await client.range(.with { ($0.key, $0.rangeEnd) = (Data([0]), Data([0])) })
            await client.close()
            return all
        }

        private func lines(_ pairs: [Mvccpb_KeyValue]) -> [String] {
            pairs.map { pair in
                let texts = [pair.key, pair.value].map { String(decoding: $0, as: UTF8.self) }
                let numbers = [pair.createRevision, pair.modRevision, pair.version, pair.lease].map { "\($0)" }
                return (texts + numbers).joined(separator: " ")
            }
        }

        private func expectRefusal(_ source: String, _ text: String, in folder: TestDirectory) async throws {
            let result = try await Tool.run(["migrate", "from-kine", source, "--data-dir", folder.path("refused")])
            #expect(result.exitStatus == 1, "\(result.errors)")
            #expect(result.errors.contains(text), "\(result.errors)")
            #expect(!FileManager.default.fileExists(atPath: folder.path("refused")))
        }

        @Test(
            "every schema keeps values, revisions and times to live, and its files stay as they are",
            arguments: [("kine", "TEXT", true), ("kine", "INTEGER", false), ("key_value", "INTEGER", true)])
        func file(table: String, nameType: String, isKilled: Bool) async throws {
            try await withPlanned(count: table == "kine" ? 1 : 3) { members in
                let script = Self.schema(table, name: nameType) + Self.history(table)
                let path = try await make(script, in: members.folder, isKilled: isKilled)
                if table != "kine" { try FileManager.default.removeItem(atPath: path + "-shm") }
                let before = try files(beside: path)
                #expect((before["state.db-wal"] != nil) == isKilled)

                let all = try await move(path, to: members)
                #expect(try files(beside: path) == before)
                #expect(lines(all.kvs) == Self.expected)
                #expect(all.header.revision == 13)

                let client = try members.servers[0].client()
                let lease = try await client.leaseTimeToLive(.with { ($0.id, $0.keys) = (3660, true) })
                #expect(lease.grantedTtl == 3660)
                #expect(lease.ttl > 3000)
                #expect(lease.keys == [Data("/event".utf8)])

                let old = await failure { _ = try await client.get("/a", revision: 12) }
                #expect(old?.message.contains("compacted") == true)
                #expect(try await client.put("/a", "next") == 14)
                await client.close()
            }
        }

        @Test("the revision does not go back after a compaction has removed the newest row, and keys expire")
        func compactedEnd() async throws {
            try await withPlanned(count: 1) { members in
                let rows = """
                    INSERT INTO kine VALUES (14, '/brief', 1, 0, 0, 0, 1, 'x', NULL);
                    INSERT INTO kine VALUES (5000000000, '/late', 0, 1, 0, 0, 0, NULL, NULL);
                    DELETE FROM kine WHERE name = '/late';
                    """
                let path = try await make(Self.schema() + Self.history() + rows, in: members.folder)

                #expect(try await move(path, to: members).header.revision > 5_000_000_000)
                let client = try members.servers[0].client()
                try await eventually("the key has expired") { try await client.get("/brief").kvs.isEmpty }
                #expect(try await client.get("/event").count == 1)
                await client.close()
            }
        }

        /// k3s lists a prefix without a slash, creates its key unless that exists, and updates it by its revision.
        @Test("the calls of k3s' bootstrap find its data, and can replace it")
        func bootstrap() async throws {
            try await withPlanned(count: 1) { members in
                let row = "INSERT INTO kine VALUES (14, '/bootstrap/0a1b', 1, 0, 0, 0, 0, 'sealed', NULL);"
                _ = try await move(
                    try await make(Self.schema() + Self.history() + row, in: members.folder), to: members)
                let client = try members.servers[0].client()
                func write(_ key: String, expecting revision: Int64) async throws -> Bool {
                    try await client.optimisticPut(
                        key, Data("new".utf8), expected: revision, getOnFailure: revision > 0
                    )
                    .succeeded
                }

                #expect(lines(try await client.list("/bootstrap").kvs) == ["/bootstrap/0a1b sealed 14 14 1 0"])
                #expect(try await write("/bootstrap/0a1b", expecting: 0) == false)
                #expect(try await write("/bootstrap/0a1b", expecting: 14))

                #expect(try await write("/bootstrap/2c3d", expecting: 0))
                #expect(try await client.optimisticDelete("/bootstrap/0a1b", expected: 15).succeeded)
                #expect(lines(try await client.list("/bootstrap").kvs) == ["/bootstrap/2c3d new 16 16 1 0"])
                await client.close()
            }
        }

        @Test("the table of kine's predecessor is read while kine's own is empty")
        func predecessor() async throws {
            try await withPlanned(count: 1) { members in
                let rows = """
                    CREATE TABLE key_value (name INTEGER, value BLOB, ttl INTEGER, del INTEGER, id INTEGER PRIMARY KEY);
                    INSERT INTO key_value VALUES ('/a', 'first', 0, 0, 1), ('/b', 'old', 0, 0, 2), ('/c', 'x', 0, 0, 3),
                        ('/c', 'x', 0, 1, 4), ('/b', 'new', 1570000000, 0, 5);
                    """

                let all = try await move(try await make(Self.schema() + rows, in: members.folder), to: members)
                #expect(lines(all.kvs) == ["/a first 1 1 1 0", "/b new 5 5 1 15"])
            }
        }

        @Test("a file that is damaged or not kine's is refused")
        func badFiles() async throws {
            try await withPlanned(count: 1) { members in
                let folder = members.folder
                let script = Self.schema() + Self.history()
                try await expectRefusal(folder.path("missing"), "no such file", in: folder)
                try await expectRefusal(folder.root, "is not a file", in: folder)
                try await expectRefusal("postgres://k3s:secret@127.0.0.1/k3s", "Error: postgres:// is", in: folder)

                try Data("text".utf8).write(to: URL(filePath: folder.path("text")))
                try await expectRefusal(folder.path("text"), "not a SQLite file", in: folder)

                let other = try await make("CREATE TABLE kine (id, name); INSERT INTO kine VALUES (1, 2);", in: folder)
                try await expectRefusal(other, "is not a kine database", in: folder)

                let killed = try await make(script, in: folder)
                for offset in [13, 30_000] {
                    try flip(killed + "-wal", at: offset)
                    try await expectRefusal(killed, "state.db-wal is damaged at offset", in: folder)
                    try flip(killed + "-wal", at: offset)
                }

                try FileManager.default.removeItem(atPath: killed + "-wal")
                try await expectRefusal(killed, "also copy the -wal file", in: folder)

                let closed = try await make(script, in: folder, isKilled: false)
                let bytes = try Data(contentsOf: URL(filePath: closed))
                try flip(closed, at: try #require(bytes.range(of: Data("/event".utf8))).lowerBound + 1)
                try await expectRefusal(closed, "is damaged", in: folder)

                try bytes.dropLast(4096).write(to: URL(filePath: closed))
                try await expectRefusal(closed, "is damaged", in: folder)

                try bytes.write(to: URL(filePath: closed))
                try Data([0xd9, 0xd5]).write(to: URL(filePath: closed + "-journal"))
                try await expectRefusal(closed, "unfinished write", in: folder)
            }
        }

        @Test("a last write of one frame whose salt is damaged causes a warning")
        func damagedSalt() async throws {
            let folder = try TestDirectory("salt")
            defer { folder.remove() }
            let path = try await make(Self.schema() + Self.history() + "PRAGMA user_version = 1;", in: folder)
            func warns(into target: String) async throws -> Bool {
                let result = try await Tool.run(["migrate", "from-kine", path, "--data-dir", folder.path(target)])
                #expect(result.exitStatus == 0, "\(result)")
                return result.errors.contains("ends with an incomplete write")
            }
            #expect(try await warns(into: "intact") == false)

            // The salts and the checksum are the 16 bytes before the frame's page.
            let lastPage = try Data(contentsOf: URL(filePath: path + "-wal")).count - 4096
            try flip(path + "-wal", at: lastPage - 16)
            #expect(try await warns(into: "damaged"))
        }

        @Test("a write that was torn at the end of the write-ahead file is left out")
        func tornWrite() async throws {
            try await withPlanned(count: 1) { members in
                let torn = "INSERT INTO kine VALUES (14, '/torn', 1, 0, 0, 0, 0, 'x', NULL);"
                let path = try await make(Self.schema() + Self.history() + torn, in: members.folder)
                try flip(path + "-wal", at: try Data(contentsOf: URL(filePath: path + "-wal")).count - 1)

                #expect(lines(try await move(path, to: members).kvs) == Self.expected)

                let again = try await Tool.run(["migrate", "from-kine", path, "--data-dir", members.folder.path("b")])
                #expect(again.exitStatus == 0)
                #expect(again.errors.contains("ends with an incomplete write"))
            }
        }

        @Test("a copy without its write-ahead file is no silent success")
        func missingLog() async throws {
            try await withPlanned(count: 1) { members in
                let late = """
                    PRAGMA wal_checkpoint(TRUNCATE);
                    INSERT INTO kine VALUES (14, '/late', 1, 0, 0, 0, 0, 'x', NULL);
                    """
                let path = try await make(Self.schema() + Self.history() + late, in: members.folder)
                let command = ["migrate", "from-kine", path, "--data-dir"]

                let whole = try await Tool.run(command + [members.folder.path("whole")])
                #expect(whole.output.contains("6 keys"), "\(whole.errors)")
                #expect(!whole.errors.contains("Warning"), "\(whole.errors)")

                try FileManager.default.removeItem(atPath: path + "-wal")
                let part = try await Tool.run(command + [members.folder.path("part")])
                #expect(part.output.contains("5 keys"))
                #expect(part.errors.contains("state.db-wal is missing"))
            }
        }

        @Test("an empty or cut write-ahead file is no silent success, unless a checkpoint has emptied it")
        func cutLog() async throws {
            let folder = try TestDirectory("kine")
            defer { folder.remove() }
            func errors(_ path: String) async throws -> String {
                let result = try await Tool.run(["migrate", "from-kine", path, "--data-dir", folder.path("\(UUID())")])
                #expect(result.exitStatus == 0, "\(result)")
                return result.errors
            }

            let script = Self.schema() + Self.history() + "PRAGMA wal_checkpoint(TRUNCATE);"
            #expect(try await !errors(try await make(script, in: folder)).contains("Warning"))

            // Each of these writes is one frame.
            let late = "PRAGMA user_version = 1; PRAGMA user_version = 2;"
            let path = try await make(script + late, in: folder)
            let log = try Data(contentsOf: URL(filePath: path + "-wal"))
            for count in [32 + (log.count - 32) / 2, 0] {
                try log.prefix(count).write(to: URL(filePath: path + "-wal"))
                #expect(try await errors(path).contains("state.db-wal has only \(count) of its \(log.count) bytes"))
            }

            try FileManager.default.removeItem(atPath: path + "-shm")
            #expect(try await errors(path).contains("state.db-wal is empty"))
        }

        @Test("an object above the default limit is named, and the advised limit, the package's, lets it be written")
        func largeObject() async throws {
            try await withPlanned(count: 1) { members in
                let size = (2 << 20) - 100
                let row = "INSERT INTO kine VALUES (14, '/large', 1, 0, 0, 0, 0, zeroblob(\(size)), NULL);"
                let path = try await make(Self.schema() + Self.history() + row, in: members.folder)

                let moved = try await Tool.run(["migrate", "from-kine", path] + members.restoreFlags(0))
                #expect(moved.exitStatus == 0, "\(moved.errors)")
                #expect(moved.errors.contains("default limit: /large. "), "\(moved.errors)")

                let limit = try #require(moved.errors.firstMatch(of: /--max-request-bytes (\d+)/)).1
                let unit = try Repository.text(of: "manifests/deploy/systemd/martlet.service")
                #expect(unit.contains("\nEnvironment=ETCD_MAX_REQUEST_BYTES=\(limit)\n"))

                try members.servers[0].launch(["--max-request-bytes=\(limit)"])
                try await members.servers[0].waitUntilServing()
                let client = try members.servers[0].client()
                let update = try await client.optimisticPut(
                    "/large", Data(count: size), expected: 14, getOnFailure: true)
                #expect(update.succeeded)
                await client.close()
            }
        }

        @Test("the new files get the owner of the directory that they fill", .needs("root") { geteuid() == 0 })
        func owner() async throws {
            try await withPlanned(count: 1) { members in
                let files = FileManager.default
                let path = try await make(Self.schema() + Self.history(), in: members.folder)
                let data = members.folder.path("data")
                let log = members.folder.path("log")
                for directory in [data, log] {
                    try files.createDirectory(atPath: directory, withIntermediateDirectories: true)
                    try #require(chown(directory, 4321, 4322) == 0)
                }

                try await Tool.succeed(["migrate", "from-kine", path, "--data-dir", data, "--wal-dir", log])

                let found = try await Shell.run(["/usr/bin/find", data, log, "-mindepth", "1", "-printf", "%U:%G\\n"])
                let owners = found.output.split(separator: "\n")
                #expect(owners.count >= 4, "\(owners)")
                #expect(Set(owners) == ["4321:4322"], "\(owners)")
            }
        }

        @Test("a file that another process has open is refused", arguments: ["WAL", "DELETE"])
        func openFile(journal: String) async throws {
            try await withPlanned(count: 1) { members in
                let path = members.folder.path("state.db")
                let log = members.folder.path("log")
                let script = "PRAGMA journal_mode = \(journal);" + Self.schema() + Self.history()
                let kine = try ChildProcess(
                    Self.python(path, script, ending: "print('ready', flush=True); time.sleep(300)"), output: log,
                    errors: log)
                defer { kine.signal(SIGKILL) }
                try await eventually("the file is written") { Shell.read(log).contains("ready") }

                try await expectRefusal(path, "is open in process \(kine.pid)", in: members.folder)
            }
        }

        // MARK: Endpoints

        private static func row(_ key: String, _ value: String, _ revision: Int, lease: Int64 = 0) -> Mvccpb_KeyValue {
            .with {
                $0.key = Data(key.utf8)
                $0.value = Data(value.utf8)
                $0.lease = lease
                $0.createRevision = Int64(revision)
                $0.modRevision = Int64(revision)
            }
        }

        @Test("every release's way of listing gives each key once", arguments: KineStandIn.Release.allCases)
        func endpoint(release: KineStandIn.Release) async throws {
            var keys = (0..<150).map {
                Self.row("/registry/k\($0)", "v\($0)", 1000 - 3 * $0, lease: Int64($0 % 2 * 900))
            }
            if release == .anyRange {
                // Large values follow small ones, so that a page exceeds its limit.
                keys += (0..<26).map { Self.row("large\($0)", String(repeating: "x", count: 1 << 20), 10 + $0) }
            }

            let own = [Self.row("compact_rev_key", "", 1), Self.row("compact_rev_key_apiserver", "7|9", 2)]
            let expected = (keys + [Self.row("compact_rev_key", "9", 2)]).map { row in
                var row = row
                row.version = row.modRevision == 2 ? 7 : 1
                return row
            }.sorted { $0.key.lexicographicallyPrecedes($1.key) }

            try await KineStandIn(release, rows: own + keys, revision: 1000).serving { endpoint in
                try await withPlanned(count: 1) { members in
                    let all = try await move(endpoint, to: members)
                    // The values are too large to be shown in a failure.
                    let isEqual = all.kvs == expected
                    #expect(isEqual, "\(all.count) keys")
                    #expect(all.header.revision == 1000, "\(all.count) keys")
                }
            }
        }

        @Test("a kine that is still written, and a server that is not kine, are refused")
        func badEndpoints() async throws {
            try await withServer { server in
                try await expectRefusal(server.endpoint, "is not kine", in: server.folder)

                let kine = KineStandIn(.afterKey, rows: [Self.row("/registry/health", "x", 2)], revision: 2)
                let writer = Task {
                    while true {
                        try await Task.sleep(for: .seconds(2))
                        kine.revision.add(1, ordering: .relaxed)
                    }
                }
                defer { writer.cancel() }
                try await kine.serving { try await expectRefusal($0, "is still changing", in: server.folder) }
            }
        }
    }
}
