import Foundation
import MartletBackups
import MartletClient
import MartletDataTransfer
import MartletEtcdAPI
import MartletFakes
import MartletMVCC
import MartletPrimitives
import MartletServerProcesses
import MartletStateMachine
import MartletTestSupport
import Testing

extension ServerTests {
    /// Snapshots and the changes between them restore any revision, and name what they lack.
    @Suite("continuous backups") struct ContinuousBackupTests {
        /// What a restore must reproduce.
        struct State: Equatable {
            var hash: UInt32
            var leaseCount: Int
            var roleCount: Int
        }

        private func flags(_ place: String) -> [String] { ["--backup-to", place, "--backup-changes-interval=100ms"] }

        func restored(
            _ target: BackupTarget, from folder: String, history: String? = nil,
            warn: (String) -> Void = { Issue.record("\($0)") }
        ) throws -> State {
            var settings = LocationSettings()
            settings.address = folder
            let archive = try BackupArchive(
                try settings.open(createsDirectory: false) { _ in false }, address: folder, identities: [],
                history: history)

            return try archive.withState(at: target, warn: warn) { saved, _, _ in
                try saved.withStore(in: nil) { store in
                    State(
                        hash: try store.makeReader().hashKV(revision: 0).hash,
                        leaseCount: store.metaEntries(prefix: MetaKeys.leasePrefix).count,
                        roleCount: store.metaEntries(prefix: MetaKeys.authRolePrefix).count)
                }
            }
        }

        /// Restores into a new directory beside the backup location, and returns all that the command prints.
        private func restoreText(_ place: String, _ more: String...) async throws -> String {
            let directory = "\(place).\(UUID().uuidString)"
            let result = try await Tool.run(["snapshot", "restore", place, "--data-dir", directory] + more)
            #expect((result.exitStatus == 0) == FileManager.default.fileExists(atPath: directory))
            return result.output + result.errors
        }

        /// Waits until the current second is over, and returns it.
        private func endOfSecond() async throws -> Int {
            let second = UTCTime.now
            try await eventually("the next second begins") { UTCTime.now > second }
            return second
        }

        /// Makes random changes, and notes the state right after each new revision.
        func change(
            _ client: EtcdClient, _ random: inout PRNG, count: Int = 50, leases: inout [Int64],
            _ states: inout [Int64: State]
        ) async throws {
            var revision = try await client.hashKV().header.revision
            for _ in 0..<count {
                let key = "/\(random.next(in: 0..<8))"
                switch random.next(in: 0..<10) {
                case 0: try await client.delete(key)
                case 1:
                    var request = Etcdserverpb_LeaseGrantRequest()
                    request.ttl = 3600
                    leases.append(try await client.leaseGrant(request).id)
                case 2 where !leases.isEmpty:
                    var request = Etcdserverpb_LeaseRevokeRequest()
                    request.id = leases.removeFirst()
                    _ = try await client.leaseRevoke(request)
                case 3:
                    var request = Etcdserverpb_AuthRoleAddRequest()
                    request.name = "\(random.next())"
                    _ = try await client.roleAdd(request)
                case 4: try? await client.compact(states.keys.max() ?? 1)
                case 5: _ = try await client.optimisticDelete(key, expected: Int64(random.next(in: 0..<2)))
                default: try await client.put(key, Data("\(random.next())".utf8), lease: leases.last ?? 0)
                }

                let hash = try await client.hashKV()
                guard hash.header.revision > revision else { continue }
                revision = hash.header.revision
                states[revision] = State(
                    hash: hash.hash, leaseCount: leases.count, roleCount: try await client.roleList().roles.count)
            }
        }

