import Foundation
import MartletBackups
import MartletClient
import MartletEtcdAPI
import MartletPrimitives
import MartletServerProcesses
import MartletTestSupport
import Testing

extension ServerTests {
    /// A restore warns before it gives up data, and a member notices damage to its backups.
    @Suite("what a restore gives up, and what a backup notices") struct HonestRestoreTests {
        private let continuous = ["--backup-changes-interval=100ms"]

        @discardableResult
        private func put(_ server: TestServer, count: Int = 1) async throws -> Int64 {
            try await server.asRoot { client in
                for number in 1..<count { try await client.put("/\(number)", "") }
                return try await client.put("/0", "")
            }
        }

        private func replace(_ server: TestServer, from source: String, _ more: String...) async throws -> Shell.Result
        {
            try await Tool.run(
                ["snapshot", "restore", source, "--replace", "--data-dir", server.folder.path("data")] + more)
        }

        @Test func staleLocationIsWarnedOfAndAFreshOneIsNot() async throws {
            try await FaultyLocation.run(continuous) { place in
                let server = place.server
                let stale = place.folder.path("stale")
                try await server.start()
                try await waitForBackup(of: try await put(server), in: place.path)
                try FileManager.default.copyItem(atPath: place.path, toPath: stale)
                try await put(server, count: 5)
                await server.terminate()

                let copy = place.folder.path("copy")
                try #require(try await Shell.run(["cp", "-a", server.folder.path("data"), copy]).exitStatus == 0)
                let fresh = try await Tool.run(["snapshot", "restore", place.path, "--replace", "--data-dir", copy])
                #expect(fresh.errors == "Replaced revision 7 by revision 7 of the backup\n")

                let errors = try await replace(server, from: stale).errors
                #expect(errors.contains("Replaced revision 7 by revision 2 "), "\(errors)")
                #expect(errors.contains("is behind"), "\(errors)")
            }
        }

        @Test func latestBackupsOfAnotherClusterAreRefusedAndDescribed() async throws {
            try await FaultyLocation.run(continuous, count: 2) { place in
                for (server, count) in zip(place.servers, [2, 5]) {
                    try place.set("clock", to: count * 100)
                    try await server.start()
                    try await server.waitForNoLag()
                    try await put(server, count: count)
                    await server.terminate()
                }

                let own = try #require(backupChains(in: place.path).first?.history).hex(width: 16)
                let refusal = try await replace(place.server, from: place.path)
                #expect(refusal.exitStatus == 1, "\(refusal)")
                #expect(refusal.errors.contains("belongs to history \(own)"), "\(refusal)")
                for text in ["; members ", "; 2 keys", "; 5 keys"] {
                    #expect(refusal.errors.contains(text), "\(refusal)")
                }

                let list = try await Tool.succeed(["backup", "list", place.path, "--histories", "-w", "json"])
                #expect(list.contains(#""keys":2,"#), "\(list)")
                #expect(list.contains(#""keys":5,"#), "\(list)")

                #expect(try await replace(place.server, from: place.path, "--history", own).exitStatus == 0)
                // The restored store has no backups yet, and still knows where it belongs.
                #expect(try await replace(place.server, from: place.path).exitStatus == 1)
                #expect(try await replace(place.servers[1], from: place.path).exitStatus == 0)
            }
        }

        @Test func backupOfAnotherClusterIsWarnedOfWhereItIsNotRefused() async throws {
            try await FaultyLocation.run(continuous) { place in
                let foreign = place.folder.path("foreign")
                for count in [5, 2] {
                    try await place.server.start()
                    try await place.server.waitForNoLag()
                    try await put(place.server, count: count)
                    await place.server.terminate()

                    guard count == 5 else { continue }
                    try FileManager.default.moveItem(atPath: place.path, toPath: foreign)
                    try place.server.loseData()
                }

                let own = try await replace(place.server, from: place.path, "--to-revision", "2")
                #expect(own.exitStatus == 0, "\(own)")
                #expect(!own.errors.contains("Warning"), "\(own)")

                let other = try await replace(place.server, from: foreign, "--to-revision", "5")
                #expect(other.exitStatus == 0, "\(other)")
                #expect(other.errors.contains("the data to replace belongs to"), "\(other)")

                // The data is of that cluster now.
                #expect(try await !replace(place.server, from: foreign).errors.contains("belongs to"))
                #expect(try await replace(place.server, from: place.path).errors.contains("belongs to"))
            }
        }

