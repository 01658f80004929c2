import Foundation
import MartletClient
import MartletEtcdAPI
import MartletServerProcesses
import MartletTestSupport
import Testing

extension ClusterTests {
    /// Members that stem from the same cluster meet after a restore, a move or a long absence.
    @Suite("members of one descent that meet") struct Meetings {
        private let files = FileManager.default

        private func pair() async throws -> (ManagedHost, ManagedHost) {
            let first = try ManagedHost("a")
            let second = try ManagedHost("b")
            try await first.start("--cluster-init")
            try await second.start("--join", try await first.token())
            try await second.waitUntilVoting()

            try await first.lines("put k 1")
            try await first.lines("snapshot save \(first.path("backup"))")
            return (first, second)
        }

        private func awaitSplit(at host: ManagedHost, with other: ManagedHost) async throws {
            try await eventually("the doctor of \(host.name) names \(other.name)") {
                let result = try await host.run("doctor")
                return result.exitStatus != 0 && result.output.contains("\(other.name) at \(other.peerURL)")
            }
        }

        @Test("two restores of one backup report each other, also if one has a new CA", arguments: [false, true])
        func siblings(losesKeys: Bool) async throws {
            let (first, second) = try await pair()
            for host in [first, second] { host.kill() }
            if losesKeys { try files.removeItem(atPath: second.data) }

            for host in [first, second] {
                let own = "--name \(host.name) --initial-advertise-peer-urls \(host.peerURL)"
                try await first.lines(
                    "snapshot restore \(first.path("backup")) --data-dir \(host.data) --replace \(own)")
            }
            for host in [first, second] { try await host.start("--cluster-init") }

            try await awaitSplit(at: first, with: second)
            try await awaitSplit(at: second, with: first)

            for host in [first, second] {
                try await host.lines("put k 2")
                host.remove()
            }
        }

        @Test("an image from when a member was alone stops, and serves again after a force")
        func oldImage() async throws {
            let first = try ManagedHost("a")
            let second = try ManagedHost("b")
            try await first.start("--cluster-init")
            try await first.lines("put k old")

            first.kill()
            // As in the data of release 0.4.
            try files.removeItem(atPath: first.data + "/member/wal/founded")
            _ = try await Shell.run(["cp", "-a", "--sparse=always", first.data, first.path("image")])

            try await first.start()
            try await second.start("--join", try await first.token())
            try await second.waitUntilVoting()

            first.kill()
            try files.removeItem(atPath: first.data)
            try files.moveItem(atPath: first.path("image"), toPath: first.data)
            #expect(try await first.refusal().contains("is an old image"))

            try await first.start("--force-new-cluster", "--log-level", "debug")
            // It dials back whenever the other member calls. A second meeting proves that it has survived the first.
            try await eventually("the two have met twice") { first.log.ranges(of: "met another process").count >= 2 }
            #expect(try await first.lines("get k") == ["k", "old"])
            for host in [first, second] { host.remove() }
        }

        @Test("two members that have received each other's addresses record them")
        func swappedAddresses() async throws {
            let (first, second) = try await pair()

            first.swapPorts(with: second)
            for host in [first, second] { try host.launch([]) }

            try await eventually("both have their new URLs") {
                let list = try await first.run("member list --command-timeout=3s").output
                return [first, second].allSatisfy { list.contains("\($0.name), \($0.peerURL),") }
            }
            for host in [first, second] { host.remove() }
        }

        @Test("a member that knows none of the running members catches up")
        func unknownLeader() async throws {
            try await withCluster(3, ["--strict-reconfig-check=false"]) { cluster in
                let away = cluster[0]
                let old = [cluster[1], cluster[2]]
                await away.server.terminate()

                var newest = old[1]
                for member in old {
                    let new = try await cluster.newcomer()
                    let id = try await member.hexID()
                    try await cluster.add(new, through: newest)
                    try await new.server.start()
                    try await cluster.remove(id, through: new)
                    await member.server.killHard()
                    newest = new
                }

                try await surely { [newest] in try await newest.client.put("k", "new") }
                try await away.server.start()
                try await eventually("the member has the write") { try await away.localValue("k") == "new" }
            }
        }
    }
}
