import Foundation
import MartletClient
import MartletEtcdAPI
import MartletServerProcesses
import MartletTestSupport
import SwiftProtobuf
import Testing

extension ServerTests {
    /// Martlet converts etcd's data directory in place, and `migrate to-etcd` converts it back.
    @Suite("etcd's data directory") struct EtcdDirectories {
        private func filled() async throws -> MovingMember {
            let member = try MovingMember()
            try await member.start(.etcd)
            _ = try await member.server.asRoot { try await $0.fill("/a/", count: 100, value: Data(count: 700)) }
            return member
        }

        @Test("the two servers never run on one directory, and etcd does not start on a converted one")
        func exclusion() async throws {
            let member = try await filled()
            let etcd = member.server
            let state = try await member.server.state()

            let other = try TestServer(.martlet, dataFolder: member.folder.root)
            try other.launch()
            try await eventually("Martlet waits") { other.logText.contains("waiting for etcd to release") }
            #expect(!member.has("member/snap/from-etcd.part"))

            await etcd.terminate()
            try await other.waitUntilServing()
            #expect(try await other.state() == state)

            let refused = try await Tool.run(["migrate", "to-etcd"] + member.directoryFlags)
            #expect(refused.exitStatus == 1)
            #expect(refused.errors.contains("uses this data directory"))
            await other.discard()

            try etcd.launch()
            #expect(await etcd.waitForEnd(within: .seconds(60)) ?? 0 != 0)

            try await member.start(.martlet)
            #expect(try await member.server.state() == state)
        }

        @Test("a restore fills a directory in place, and etcd starts on no directory that Martlet has made")
        func ownDirectories() async throws {
            let member = try MovingMember()
            func expectRefusal(by kind: TestServer.Kind) async throws {
                member.kind = kind
                try member.server.launch()
                #expect(await member.server.waitForEnd(within: .seconds(60)) ?? 0 != 0)
            }

            let files = FileManager.default
            let snapshot = member.folder.path("s")
            let disk = member.folder.path("disk")
            try await member.start(.martlet)
            _ = try await member.server.asRoot { try await $0.put("a", "b") }
            try await Tool.succeed(["snapshot", "save", snapshot, "--endpoints", member.server.endpoint])
            try await member.crash()
            try await expectRefusal(by: .etcd)

            // The restore must work inside a symbolic link, which, like a mount point, cannot be replaced by a
            // directory.
            member.removeData()
            try files.createDirectory(atPath: disk + "/lost+found", withIntermediateDirectories: true)
            try files.createSymbolicLink(atPath: member.dataDirectory, withDestinationPath: disk)
            try await Tool.succeed(member.directoryFlags + ["snapshot", "restore", snapshot] + member.identityFlags)
            try await Tool.succeed(["defrag"] + member.directoryFlags)
            try await expectRefusal(by: .etcd)

            // A store named `restore.part` looks like an interrupted restore.
            try files.moveItem(atPath: disk + "/member/snap/db", toPath: disk + "/member/snap/restore.part")
            try await expectRefusal(by: .martlet)

            try files.moveItem(atPath: disk + "/member/snap/restore.part", toPath: disk + "/member/snap/db")
            try await member.start(.martlet)
            #expect(try await member.server.asRoot { try await $0.get("a") }.count == 1)
        }

        @Test("a dry run, a refusal and a conversion leave etcd's files as they were")
        func unchanged() async throws {
            let member = try await filled()
            try await member.crash()
            let sums = try await MovingMember.checksums(in: member.dataDirectory)
            #expect(sums.contains("member/snap/db"))

            let dry = try await Shell.run([try Binaries.martlet(), "--dry-run"] + member.directoryFlags)
            #expect(dry.exitStatus == 0, "\(dry)")
            #expect(dry.output.hasPrefix("A start would convert"), "\(dry)")
            #expect(try FileManager.default.contentsOfDirectory(atPath: member.dataDirectory) == ["member"])

            let segment = member.dataDirectory + "/member/wal/0000000000000000-0000000000000000.wal"
            let handle = try #require(FileHandle(forUpdatingAtPath: segment))
            func invertSector() throws {
                try handle.seek(toOffset: 4096)
                let bytes = try #require(try handle.read(upToCount: 512))
                try handle.seek(toOffset: 4096)
                try handle.write(contentsOf: bytes.map { ~$0 })
            }
            try invertSector()

            member.kind = .martlet
            try member.server.launch()
            #expect(await member.server.waitForEnd(within: .seconds(60)) == 1)
            #expect(member.server.logText.contains(".wal is damaged: the record at offset"))
            // A converted directory would contain `store`, with symlinks for versions 0.1 and 0.2.
            #expect(!member.has("store"))
            try invertSector()

            try await member.start(.martlet)
            #expect(try await MovingMember.checksums(in: member.dataDirectory + "/etcd-files") == sums)
        }

        @Test("an alarm stays through both conversions and a restore")
        func alarm() async throws {
            let member = try await filled()
            let file = member.folder.path("snapshot")
            func expectAlarm(on kind: TestServer.Kind) async throws {
                member.kind = kind
                try member.server.launch()
                try await eventually("\(kind) has the alarm") {
                    let alarms = try? await member.server.asRoot { try await $0.alarm(.init()).alarms }
                    return alarms?.map(\.alarm) == [.corrupt]
                }
            }

            _ = try await member.server.asRoot {
                try await $0.alarm(.with { ($0.action, $0.alarm) = (.activate, .corrupt) })
            }
            try await Tool.succeed(["--endpoints", member.server.endpoint, "snapshot", "save", file])

            await member.server.terminate()
            try await expectAlarm(on: .martlet)

            await member.server.killHard()
            try await member.migrateToEtcd()
            try await expectAlarm(on: .etcd)

            await member.server.killHard()
            member.removeData()
            try await Tool.succeed(["snapshot", "restore", file] + member.directoryFlags + member.identityFlags)
            try await expectAlarm(on: .martlet)
        }

        @Test("three killed members with different logs move to Martlet and back, and keep every acknowledged write")
        func cluster() async throws {
            let ports = try (0..<3).map { _ in try FreePorts.next() }
            let members = try (0..<3).map { try MovingMember(peerPorts: ports, place: $0) }
            var written = 0
            var identity = [UInt64]()

            func write(_ count: Int) async throws {
                // The cluster may have to elect a leader first.
                let client = try members[0].server.client(timeoutSeconds: 2)
                for number in written..<written + count {
                    try await eventually("a write succeeds") { (try? await client.put("/\(number)", "v")) != nil }
                }
                written += count
                await client.close()
            }

            for (round, kind) in [TestServer.Kind.etcd, .martlet, .etcd].enumerated() {
                for member in members {
                    if round == 2 { try await member.migrateToEtcd() }
                    member.kind = kind
                    try member.server.launch()
                }
                for member in members { try await member.server.waitUntilServing() }

                if round == 0 { identity = try await members[0].server.identity() }
                #expect(try await members[0].server.identity() == identity)

                try await write(10)
                let state = try await members[0].server.state()
                #expect(try await members[0].server.asRoot { try await $0.list("/").count } == Int64(written))
                for member in members { #expect(try await member.server.state() == state) }
                if round == 2 { break }

                // The third member misses some writes, so that the logs differ.
                await members[2].server.terminate()
                try await write(10)
                for member in members { member.server.signal(SIGKILL) }
                for member in members { await member.server.killHard() }
            }
        }
    }
}
