import Foundation
import MartletServerProcesses
import MartletTestSupport
import Testing

extension ClusterTests {
    /// Members that come up at other addresses than the cluster has recorded.
    @Suite("New addresses") struct MovedMembers {
        private func cluster(_ names: String...) async throws -> [ManagedHost] {
            let hosts = try names.map(ManagedHost.init)
            try await hosts[0].start("--cluster-init")
            for host in hosts.dropFirst() {
                try await host.start("--join", try await hosts[0].token())
                try await host.waitUntilVoting()
            }
            return hosts
        }

        private func waitUntilRecorded(_ hosts: [ManagedHost]) async throws {
            try await eventually("the members are the hosts, and vote") {
                // The last column says whether the member is a learner.
                let lines = try await hosts[0].run("member list").output.split(separator: "\n")
                let allVote = hosts.allSatisfy { host in
                    lines.contains { $0.contains(host.peerURL) && $0.hasSuffix("false") }
                }
                return lines.count == hosts.count && allVote
            }
        }

        @Test("a member moves alone, and all move at once")
        func moves() async throws {
            let hosts = try await cluster("a", "b", "c")
            let a = hosts[0]
            let b = hosts[1]
            let c = hosts[2]
            try await a.lines("put k 1")

            try c.move()
            try await c.start()
            try await waitUntilRecorded(hosts)

            for host in hosts { try host.move() }
            try a.launch([])
            try b.launch(["--moved-members=a=\(a.peerURL),c=\(c.peerURL)"])
            for host in [a, b] { try await host.waitUntilServing() }

            // The last member and its leader must find each other, although only the third knows both addresses.
            let id = try await a.lines("member list").first { $0.contains(", a, ") }?.prefix { $0 != "," } ?? ""
            let urls = a.clientURL + "," + b.clientURL
            try await eventually("it leads") { try await a.run("move-leader \(id)", at: urls).exitStatus == 0 }
            try await c.start()
            try await waitUntilRecorded(hosts)

            #expect(try await c.lines("get k") == ["k", "1"])
            for host in hosts { host.remove() }
        }

        @Test("a member without its store repairs it from a member of --moved-members")
        func repairAfterMove() async throws {
            let hosts = try await cluster("a", "b")
            let a = hosts[0]
            let b = hosts[1]
            try await b.lines("put k 1")
            try await eventually("b knows its peer") {
                FileManager.default.fileExists(atPath: b.data + "/member/wal/repair.note")
            }

            for host in [b, a] {
                try await host.stop()
                try host.move()
            }
            try FileManager.default.removeItem(atPath: b.data + "/member/snap/db")

            try a.launch([])
            try b.launch(["--moved-members=a=\(a.peerURL)"])
            try await eventually("b has a store again") { b.log.contains("repaired the store") }
            for host in hosts { host.remove() }
        }

        @Test("a joiner that nobody can dial stays a learner, and its predecessor stays until it votes")
        func undialledSuccessor() async throws {
            let hosts = try await cluster("a", "b")
            let a = hosts[0]
            let old = hosts[1]
            let new = try ManagedHost("b")
            let token = try await a.token("member replace b")
            let nowhere = "https://127.0.0.1:\(try FreePorts.next(1))"

            try await new.start("--join", token, "--initial-advertise-peer-urls", nowhere)
            try await eventually("it says why") { new.log.contains("stays a learner until the others can dial it") }

            let members = try await a.lines("member list")
            #expect(members.count == 3)
            #expect(members.filter { $0.hasSuffix("true") }.map { $0.contains(nowhere) } == [true])
            try await eventually("doctor names the URL") {
                try await a.run("doctor").output.contains("The recorded peer URL of b, \(nowhere), does not work")
            }

            new.kill()
            try await new.start("--join", token)
            try await waitUntilRecorded([a, new])
            for host in [a, old, new] { host.remove() }
        }

        @Test("with etcd's flags a member warns, and doctor's command records the address")
        func etcdFlags() async throws {
            let a = try ManagedHost("a")
            let b = try ManagedHost("b")
            func plain(_ url: String) -> String { "http" + url.dropFirst(5) }
            let bootstrap = "--initial-cluster=a=\(plain(a.peerURL)),b=\(plain(b.peerURL))"
            for host in [a, b] { try host.launch([bootstrap], scheme: "http") }
            for host in [a, b] { try await host.waitUntilServing() }

            try b.move()
            try await b.start(scheme: "http")

            var command = ""
            try await eventually("doctor has the command") {
                let lines = try await a.run("doctor", at: plain(a.clientURL)).output.split(separator: "\n")
                command = String(
                    lines.first { $0.contains("member update") }?.dropFirst("   $ martletctl ".count) ?? "")
                return !command.isEmpty
            }
            try await eventually("the log has it too") { b.log.contains(command) }

            #expect(try await a.run(command, at: plain(a.clientURL)).exitStatus == 0)
            try await eventually("it is mended") {
                let output = try await a.run("doctor", at: plain(a.clientURL)).output
                return output.contains("2 of 2 members answer") && !output.contains("The recorded")
            }
            for host in [a, b] { host.remove() }
        }
    }
}
