import Foundation
import MartletBackups
import MartletClient
import MartletDataTransfer
import MartletEtcdAPI
import MartletPrimitives
import MartletServerProcesses
import MartletTestSupport
import Testing

extension ServerTests {
    /// Pruning spares the backups of a fork, of a clone, and of a cluster that may still run.
    @Suite("backups that another writer must not prune") struct SharedLocationTests {
        private let schedule = ["--backup-interval=1s", "--backup-keep=1"]

        @discardableResult
        private func put(_ server: TestServer, count: Int = 1) async throws -> Int64 {
            try await server.asRoot { client in
                for _ in 1..<count { try await client.put("/a", "") }
                return try await client.put("/a", "")
            }
        }

        private func save(_ server: TestServer, to folder: String) async throws -> Shell.Result {
            try await Tool.run(["--endpoints", server.endpoint, "backup", "save", folder, "--keep=1"])
        }

        private func backups(in folder: String) -> [BackupName] { fileNames(in: folder).compactMap { BackupName($0) } }

        @Test(arguments: [[], ["--backup-changes-interval=100ms"]])
        func startFromAnOldImageKeepsTheLostChangesAndSaysSo(flags: [String]) async throws {
            try await FaultyLocation.run(schedule + flags) { place in
                let server = place.server
                let files = FileManager.default
                let data = server.folder.path("data")
                let image = place.folder.path("image")
                let timer = place.folder.path("timer")
                try files.createDirectory(atPath: timer, withIntermediateDirectories: false)

                try await server.start()
                try await put(server)

                // The image is of a running member, so the lost changes have a lower term than any later start.
                server.signal(SIGSTOP)
                let copy = try await Shell.run(["cp", "-a", data, image])
                server.signal(SIGCONT)
                try #require(copy.exitStatus == 0)

                let revision = try await put(server, count: 5)
                try await eventually("a snapshot has the changes") {
                    backups(in: place.path).contains { $0.kind == .snapshot && $0.end.revision == revision }
                }
                #expect(try await save(server, to: timer).exitStatus == 0)
                await server.terminate()
                let lost = backups(in: place.path).filter { $0.end.revision == revision }

                // The member starts from the image, and passes the revision that it has lost.
                try server.loseData()
                try files.moveItem(atPath: image, toPath: data)
                try await server.start()
                try await put(server, count: 30)
                for _ in 0..<2 {
                    let revision = try await put(server)
                    try await eventually("the snapshot is verified") {
                        server.logText.contains("-r\(revision).snapshot") || server.logText.contains("-r\(revision)-")
                    }
                }

                try await server.waitForLog("changes that this member lacks")
                try await server.waitForDiagnosis("changes that the member lacks")
                #expect(try await save(server, to: timer).errors.contains("changes that this member lacks"))
                await server.terminate()

                #expect(lost.allSatisfy(backups(in: place.path).contains))
                #expect(backups(in: timer).first?.end.revision == revision)
                let restore = try await Tool.run(["snapshot", "restore", place.path, "--data-dir", image])
                #expect(restore.exitStatus == 0, "\(restore.errors)")
                #expect(restore.errors.contains("has forked"), "\(restore.errors)")
            }
        }