        @Test func keysAreCountedOnlyInTheNewestState() async throws {
            try await FaultyLocation.run(continuous) { place in
                try await place.server.start()
                try await place.server.waitForNoLag()
                for count in [1, 3] {
                    try await waitForBackup(of: try await put(place.server, count: count), in: place.path)
                }
                await place.server.terminate()

                let list = ["backup", "list", place.path, "--histories", "-w", "json"]
                let sound = try await Tool.run(list)
                #expect(sound.output.contains(#""keys":3,"#), "\(sound)")
                #expect(sound.errors.isEmpty, "\(sound)")

                let piece = try #require(
                    backupChains(in: place.path)[0].incrementalFiles.first { $0.end.revision == 2 })
                try #require(truncate("\(place.path)/\(piece.text)", 30) == 0)
                let cut = try await Tool.run(list)
                #expect(!cut.output.contains("keys"), "\(cut)")
                #expect(cut.output.contains("members"), "\(cut)")
                #expect(cut.errors.contains("were not counted: \(piece.text)"), "\(cut)")
            }
        }

        @Test(.needs("the right to mount") { try await SmallDisk.isPermitted() })
        func diskThatFillsLateIsNamedByEveryCommand() async throws {
            try await FaultyLocation.run(continuous) { place in
                try await place.server.start()
                try await place.server.waitForNoLag()
                let revision = try await place.server.asRoot { client in
                    for number in 0..<9 { try await client.put("/\(number)", try randomData(count: 1 << 20)) }
                    return try await client.put("/last", "")
                }
                try await waitForBackup(of: revision, in: place.path)
                await place.server.terminate()

                let disk = try await SmallDisk(megabytes: 6)
                let commands = [
                    (["backup", "verify", place.path], disk.folder.root),
                    (["backup", "log", place.path], disk.folder.root),
                    (["backup", "list", place.path, "--histories"], disk.folder.root),
                    (["snapshot", "restore", place.path, "--data-dir", disk.folder.path("data")], place.folder.root),
                ]

                for (words, scratch) in commands {
                    let errors = try await Shell.run(
                        [try Binaries.martlet() + "ctl"] + words, environment: ["TMPDIR": scratch]
                    ).errors
                    #expect(
                        errors.contains("the disk of \(disk.folder.root) has too little space"), "\(words): \(errors)")
                    #expect(!errors.contains("problem"), "\(errors)")
                    #expect(fileNames(in: disk.folder.root).isEmpty, "\(errors)")
                }

                try await disk.remove()
            }
        }

        /// The library holds the first write to the new log.
        @Test func interruptedReplacementLeavesNoLog() async throws {
            try await FaultyLocation.run(continuous) { place in
                try await place.server.start()
                try await waitForBackup(of: try await put(place.server), in: place.path)
                try await place.server.waitForNoLag()
                await place.server.terminate()

                try place.set("hangs")
                let wal = place.path + "/wal"
                let log = place.folder.path("log")
                let process = try ChildProcess(
                    [
                        try Binaries.martlet() + "ctl", "snapshot", "restore", place.path, "--replace", "--data-dir",
                        place.folder.path("new"), "--wal-dir", wal,
                    ], environment: place.environment, output: log, errors: log)
                defer { process.signal(SIGKILL) }
                try await eventually("the log is written") { fileNames(in: place.folder.root).contains("waiting") }
                try #require(!fileNames(in: wal + "/restore-log.new").isEmpty)

                process.signal(SIGTERM)
                try await eventually("the log is gone") { fileNames(in: wal).isEmpty }
            }
        }

        @Test func memberIsNotLeftAloneBesideARunningOne() async throws {
            try await withPlanned(count: 2) { members in
                let file = members.folder.path("backup")
                try await members.start()
                try await put(members.servers[0])
                try await Tool.succeed(["--endpoints", members.servers[0].endpoint, "snapshot", "save", file])

                func alone(_ number: Int) -> [String] {
                    let own = "m\(number + 1)=http://127.0.0.1:\(members.servers[number].peerPort)"
                    return [
                        "snapshot", "restore", file, "--replace", "--data-dir", members.dataDirectory(number),
                        "--initial-cluster", own,
                    ]
                }

                await members.servers[0].terminate()
                let before = fileNames(in: members.dataDirectory(0))
                let refusal = try await Tool.run(alone(0))
                #expect(refusal.exitStatus == 1, "\(refusal)")
                #expect(refusal.errors.contains("still respond: m2 at"), "\(refusal)")
                #expect(fileNames(in: members.dataDirectory(0)) == before)

                try await Tool.succeed(alone(0) + ["--ignore-running-members"])
                await members.servers[1].terminate()
                try await Tool.succeed(alone(1))
            }
        }

        @Test func cutFileIsNoticedAndARestartKeepsTheLag() async throws {
            try await FaultyLocation.run(continuous) { place in
                let server = place.server
                try await server.start()
                try await server.waitForNoLag()
                for _ in 0..<2 { try await waitForBackup(of: try await put(server), in: place.path) }
                try await server.waitForNoLag()

                try place.set("room")
                let piece = try #require(
                    backupChains(in: place.path)[0].incrementalFiles.first { $0.end.revision == 2 })
                try #require(truncate("\(place.path)/\(piece.text)", 30) == 0)
                try await eventually("the lag is noted") {
                    fileNames(in: server.folder.path("data/member")).contains("backup-lag")
                }
                let lag = try await server.backupMetric("lag_seconds")

                await server.killHard()
                try await server.start()
                try await eventually("the member leads") {
                    try await server.backupMetric("changes_interval_seconds") > 0
                }
                #expect(try await server.backupMetric("lag_seconds") >= lag)

                try place.end("room")
                try await server.waitForNoLag()
                await server.terminate()
                #expect(try await replace(server, from: place.path).output.contains("Restored revision 3 "))
            }
        }

        /// The snapshot fits into the scratch file, and the changes do not.
        @Test func fullDiskIsNotBlamedOnTheBackupAndAnInterruptionLeavesNoStore() async throws {
            try await FaultyLocation.run(continuous) { place in
                let server = place.server
                try await server.start()
                try await server.waitForNoLag()
                let revision = try await server.asRoot { client in
                    for number in 0..<9 { try await client.put("/\(number)", try randomData(count: 1 << 20)) }
                    return try await client.put("/last", "")
                }
                try await waitForBackup(of: revision, in: place.path)
                await server.terminate()

                let tool = try Binaries.martlet() + "ctl"
                let target = place.folder.path("target")
                let script = #"trap '' XFSZ; ulimit -f 4096; exec "$0" snapshot restore "$1" --data-dir "$2""#
                let errors = try await Shell.run(["bash", "-c", script, tool, place.path, target]).errors
                #expect(errors.contains("the disk of"), "\(errors)")
                #expect(!errors.contains("--to-revision"), "\(errors)")

                // The library holds the writes to a directory of that name, here those of the new store.
                try place.set("hangs")
                let held = place.path + "/data"
                let log = place.folder.path("log")
                let process = try ChildProcess(
                    [tool, "snapshot", "restore", place.path, "--data-dir", held],
                    environment: place.environment.merging(["TMPDIR": place.folder.root]) { $1 }, output: log,
                    errors: log)
                defer { process.signal(SIGKILL) }
                try await eventually("the store is written") { fileNames(in: place.folder.root).contains("waiting") }
                try #require(fileNames(in: held + "/member/snap").contains("restore.part"))

                process.signal(SIGTERM)
                try await eventually("the store is gone") { !FileManager.default.fileExists(atPath: held) }
            }
        }
    }
}
