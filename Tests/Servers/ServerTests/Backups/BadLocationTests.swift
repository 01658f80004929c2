import Foundation
import MartletBackups
import MartletClient
import MartletEtcdAPI
import MartletPrimitives
import MartletServerProcesses
import MartletTestSupport
import Testing

extension ServerTests {
    /// Backups survive a location that is full or hangs, a wrong clock, and members with different settings.
    @Suite("backups with a bad place, clock or setting") struct BadLocationTests {
        private let continuous = ["--backup-changes-interval=100ms"]

        private func put(_ key: String, _ server: TestServer) async throws -> Int64 {
            try await server.asRoot { try await $0.put(key, "secret") }
        }

        private func restore(_ place: String, _ more: String...) async throws -> Shell.Result {
            try await Tool.run(["snapshot", "restore", place, "--data-dir", "\(place).\(UUID().uuidString)"] + more)
        }

        @Test func emptyStartKeepsTheSnapshotsOfTheLostDataAndSaysSo() async throws {
            try await FaultyLocation.run(["--backup-interval=1s", "--backup-keep=1"]) { place in
                let server = place.server
                try await server.start()
                let revision = try await put("/precious", server)
                try await waitForBackup(of: revision, in: place.path)
                await server.terminate()
                let old = fileNames(in: place.path)
                let history = try #require(backupChains(in: place.path).last?.history).hex(width: 16)

                try server.loseData()
                try await server.start()
                try await server.waitForLog("has started empty beside the backups of another history", history)
                try await server.waitForDiagnosis("has backups of another history")
                try await server.waitForBackups(2)
                await server.terminate()

                #expect(Set(fileNames(in: place.path)).isSuperset(of: old))
                let refusal = try await restore(place.path)
                #expect(refusal.exitStatus != 0, "\(refusal.errors)")
                #expect(refusal.errors.contains("--history"), "\(refusal.errors)")

                let chosen = try await restore(place.path, "--history", history)
                #expect(chosen.output.contains("Restored revision \(revision) "), "\(chosen.errors)")
            }
        }

        @Test func restoredClusterPrunesItsAncestorAndOnlyProvenFilesOfEarlierReleases() async throws {
            try await FaultyLocation.run(["--backup-interval=1s", "--backup-keep=1"]) { place in
                let server = place.server
                try await server.start()
                try await waitForBackup(of: try await put("/a", server), in: place.path)
                await server.terminate()

                // Earlier releases wrote names without a history.
                let newest = try #require(backupChains(in: place.path).last?.snapshots.first)
                let earlier = [false, true].map {
                    BackupName(member: newest.member ?? .none, seconds: 1_700_000_000, isEncrypted: $0).text
                }
                for name in earlier {
                    try FileManager.default.copyItem(
                        atPath: "\(place.path)/\(newest.text)", toPath: "\(place.path)/\(name)")
                }

                try await Tool.succeed([
                    "snapshot", "restore", "\(place.path)/\(newest.text)", "--replace", "--data-dir",
                    server.folder.path("data"),
                ])
                try await server.start()

                try await eventually("the ancestor's snapshots go") {
                    fileNames(in: place.path).filter { !$0.contains("-r1000000") } == [earlier[1]]
                }
            }
        }

        @Test func fullPlaceIsPrunedToItsSettingsAndNoFurther() async throws {
            try await FaultyLocation.run(["--backup-interval=1s"]) { place in
                try place.set("room", to: 3)
                try await place.server.start()
                try await place.server.waitForDiagnosis("lower --backup-keep")
                await place.server.terminate()
                let full = fileNames(in: place.path)
                #expect(full.count == 3)

                try place.server.launch(["--backup-keep=2"])
                try await place.server.waitForBackups(1)
                #expect(!fileNames(in: place.path).contains(full[0]))
            }
        }

        @Test func memberStopsWhileItsFolderHangs() async throws {
            try await FaultyLocation.run([]) { place in
                try place.set("hangs")
                try await place.server.start()
                try await eventually("a write hangs") { fileNames(in: place.folder.root).contains("waiting") }

                _ = try await put("/a", place.server)
                #expect(await place.server.terminate() != nil)
                #expect(place.server.logText.contains(#""stopped""#))
            }
        }