        @Test("random revisions of a random history have the live store's hash, across a restart", arguments: [1, 2])
        func randomHistory(seed: UInt64) async throws {
            let folder = try TestDirectory("continuous")
            defer { folder.remove() }
            var random = PRNG(seed: seed)
            var leases = [Int64]()
            var states = [Int64: State]()

            try await withServer(.martlet, flags(folder.root) + ["--backup-interval=1s", "--backup-keep=999"]) {
                server in
                try await waitForBackup(of: 1, in: folder.root)
                for round in 0..<2 {
                    if round > 0 { try await server.start() }
                    try await server.asRoot { try await change($0, &random, leases: &leases, &states) }
                    try await eventually("another snapshot is made") {
                        backupChains(in: folder.root).flatMap(\.snapshots).count > round + 1
                    }
                    _ = try await server.asRoot { try await $0.put("/last", "before the stop") }
                    await server.terminate()
                }
            }

            #expect(backupChains(in: folder.root).map(\.spans.count) == [1])
            let revisions = states.keys.sorted()
            for revision in revisions.shuffled(using: &random).prefix(15) {
                #expect(try restored(.revision(revision), from: folder.root) == states[revision], "\(revision)")
            }
            #expect(try await Tool.succeed(["backup", "verify", folder.root]).contains("is sound"))
        }

        @Test("a killed leader leaves no gap; the log finds a deletion; the restored cluster has a chain of its own")
        func cluster() async throws {
            try await withPlanned(count: 3) { members in
                let place = members.folder.path("place")
                let keys = try await AgeKeyPair(members.folder.path("key"))
                let serverFlags = ["--backup-to", place, "--backup-recipient", keys.recipient]
                for server in members.servers { try server.launch(serverFlags + ["--backup-changes-interval=1s"]) }
                try await waitForBackup(of: 1, in: place)

                func chainOwner() -> Int? { members.servers.firstIndex { $0.logText.contains("beginning a chain") } }
                try await eventually("the leader has logged its chain") { chainOwner() != nil }
                let leading = try #require(chainOwner())
                let leader = members.servers[leading]
                let follower = members.servers[(leading + 1) % 3]
                try await follower.waitUntilServing()
                try await follower.asRoot { client in
                    for value in ["old", "precious"] { try await client.put("/shop/a", value) }
                    try await client.put("/other", "")
                    try await client.delete("/shop/a")
                }

                await leader.killHard()
                try await follower.waitUntilServing()
                try await waitForBackup(of: try await follower.asRoot { try await $0.put("/later", "") }, in: place)
                for server in members.servers { await server.killHard() }

                #expect(backupChains(in: place).map(\.spans.count) == [1])
                let allEncrypted = fileNames(in: place).allSatisfy { $0.hasSuffix(".age") || $0.hasSuffix(".part") }
                #expect(allEncrypted)

                let identity = ["--identity", keys.file]
                let log = try await Tool.succeed(["backup", "log", place, "--prefix=/shop/"] + identity)
                let lines = log.split(separator: "\n").map { String($0.drop { $0 != " " }) }
                #expect(lines == [" 2 created /shop/a", " 3 changed /shop/a", " 5 deleted /shop/a"])

                try await withPlanned(count: 1) { new in
                    try await Tool.succeed(
                        ["snapshot", "restore", place, "--to-revision", "4"] + identity + new.restoreFlags(0))
                    try new.servers[0].launch(serverFlags + ["--backup-changes-interval=1s"])
                    try await new.servers[0].waitUntilServing()

                    let found = try await new.servers[0].asRoot { try await $0.list("/") }
                    #expect(found.kvs.map { String(decoding: $0.value, as: UTF8.self) } == ["", "precious"])
                    #expect(found.header.revision == 1_000_000_006)

                    try await waitForBackup(of: 1_000_000_006, in: place)
                    #expect(Set(backupChains(in: place).map(\.id?.history)).count == 2)
                }
            }
        }

