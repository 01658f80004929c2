import Foundation
import MartletClient
import MartletDataTransfer
import MartletEtcdAPI
import MartletServerProcesses
import MartletTestSupport
import Testing

extension ServerTests {
    /// `snapshot restore --replace` keeps the old data, and can be interrupted at any step.
    @Suite("a restore into a member's directory") struct ReplaceTests {
        /// Every path below a directory, with the content of a file or the target of a symlink.
        private func tree(_ folder: String) throws -> [String: Data] {
            var tree: [String: Data] = [:]
            for name in try FileManager.default.subpathsOfDirectory(atPath: folder) {
                let target = try? FileManager.default.destinationOfSymbolicLink(atPath: "\(folder)/\(name)")
                // The log's files are large, and begin with all that is in them.
                let start = try? FileHandle(forReadingAtPath: "\(folder)/\(name)")?.read(upToCount: 1 << 18)
                tree[name] = target.map { Data($0.utf8) } ?? start ?? Data()
            }
            return tree
        }

        private func value(_ server: TestServer) async throws -> String {
            try await server.asRoot { try await $0.list("/") }.kvs.map { String(decoding: $0.value, as: UTF8.self) }
                .joined()
        }

        /// Saves a snapshot with the value `saved`, and then writes `later`.
        private func save(_ server: TestServer, to file: String) async throws {
            _ = try await server.asRoot { try await $0.put("/a", "saved") }
            try await Tool.succeed(["--endpoints", server.endpoint, "snapshot", "save", file])
            _ = try await server.asRoot { try await $0.put("/a", "later") }
        }

        @Test func oneMemberKeepsItsIdentityAndItsOldData() async throws {
            try await withPlanned(count: 1) { members in
                let server = members.servers[0]
                let data = members.dataDirectory(0)
                let file = members.folder.path("backup")
                let command = ["snapshot", "restore", file, "--data-dir", data, "--replace"]
                let identity = "The member is m1 at http://127.0.0.1:\(server.peerPort)\n"

                try await members.start()
                try await save(server, to: file)
                #expect(try await Tool.run(command).errors.contains("a member is running in \(data)"))
                await server.terminate()

                // A truncated snapshot changes nothing.
                let whole = try #require(FileManager.default.contents(atPath: file))
                let before = try tree(data)
                try whole.dropLast(512).write(to: URL(fileURLWithPath: file))
                #expect(try await Tool.run(command).exitStatus != 0)
                #expect(try tree(data) == before)
                try whole.write(to: URL(fileURLWithPath: file))

                let output = try await Tool.succeed(command)
                let kept = try #require(fileNames(in: data).first { $0.hasPrefix("before-restore-") })
                #expect(output.contains(identity))
                #expect(output.contains("The old data is in \(data)/\(kept)\n"))

                try await server.start()
                #expect(try await value(server) == "saved")
                await server.terminate()

                // The old data is a data directory, and without a store the snapshot tells who the member is.
                try Data("damaged".utf8).write(to: URL(fileURLWithPath: data + "/member/snap/db"))
                let back = ["snapshot", "restore", "\(data)/\(kept)/member/snap/db", "--skip-hash-check"]
                #expect(try await Tool.succeed(back + command.dropFirst(3)).contains(identity))
                try await server.start()
                #expect(try await value(server) == "later")
            }
        }

        @Test func secondRestoreRepeatsNeitherRevisionsNorTheID() async throws {
            try await withServer { server in
                let data = server.folder.path("data")
                let file = server.folder.path("backup")
                let command = ["snapshot", "restore", file, "--data-dir", data, "--replace"]

                /// Restores, writes, and is killed, so that the last revision is only in the log.
                func round(_ flags: String...) async throws -> (first: Int64, last: Int64, id: UInt64, errors: String) {
                    let result = try await Tool.run(command + flags)
                    try #require(result.exitStatus == 0, "\(result)")

                    try await server.start()
                    let header = try await server.asRoot { try await $0.get("/a").header }
                    for _ in 0..<5 { _ = try await server.asRoot { try await $0.put("/a", "again") } }
                    await server.killHard()
                    return (header.revision, header.revision + 5, header.clusterID, result.errors)
                }

                try await save(server, to: file)
                await server.terminate()

                let first = try await round()
                let second = try await round("--bump-revision=1")
                #expect(second.first > first.last, "\(second)")
                #expect(!second.errors.contains("Warning"), "\(second)")

                // Without its roots the store does not open, but still tells its revision.
                let store = try #require(FileHandle(forWritingAtPath: data + "/member/snap/db"))
                try store.write(contentsOf: Data(count: 2 * Int(getpagesize())))
                try store.close()
                let third = try await round()
                #expect(third.first > second.last + 999_999_999, "\(third)")
                #expect(!third.errors.contains("Warning"), "\(third)")

                let unbumped = try await round("--bump-revision=0")
                #expect(unbumped.errors.contains("will be reused"))

                try Data("damaged".utf8).write(to: URL(fileURLWithPath: data + "/member/snap/db"))
                let blind = try await round("--bump-revision=0")
                #expect(blind.errors.contains("the old store cannot be read"))

                #expect(Set([first, second, third, unbumped, blind].map(\.id)).count == 5)
            }
        }