        @Test func timeIsRefusedWhereTheClockWasUnsetAndTheLogKeepsThoseChanges() async throws {
            try await FaultyLocation.run(continuous) { place in
                let server = place.server
                try await server.start()
                try await server.waitForNoLag()

                for (key, offset) in [("/before", 0), ("/unset", 1000 - UTCTime.now), ("/after", 7200)] {
                    try place.set("clock", to: offset)
                    try await waitForBackup(of: try await put(key, server), in: place.path)
                }
                await server.terminate()

                let time = UTCTime.text(UTCTime.now + 3600)
                let refusal = try await restore(place.path, "--to-time", time).errors
                #expect(refusal.contains("between revision 2 of"), "\(refusal)")
                #expect(refusal.contains("and revision 4 of"), "\(refusal)")

                let log = try await Tool.run(["backup", "log", place.path, "--since", time])
                #expect(log.output.contains("/unset"))
                #expect(log.output.contains("/after"))
                #expect(!log.output.contains("/before"))
                #expect(log.errors.contains("--since includes everything after revision 2"))

                #expect(try await restore(place.path, "--to-time", "1s ago").errors.contains("this machine's clock"))
                let late = try await restore(place.path, "--to-time", UTCTime.text(UTCTime.now + 86_400))
                #expect(late.output.contains("Restored revision 4 "))
                #expect(late.errors.contains("after the newest backup"))
            }
        }

        @Test func gapsAreNamedAndNoCopyOfTheStoreHasAName() async throws {
            try await FaultyLocation.run(continuous) { place in
                let server = place.server
                try await server.start()
                try await server.waitForNoLag()

                // The log of these keys is more than a pipe holds.
                for number in 0..<2 { _ = try await put("/\(number)" + String(repeating: "x", count: 100_000), server) }
                try await waitForBackup(of: try await put("/lost", server), in: place.path)
                try await waitForBackup(of: try await put("/lost too", server), in: place.path)

                let last = try #require(backupChains(in: place.path)[0].incrementalFiles.last)
                try FileManager.default.removeItem(atPath: "\(place.path)/\(last.text)")
                try await eventually("a chain begins") { backupChains(in: place.path).flatMap(\.spans).count == 2 }
                await server.terminate()

                for command in ["list", "verify", "log"] {
                    let errors = try await Tool.run(["backup", command, place.path]).errors
                    #expect(errors.contains("the changes of the revisions 5 to 5 are not in the backups"), "\(errors)")
                }

                let scratch = place.folder.path("scratch")
                try FileManager.default.createDirectory(atPath: scratch, withIntermediateDirectories: false)
                // The command waits at the full pipe with its store open.
                let script = #""$0" backup log "$1" | { head -c 1 >/dev/null; echo files: $(ls -A "$TMPDIR"); }"#
                let result = try await Shell.run(
                    ["sh", "-c", script, try Binaries.martlet() + "ctl", place.path], environment: ["TMPDIR": scratch])
                #expect(result.output == "files:\n")
                #expect(fileNames(in: scratch).isEmpty)

                let piece = try #require(
                    backupChains(in: place.path)[0].incrementalFiles.last.map { "\(place.path)/\($0.text)" })
                try #require(truncate(piece, off_t(IncrementalFile.bytesMax + 1)) == 0)
                #expect(try await Tool.run(["backup", "verify", place.path]).errors.contains("larger than 256 MiB"))
            }
        }