        @Test func leaderLeavesAChainThatACloneWritesTo() async throws {
            try await FaultyLocation.run(["--backup-changes-interval=100ms"]) { place in
                try await place.server.start()
                try await waitForBackup(of: try await put(place.server), in: place.path)

                let chain = backupChains(in: place.path)[0]
                var end = chain.end
                end.entry = EntryID(term: Term(end.entry.term.rawValue + 7), index: end.entry.index.advanced(by: 1))
                let piece = BackupName(
                    .changes, of: try #require(chain.id), first: end.entry.index, end: end, isEncrypted: false)
                try Data().write(to: URL(fileURLWithPath: "\(place.path)/\(piece.text)"))

                try await place.server.waitForLog("a clone of this cluster writes to the same chain")
                try await eventually("a chain begins") { backupChains(in: place.path).count == 2 }
            }
        }

        enum Ending: CaseIterable { case replace, flag, rehearsal, clone }

        /// The test writes for the original of the clone, so that a busy machine cannot make that look silent.
        @Test(arguments: Ending.allCases)
        func ancestorIsPrunedOnlyIfTheOperatorHasEndedIt(ending: Ending) async throws {
            try await FaultyLocation.run(["--backup-keep=1"]) { place in
                let server = place.server
                let timer = place.folder.path("timer")
                try FileManager.default.createDirectory(atPath: timer, withIntermediateDirectories: false)
                let stays = ending == .rehearsal || ending == .clone

                // A living cluster is a month behind, and one that has ended was a month ahead.
                try place.set("clock", to: (stays ? -30 : 30) * 86_400)
                try await server.start()
                try await put(server)
                try await eventually("a snapshot is saved") { server.savedBackups > 0 }
                #expect(try await save(server, to: timer).exitStatus == 0)
                await server.terminate()

                let old = backups(in: place.path)[0]
                let oldOfTimer = backups(in: timer)[0]
                let history = try #require(old.history)
                if ending == .flag || ending == .rehearsal { try server.loseData() }
                let restore = [
                    "snapshot", "restore", "\(timer)/\(oldOfTimer.text)", "--replace", "--data-dir",
                    server.folder.path("data"),
                ]
                try await Tool.succeed(restore + (ending == .flag ? ["--end-history"] : []))

                var end = oldOfTimer.end
                end.entry = EntryID(term: end.entry.term, index: end.entry.index.advanced(by: 9))
                let own = BackupName(member: old.member ?? .none, history: history, end: end, isEncrypted: false)
                let ofTimer = BackupName(history: history, end: end, milliseconds: 0)
                for path in ["\(place.path)/\(own.text)", "\(timer)/\(ofTimer.text)"] where ending == .clone {
                    try Data("later".utf8).write(to: URL(fileURLWithPath: path))
                }

                try place.set("clock")
                try server.launch(["--backup-interval=1s"])
                try await server.waitForBackups(2)
                #expect(try await save(server, to: timer).exitStatus == 0)

                #expect(backups(in: place.path).contains(old) == stays)
                #expect(backups(in: timer).contains(oldOfTimer) == stays)
                #expect(server.logText.contains("has continued to write backups") == (ending == .clone))
                guard ending == .rehearsal else { return }

                let remove = ["backup", "remove", place.path, "--history", history.hex(width: 16)]
                try await server.waitForDiagnosis("A removal loses all of them")
                try await server.waitForDiagnosis("martletctl backup remove PLACE --history \(history.hex(width: 16))")
                await server.terminate()

                let all = backups(in: place.path)
                #expect(try await Tool.succeed(remove).contains("Would remove history"))
                #expect(backups(in: place.path) == all)

                try await Tool.succeed(remove + ["--yes"])
                #expect(backups(in: place.path) == all.filter { $0 != old })
                #expect(try await Tool.run(remove).errors.contains("has no history"))
            }
        }

        @Test(arguments: [true, false])
        func timerSavesNothingUnderTheAlarmCorrupt(isForAllMembers: Bool) async throws {
            let folder = try TestDirectory("timer")
            defer { folder.remove() }
            try await withServer { server in
                try await put(server)
                #expect(try await save(server, to: folder.root).exitStatus == 0)
                let good = fileNames(in: folder.root)

                try await server.asRoot { client in
                    var request = Etcdserverpb_AlarmRequest()
                    request.action = .activate
                    request.alarm = .corrupt
                    request.memberID = isForAllMembers ? 0 : try await client.hashKV().header.memberID
                    _ = try await client.alarm(request)
                }

                let refusal = try await save(server, to: folder.root)
                #expect(refusal.exitStatus != 0, "\(refusal.errors)")
                #expect(refusal.errors.contains("CORRUPT"), "\(refusal.errors)")
                #expect(fileNames(in: folder.root) == good)
            }
        }

        @Test func timerWaitsForAnotherRunOnItsFolder() async throws {
            let folder = try TestDirectory("timer")
            let logs = try TestDirectory("logs")
            defer { for one in [folder, logs] { one.remove() } }
            try await withServer { server in
                var lock: AdvisoryLock? = try AdvisoryLock(folder.root)
                let log = logs.path("log")
                let process = try ChildProcess(
                    [try Binaries.martlet() + "ctl", "--endpoints", server.endpoint, "backup", "save", folder.root],
                    output: log, errors: log)
                defer { process.signal(SIGKILL) }

                try await eventually("the command waits") { Shell.read(log).contains("Waiting for another process") }
                withExtendedLifetime(lock) { #expect(fileNames(in: folder.root).isEmpty) }

                lock = nil
                try await eventually("the snapshot is saved") { backups(in: folder.root).count == 1 }
            }
        }
    }
}