        @Test func powerCutAtAnyStepIsUndoneByTheNextAttempt() async throws {
            try await withServer { server in
                let data = server.folder.path("data")
                let file = server.folder.path("backup")
                try await save(server, to: file)
                _ = try await server.asRoot { try await $0.put("/b", "only in the old data") }
                await server.killHard()
                let before = try tree(data + "/member")

                let replacement = try DirectoryReplacement(data, logDirectory: "")
                try await Tool.succeed([
                    "snapshot", "restore", file, "--data-dir", replacement.newData, "--wal-dir", replacement.newLog,
                ])

                // A switch only renames the large files, so hard links to them show what a power cut would leave.
                var copies: [String] = []
                replacement.beforeChange = {
                    let files = FileManager.default
                    let copy = server.folder.path("cut\(copies.count)")
                    copies.append(copy)
                    try files.createDirectory(atPath: copy, withIntermediateDirectories: true)
                    for name in try files.subpathsOfDirectory(atPath: data).sorted() where name != "lock" {
                        let old = "\(data)/\(name)"
                        let new = "\(copy)/\(name)"
                        if try files.attributesOfItem(atPath: old)[.type] as? FileAttributeType == .typeDirectory {
                            try files.createDirectory(atPath: new, withIntermediateDirectories: true)
                        } else if name == "restore.part" {
                            try files.copyItem(atPath: old, toPath: new)
                        } else {
                            try #require(link(old, new) == 0)
                        }
                    }
                }

                try replacement.commit(stamp: "now")
                replacement.abandon()
                try #require(copies.count > 6)

                let salvaged = copies.removeLast()
                let output = try await Tool.succeed([
                    "snapshot", "restore", "--salvage", salvaged, "--data-dir", salvaged, "--replace",
                ])
                #expect(output.contains("2 keys"), "\(output)")
                #expect(output.contains("Nothing is lost"), "\(output)")

                // Old files that were put back by hand are not taken for new ones.
                let mended = copies.removeLast()
                _ = try await Shell.run([
                    "sh", "-c", "cd \"$0\" && rm member/wal/* && mv before-restore-now/member/wal/* member/wal", mended,
                ])

                for copy in copies + [mended] {
                    try DirectoryReplacement(copy, logDirectory: "").abandon()
                    #expect(try tree(copy + "/member") == before, "\(copy)")
                    #expect(!fileNames(in: copy).contains("restore.part"), "\(copy)")
                }
            }
        }

        @Test func interruptedSwitchIsUndoneOnlyInTheLogThatTheCommandNames() throws {
            let folder = try TestDirectory("replace")
            defer { folder.remove() }
            let data = folder.path("data")
            let log = URL(fileURLWithPath: folder.root).resolvingSymlinksInPath().path + "/log"

            // In the layout of versions 0.1 and 0.2, `member` is a file, which has given way to a directory.
            let journal = """
                old\tmember\tbefore-restore-now/member
                old\t\(log)/a.wal\tbefore-restore-now/a.wal
                folder\tmember
                new\t\(log)/a.wal

                """

            try FileManager.default.createDirectory(atPath: data + "/member", withIntermediateDirectories: true)
            for (path, text) in [
                (log + "/a.wal", "new"), (data + "/before-restore-now/a.wal", "old"), (data + "/restore.part", journal),
                (data + "/before-restore-now/member", "file"),
            ] {
                let url = URL(fileURLWithPath: path)
                try FileManager.default.createDirectory(
                    at: url.deletingLastPathComponent(), withIntermediateDirectories: true)
                try Data(text.utf8).write(to: url)
            }

            for (flag, expected) in [("", "new"), (log, "old")] {
                try DirectoryReplacement(data, logDirectory: flag).abandon()
                #expect(try tree(log) == ["a.wal": Data(expected.utf8)])
            }
            #expect(FileManager.default.contents(atPath: data + "/member") == Data("file".utf8))
        }

