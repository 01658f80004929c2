import Foundation
import MartletClient
import MartletEtcdAPI
import MartletServerProcesses
import MartletTestSupport
import Testing

extension ServerTests {
    /// What runbooks do to `DATA/member` has the effect that it has with etcd.
    @Suite("the folder member") struct MemberFolders {
        /// Runs shell commands in the directory that contains `data`.
        private func shell(_ member: MovingMember, _ script: String) async throws {
            let prelude = "cd \(member.folder.root); ctl=\(try Binaries.martlet())ctl; "
            let result = try await Shell.run(["sh", "-ec", prelude + script])
            try #require(result.exitStatus == 0, "\(script): \(result)")
        }

        /// Starts a server, returns the value that it finds, writes another, and kills it.
        @discardableResult
        private func swap(_ member: MovingMember, _ value: String, on kind: TestServer.Kind = .martlet) async throws
            -> String?
        {
            try await member.start(kind)
            let old = try await member.server.asRoot { try await $0.get("k") }.kvs.first?.value
            _ = try await member.server.asRoot { try await $0.put("k", value) }
            try await member.crash()
            return old.map { String(decoding: $0, as: UTF8.self) }
        }

        private func refusal(_ member: MovingMember) async throws -> String {
            member.kind = .martlet
            try member.server.launch()
            #expect(await member.server.waitForEnd(within: .seconds(60)) == 1)
            return String(member.server.logText.split(separator: "\n").last ?? "")
        }

        @Test("a copy of the folder is the member, and removing or emptying it wipes the member")
        func copyAndWipe() async throws {
            let member = try MovingMember()
            try await swap(member, "1")

            try await shell(member, "test -f data/member/snap/db; test -d data/member/wal; mv data/member saved")
            #expect(try await swap(member, "2") == nil)

            try await shell(member, "rm -r data/member/*/*")
            #expect(try await swap(member, "3") == nil)

            try await shell(member, "rm -r data; mkdir data; mv saved data/member")
            #expect(try await swap(member, "4") == "1")
            try await shell(member, "cmp data/store/data.mdb data/member/snap/db; test -f data/wal/synced.mark")
        }

        @Test("a restore from the store of a killed member has the writes in its log, or warns without the log")
        func restoreFromStore() async throws {
            let member = try MovingMember()
            try await swap(member, "1")
            try await member.start(.martlet)
            for value in 2...6 { _ = try await member.server.asRoot { try await $0.put("k", "\(value)") } }
            try await member.crash()

            let restore = "$ctl snapshot restore --skip-hash-check " + member.identityFlags.joined(separator: " ")
            try await shell(
                member,
                """
                cp data/member/snap/db copy; \(restore) copy --data-dir old 2>errors; grep -q 'may lack' errors
                \(restore) data/member/snap/db --data-dir new 2>errors; test ! -s errors
                cmp copy data/member/snap/db; rm -r data; mv new data
                """)

            #expect(try await swap(member, "7") == "6")
        }

        @Test("a restored member takes the place of the old one")
        func restore() async throws {
            let member = try MovingMember()
            try await swap(member, "1")
            try await member.start(.martlet)
            try await shell(member, "$ctl --endpoints \(member.server.endpoint) snapshot save snapshot")
            try await member.crash()
            let restore = "$ctl snapshot restore snapshot " + member.identityFlags.joined(separator: " ")
            try await swap(member, "2")

            try await shell(member, restore + " --data-dir new; rm -r data/member; mv new/member data; rmdir new")
            #expect(try await swap(member, "3") == "1")

            try await shell(member, "rm -r data/member; mkdir disk; ln -s ../disk data/member")
            try await shell(member, restore + " --data-dir data; test -f disk/snap/db")
            #expect(try await swap(member, "4") == "1")
        }

        @Test("a member does not start with half of its files, and starts when they are back")
        func halves() async throws {
            let member = try MovingMember()
            try await swap(member, "0")

            for (number, part) in ["wal", "snap", "snap/db"].enumerated() {
                try await shell(member, "mv data/member/\(part) away")
                #expect(try await refusal(member).contains("member/\(part)"))
                try await shell(member, "test ! -e data/member/\(part); mv away data/member/\(part)")
                #expect(try await swap(member, "\(number + 1)") == "\(number)")
            }
        }

        @Test("linked folders keep the data through both conversions, and offline tools read them on both sides")
        func links() async throws {
            let member = try MovingMember()
            let tools =
                "$ctl defrag --data-dir data; $ctl doctor --data-dir data | grep -q revision; "
                + "$ctl snapshot status data/member/snap/db; $ctl hashkv data/member/snap/db"
            try await shell(member, "mkdir data a; ln -s ../a data/member")
            try await swap(member, "1", on: .etcd)

            // etcd replaces a symlink that it finds at its first start.
            try await shell(member, "mv a/wal b; ln -s ../b a/wal; " + tools)
            #expect(try await swap(member, "2") == "1")

            try await shell(member, tools + "; rm -r data; mkdir data; ln -s ../a data/member")
            #expect(try await swap(member, "3") == "2")

            try await member.migrateToEtcd()
            try await shell(member, "test -L data/member; test -L a/wal; test ! -e data/store")
            #expect(try await swap(member, "4", on: .etcd) == "3")
        }

        /// On a full disk that copies on write, a write to a mapped file raises SIGBUS.
        @Test("no file of the data directory is mapped for writing")
        func mappings() async throws {
            let member = try MovingMember()
            try await member.start(.martlet)

            let lines = Shell.read("/proc/\(member.server.pid)/maps").split(separator: "\n")
            let own = lines.filter { $0.contains("/data/member/") }
            #expect(!own.isEmpty, "\(own)")
            #expect(own.allSatisfy { $0.contains(" r--s ") }, "\(own)")
        }

        @Test("--wal-dir may name the default place")
        func logInside() async throws {
            let member = try MovingMember()
            try await swap(member, "1", on: .etcd)

            member.kind = .martlet
            for place in ["data/member/wal/", "data/wal"] {
                try member.server.launch(["--wal-dir", member.folder.path(place)])
                try await member.server.waitUntilServing()
                try await member.crash()
            }

            #expect(try await swap(member, "2") == "1")
        }
    }
}