        @Test("a missing, cut or foreign piece is named with the last moment; a time ends with its second")
        func gaps() async throws {
            let folder = try TestDirectory("gaps")
            defer { folder.remove() }
            let place = folder.path("place")

            try await withServer(.martlet, flags(place)) { server in
                try await waitForBackup(of: 1, in: place)
                for _ in 0..<3 {
                    _ = try await endOfSecond()
                    try await waitForBackup(of: try await server.asRoot { try await $0.put("/a", "b") }, in: place)
                }
            }

            // Nothing was sent while nothing changed. The first snapshot may precede the entries of the member's start,
            // which change no key, and then have files of their own.
            let all = backupChains(in: place)[0].incrementalFiles
            #expect(zip(all, all.dropFirst()).allSatisfy { $0.end.index < $1.end.index })
            let incrementalFiles = Array(all.drop { $0.end.revision == 1 })
            try #require(incrementalFiles.map(\.end.revision) == [2, 3, 4])

            #expect(try await restoreText(place).contains("Restored revision 4"))
            #expect(
                try await restoreText(place, "--to-time", UTCTime.text(incrementalFiles[1].end.seconds)).contains(
                    "Restored revision 3"))

            let path = "\(place)/\(incrementalFiles[1].text)"
            let own = try #require(FileManager.default.contents(atPath: path))
            let foreign = FileManager.default.contents(atPath: "\(place)/\(incrementalFiles[0].text)")
            for (content, word) in [(own.dropLast(), "truncated"), (foreign, "wrong file"), (nil, "missing")]
                as [(Data?, String)]
            {
                try FileManager.default.removeItem(atPath: path)
                try content?.write(to: URL(fileURLWithPath: path))
                for text in [try await restoreText(place), try await Tool.run(["backup", "verify", place]).errors] {
                    #expect(text.contains(word), "\(text)")
                    #expect(text.contains("--to-revision 2"), "\(text)")
                    #expect(content == nil || text.contains(incrementalFiles[1].text))
                }
            }

            #expect(try await restoreText(place, "--to-revision", "2").contains("revision 1000000004"))
            #expect(try await Tool.run(["backup", "list", place]).errors.contains("is missing"))
        }

        @Test("changes that are sent only after a crash have a span for their time, and the sent ones keep theirs")
        func crash() async throws {
            let folder = try TestDirectory("crash")
            defer { folder.remove() }
            let mount = folder.path("mount")
            let place = folder.path("mount/place")
            try FileManager.default.createDirectory(atPath: mount, withIntermediateDirectories: true)
            var sent = 0
            var crashed = 0
            var stopped = 0

            // The store takes minutes to commit so few entries, so the restart applies them from the log.
            try await withServer(.martlet, flags(place)) { server in
                func put(_ key: String) async throws -> Int64 { try await server.asRoot { try await $0.put(key, "") } }
                try await waitForBackup(of: 1, in: place)
                try await waitForBackup(of: try await put("/first"), in: place)
                sent = try await endOfSecond()
                try await waitForBackup(of: try await put("/sent"), in: place)

                try FileManager.default.moveItem(atPath: mount, toPath: mount + ".away")
                _ = try await put("/unsent")
                await server.killHard()
                try FileManager.default.moveItem(atPath: mount + ".away", toPath: mount)
                crashed = try await endOfSecond()

                try await server.start()
                try await waitForBackup(of: try await put("/later"), in: place)

                await server.terminate()
                stopped = try await endOfSecond()
                try await server.start()
                try await waitForBackup(of: try await put("/last"), in: place)
            }

            #expect(backupChains(in: place).map(\.spans.count) == [1])

            func restore(at seconds: Int) async throws -> String {
                try await restoreText(place, "--to-time", UTCTime.text(seconds))
            }

            #expect(try await restore(at: sent).contains("Restored revision 2"))
            #expect(try await restore(at: crashed).contains("--to-revision 3 leaves them out"))
            #expect(try await restore(at: stopped).contains("Restored revision 5"))
            #expect(try await restoreText(place, "--to-revision", "4").contains("Restored revision 4"))

            let log = try await Tool.run(["backup", "log", place])
            let spans = log.output.split(separator: "\n").filter { $0.contains("Z/") }
            try #require(spans.count == 1, "\(log.output)")
            #expect(spans[0].hasSuffix(" 4 created /unsent"), "\(log.output)")
            #expect(log.errors.contains("--to-revision"))
        }