        @Test func wrongPathHarmsNothing() async throws {
            try await withServer { server in
                let data = server.folder.path("data")
                let file = server.folder.path("backup")
                func replace(_ source: String, _ target: String) -> [String] {
                    ["snapshot", "restore", source, "--data-dir", target, "--replace"]
                }

                try await save(server, to: file)
                await server.terminate()
                let before = try tree(data)

                for part in ["member", "member/snap", "member/wal"] {
                    let result = try await Tool.run(replace(file, "\(data)/\(part)"))
                    #expect(result.exitStatus == 1)
                    #expect(result.errors.contains("is a part of a data directory"))
                }

                let other = server.folder.path("other")
                #expect(try await Tool.run(replace(data, other)).errors.contains("\(data) is a data directory"))
                #expect(try tree(data) == before)

                try FileManager.default.createDirectory(atPath: other, withIntermediateDirectories: true)
                #expect(try await Tool.run(replace(other, other)).errors.contains("--data-dir names the backups"))
                #expect(try await Tool.succeed(replace(file, other)).contains("Nothing was replaced"))
            }
        }

        @Test func failureAtAnyStepLeavesEverythingAsItWas() async throws {
            try await withServer { server in
                let data = server.folder.path("data")
                let file = server.folder.path("backup")
                try await save(server, to: file)
                await server.terminate()
                let before = try tree(data)

                for steps in 0... {
                    let replacement = try DirectoryReplacement(data, logDirectory: "")
                    try await Tool.succeed([
                        "snapshot", "restore", file, "--data-dir", replacement.newData, "--wal-dir", replacement.newLog,
                    ])

                    var left = steps
                    replacement.beforeChange = {
                        left -= 1
                        if left < 0 { throw TestFailure("planned") }
                    }

                    let isDone = (try? replacement.commit(stamp: "now")) != nil
                    replacement.abandon()

                    if isDone {
                        #expect(steps > 6)
                        break
                    }
                    try #require(left < 0, "after \(steps) steps")
                    try #require(try tree(data) == before, "after \(steps) steps")
                }

                try await server.start()
                #expect(try await value(server) == "saved")
            }
        }

        @Test func membersOfAClusterNeedItsListAndKeepASeparateLog() async throws {
            try await withPlanned(count: 2) { members in
                let file = members.folder.path("backup")
                func log(_ number: Int) -> [String] { ["--wal-dir", members.folder.path("log\(number)")] }
                func start() async throws {
                    for (number, server) in members.servers.enumerated() { try server.launch(log(number)) }
                    for server in members.servers { try await server.waitUntilServing() }
                }

                try await start()
                try await save(members.servers[0], to: file)
                for server in members.servers { await server.terminate() }

                for number in 0..<2 {
                    let command = [
                        "snapshot", "restore", file, "--replace", "--data-dir", members.dataDirectory(number),
                    ]
                    #expect(try await Tool.run(command + log(number)).errors.contains(members.cluster))
                    try await Tool.succeed(command + log(number) + ["--initial-cluster", members.cluster])
                }

                try await start()
                #expect(try await value(members.servers[1]) == "saved")

                // The same command again would repeat the revisions and the ID. Its remedy may run twice.
                for server in members.servers { await server.terminate() }
                for number in 0..<2 {
                    let command =
                        ["snapshot", "restore", file, "--replace"] + members.restoreFlags(number) + log(number)
                    let refusal = try await Tool.run(command)
                    #expect(refusal.exitStatus == 1)
                    #expect(refusal.errors.contains("--bump-revision 2000000000,"))
                    for _ in 0...number { try await Tool.succeed(command + ["--bump-revision", "2000000000"]) }
                }

                try await start()
                #expect(try await members.servers[0].asRoot { try await $0.get("/a").header.revision } == 2_000_000_002)
            }
        }
    }
}