        @Test func piecesAreSentOnceToABucketThatRefusesReads() async throws {
            try await MockBucket.run { bucket in
                try await withServer(.martlet, ["--backup-to=s3://b"] + continuous + bucket.flags) { server in
                    try await server.waitForNoLag()

                    try bucket.write("reads-denied")
                    for number in 0..<12 {
                        try await waitForBackup(of: try await put("/\(number)", server), in: bucket.objects)
                    }

                    let incrementalFiles = backupChains(in: bucket.objects)[0].incrementalFiles
                    #expect(
                        zip(incrementalFiles, incrementalFiles.dropFirst()).allSatisfy { $0.end.entry.index < $1.first }
                    )
                    #expect(try await server.backupMetric("lag_seconds") > 0)

                    try bucket.end("reads-denied")
                    try await server.waitForNoLag()
                }

                let log = try await Shell.run(
                    [try Binaries.martlet() + "ctl", "backup", "log", "s3://b"] + bucket.flags,
                    environment: ["AWS_REGION": "eu-west-1"])
                #expect(log.output.split(separator: "\n").count == 12, "\(log.errors)")
                #expect(log.errors.contains("AWS_REGION is set, but has no effect"))
            }
        }

        @Test func changeOfRecipientsBeginsASnapshot() async throws {
            try await FaultyLocation.run(continuous) { place in
                let server = place.server
                let keys = [try await AgeKeyPair(place.folder.path("a")), try await AgeKeyPair(place.folder.path("b"))]

                for (pair, count) in [(keys[0], 1), (keys[0], 1), (keys[1], 2)] {
                    try server.launch(["--backup-recipient", pair.recipient])
                    try await server.waitUntilServing()
                    _ = try await put("/a", server)
                    try await eventually("the snapshot is there") {
                        try await server.backupMetric("last_success_timestamp_seconds") > 0
                    }
                    await server.terminate()
                    #expect(server.savedBackups == count)
                }

                let result = try await restore(place.path, "--identity", keys[1].file)
                #expect(result.output.contains("Restored revision 4 "), "\(result.errors)")
            }
        }

        @Test func membersWithOtherSettingsWriteNoClearTextAndAreReported() async throws {
            try await withPlanned(count: 3) { members in
                let place = members.folder.path("place")
                let keys = try await AgeKeyPair(members.folder.path("key"))
                let encrypting = members.servers[0]
                let plain = members.servers[1]
                let idle = members.servers[2]
                let flags = ["--backup-to", place] + continuous

                try encrypting.launch(flags + ["--backup-recipient", keys.recipient])
                try plain.launch(flags)
                try await plain.waitUntilServing()
                try await plain.waitForDiagnosis("lacks the --backup-recipient of m1")

                try idle.launch()
                try await idle.waitUntilServing()
                try await idle.waitForDiagnosis("--backup-to differs")

                try await lead(idle, members)
                try await encrypting.waitForLog("has no --backup-changes-interval")
                #expect(try await encrypting.backupMetric("lag_seconds") > 0)

                // The member remembers the recipient of one that is down.
                await encrypting.terminate()
                await plain.terminate()
                try plain.launch(flags)
                try await plain.waitUntilServing()
                try await lead(plain, members)
                try await plain.waitForDiagnosis("lacks the --backup-recipient of m1")
                try await eventually("the lag grows") { try await plain.backupMetric("lag_seconds") >= 2 }
                #expect(fileNames(in: place).allSatisfy { $0.contains(".age") })
            }
        }

        private func lead(_ server: TestServer, _ members: PlannedMembers) async throws {
            let id = try await server.asRoot { try await $0.hashKV().header.memberID }
            let endpoints = members.servers.filter(\.isRunning).map(\.endpoint).joined(separator: ",")
            try await eventually("the member leads") {
                _ = try await Tool.run(["--endpoints", endpoints, "move-leader", String(id, radix: 16)])
                return try await HTTPProbe.metric(port: server.clientPort, "etcd_server_is_leader") == 1
            }
        }

        @Test func timerMakesRoomInAFullFolder() async throws {
            try await FaultyLocation.run([]) { place in
                try FileManager.default.createDirectory(atPath: place.path, withIntermediateDirectories: false)
                try place.set("room", to: 3)
                try await withServer { server in
                    func save(keeping count: Int) async throws -> Shell.Result {
                        _ = try await put("/a", server)
                        let command = ["--endpoints", server.endpoint, "backup", "save", place.path, "--keep=\(count)"]
                        return try await Shell.run(
                            [try Binaries.martlet() + "ctl"] + command, environment: place.environment)
                    }

                    for _ in 0..<3 { #expect(try await save(keeping: 3).exitStatus == 0) }

                    let refusal = try await save(keeping: 3).errors
                    #expect(refusal.contains("lower --keep"), "\(refusal)")
                    #expect(fileNames(in: place.path).map { BackupName($0)?.end.revision } == [2, 3, 4])

                    #expect(try await save(keeping: 2).exitStatus == 0)
                    #expect(fileNames(in: place.path).map { BackupName($0)?.end.revision } == [4, 6])
                }
            }
        }

        @Test func timerPrunesOnlyItsOwnHistory() async throws {
            let folder = try TestDirectory("timer")
            defer { folder.remove() }
            func save(_ server: TestServer) async throws {
                try await Tool.succeed(["--endpoints", server.endpoint, "backup", "save", folder.root, "--keep=2"])
            }

            try await withServer { server in
                // The first snapshot is from before the cluster's bootstrap.
                try await save(server)
                for _ in 0..<2 {
                    _ = try await put("/a", server)
                    try await save(server)
                }
                let old = fileNames(in: folder.root)
                #expect(old.compactMap { BackupName($0)?.end.revision } == [2, 3])

                await server.terminate()
                try server.loseData()
                try await server.start()
                for _ in 0..<4 {
                    _ = try await put("/b", server)
                    try await save(server)
                }

                #expect(fileNames(in: folder.root).compactMap { BackupName($0)?.end.revision } == [2, 3, 4, 5])
                #expect(fileNames(in: folder.root).starts(with: old))
            }
        }
    }
}