        @Test("a missing first snapshot is named, and so is the chain of a predecessor that lost its disk")
        func lostBeginnings() async throws {
            let folder = try TestDirectory("beginnings")
            defer { folder.remove() }
            let place = folder.path("place")

            try await withServer(.martlet, flags(place)) { server in
                try await waitForBackup(of: 1, in: place)
                try await waitForBackup(of: try await server.asRoot { try await $0.put("/a", "b") }, in: place)
                for _ in 0..<3 { _ = try await endOfSecond() }
                await server.terminate()
                try server.launch(["--backup-interval=1s"])
                try await eventually("another snapshot is made") { backupChains(in: place)[0].snapshots.count > 1 }
            }

            let chain = backupChains(in: place)[0]
            try FileManager.default.removeItem(atPath: "\(place)/\(chain.snapshots[0].text)")

            let warning = "\(chain.title) lacks the snapshot before \(chain.incrementalFiles[0].text)"
            for command in ["list", "verify", "log"] {
                let result = try await Tool.run(["backup", command, place])
                #expect(result.exitStatus == 0, "\(command): \(result.errors)")
                #expect(result.errors.contains(warning), "\(command): \(result.errors)")
            }
            #expect(try await restoreText(place, "--to-revision", "1").contains(warning))

            try await withServer(.martlet, flags(place)) { _ in
                try await eventually("a chain begins") { backupChains(in: place).count { !$0.spans.isEmpty } == 2 }
            }

            let newest = try await restoreText(place)
            #expect(newest.contains("--history"), "\(newest)")
            #expect(!newest.contains("Restored"), "\(newest)")
            let chosen = try await restoreText(place, "--chain", "1")
            #expect(chosen.contains("Restored revision 2 "))
            #expect(!chosen.contains("Warning"))
        }

        @Test("without its place a member goes on, shows the lag, and begins a new chain after an overflow")
        func outage() async throws {
            let folder = try TestDirectory("outage")
            defer { folder.remove() }
            let mount = folder.path("mount")
            let place = folder.path("mount/place")
            try FileManager.default.createDirectory(atPath: mount, withIntermediateDirectories: true)

            try await withServer(.martlet, flags(place)) { server in
                func lag() async throws -> Double {
                    try await HTTPProbe.metric(port: server.clientPort, "martlet_backup_lag_seconds")
                }

                try await waitForBackup(of: 1, in: place)
                try FileManager.default.moveItem(atPath: mount, toPath: mount + ".away")
                // The file of a failed upload is kept beside the backlog, so it must be a small one.
                _ = try await server.asRoot { try await $0.put("/a", "a") }
                try await eventually("the upload fails") { try await lag() >= 2 }

                // These writes overflow the backlog.
                let revision = try await server.asRoot { client in
                    for _ in 0..<66 { try await client.put("/large", Data(count: 1 << 20)) }
                    return try await client.put("/a", "b")
                }
                #expect(try await lag() >= 2)

                try FileManager.default.moveItem(atPath: mount + ".away", toPath: mount)
                try await waitForBackup(of: revision, in: place)
                try await eventually("the lag ends") { try await lag() == 0 }
                #expect(backupChains(in: place).map(\.id?.number) == [1, 2])
            }
        }

        @Test func slowUploadGivesItsImageUp() throws {
            let store = try Store.open(backend: MemoryBackend())
            let patient = try HeldImage(of: store, clusterID: 1, memberID: MemberID(1), secondsMax: 3600)
            #expect(try patient.nextChunk()?.count == 80)

            let late = try HeldImage(of: store, clusterID: 1, memberID: MemberID(1), secondsMax: 0)
            #expect(throws: TransferError.self) { try late.nextChunk() }
        }
    }
}
