import Foundation
import MartletServerProcesses
import MartletTestSupport
import Testing

extension ClusterTests {
    /// Two servers and a third member with the flags of a container.
    @Suite("A store-only member") final class StoreOnly {
        private let a: ManagedHost
        private let b: ManagedHost
        private let nas: ManagedHost

        init() async throws {
            a = try ManagedHost("a")
            b = try ManagedHost("b")
            nas = try ManagedHost("nas")
            try await a.start("--cluster-init")
            try await b.start("--join", try await a.token())
            try await b.waitUntilVoting()
        }

        deinit { for host in [a, b, nas] { host.remove() } }

        private func quota(of host: ManagedHost) async throws -> String? {
            let fields = try await host.run("endpoint status -w fields").output.split(separator: "\n")
            return fields.first { $0.contains("DBSizeQuota") }?.split(separator: " ").last.map(String.init)
        }

        private func awaitWaiting() async throws {
            try await eventually("it waits") { self.nas.log.contains("cannot start, and waits") }
            #expect(nas.log.contains("martletctl invite --store-only"))
            #expect(nas.isRunning)
        }

        @Test("it follows the servers' quota, also after a change, and cannot be made the leader")
        func settings() async throws {
            try nas.launchContainer(try await a.token("token create --store-only"), "--quota-backend-bytes=1000")
            try await nas.waitUntilVoting()
            try await a.lines("put k " + String(repeating: "v", count: 5000))

            #expect(try await quota(of: nas) == "\(2 << 30)")
            #expect(try await a.lines("alarm list").isEmpty)
            #expect(try await !a.run("doctor").output.contains("flags-differ"))

            let id = try await a.lines("member list").first { $0.contains("store-only") }?.prefix { $0 != "," } ?? ""
            let move = try await a.run("move-leader \(id)", at: a.clientURL + "," + b.clientURL)
            #expect(move.errors.contains("store-only"))

            for server in [a, b] {
                server.kill()
                try await server.start("--quota-backend-bytes=3000000000")
            }
            try await eventually("it follows") { try await self.quota(of: self.nas) == "3000000000" }
            #expect(nas.isRunning)
        }

        @Test("a clock that is ahead does not make a new code expire")
        func clock() async throws {
            try nas.setClock(daysAhead: 1)
            try nas.launchContainer(try await a.token("token create --store-only"))
            try await nas.waitUntilVoting()

            try await eventually("it is removed") { try await self.a.run("member remove store-only").exitStatus == 0 }
            nas.kill()

            try nas.launchContainer(try await a.token("token create --store-only"))
            try await nas.waitUntilVoting()
            #expect(nas.log.contains("moved the old data aside"))
        }

        @Test("its full disk raises no alarm at the servers, and its frozen disk delays no write", .needsMounts)
        func disk() async throws {
            let folder = try TestDirectory("store-only")
            let disk = try await TestDisk(in: folder)
            try FileManager.default.createSymbolicLink(atPath: nas.data, withDestinationPath: disk.directory)
            try nas.launchContainer(try await a.token("token create --store-only"))
            try await nas.waitUntilVoting()

            try await disk.freeze()
            try await a.lines("put frozen 1")
            try await disk.thaw()

            try await disk.fill()
            try await eventually("the doctor finds the full disk") {
                try await self.a.lines("put k " + String(repeating: "v", count: 5000))
                return try await self.a.run("doctor").output.contains("The disk of store-only is full")
            }

            // An alarm would be in the log by the time that this member has applied a later write.
            try await a.lines("put last 1")
            try await eventually("it has the write") { try await self.nas.lines("get last") == ["last", "1"] }
            #expect(try await a.lines("alarm list").isEmpty)

            nas.kill()
            await disk.unmount()
            folder.remove()
        }

        @Test("it waits when it is removed or has lost its volume, and a new code sets its data aside")
        func replacement() async throws {
            let first = try await a.token("token create --store-only")
            try nas.launchContainer(first)
            try await nas.waitUntilVoting()

            // Without a server that accepts the new code, its data and its vote stay.
            let unused = try await a.token("member replace store-only")
            for host in [b, nas] { host.kill() }
            try nas.launchContainer(unused)
            try await nas.waitUntilServing()
            #expect(nas.log.contains("the new code is not used"))
            try await b.start()

            try await eventually("it is removed") { try await self.a.run("member remove store-only").exitStatus == 0 }
            try await awaitWaiting()

            nas.kill()
            try nas.launchContainer(first)
            try await awaitWaiting()
            nas.kill()

            // Only the servers' clocks decide whether a code has expired.
            let brief = try await a.token("token create --store-only --ttl 1s")
            try await Task.sleep(for: .seconds(2))
            try nas.launchContainer(brief)
            try await awaitWaiting()
            #expect(nas.log.contains("the token has expired"))
            nas.kill()

            let second = try await a.token("token create --store-only")
            try nas.launchContainer(second)
            try await nas.waitUntilVoting()
            #expect(
                try FileManager.default.contentsOfDirectory(atPath: nas.data).count { $0.hasPrefix("set-aside") } == 1)

            nas.kill()
            try FileManager.default.removeItem(atPath: nas.data)
            try nas.launchContainer(second)
            try await awaitWaiting()

            nas.kill()
            try nas.launchContainer(try await a.token("member replace store-only"))
            try await nas.waitUntilVoting()
            #expect(try await a.lines("member list").count { $0.hasSuffix("false") } == 3)
        }
    }
}
