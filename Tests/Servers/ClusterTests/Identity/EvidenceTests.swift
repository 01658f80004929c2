import Foundation
import MartletClient
import MartletEtcdAPI
import MartletServerProcesses
import MartletTestSupport
import Testing

extension ClusterTests {
    /// A member stops only on proof that its data does not belong to the cluster.
    @Suite("what stops a member, and what does not") struct Evidence {
        private let files = FileManager.default

        @Test("an old member without a leader is a finding at the single member that has taken its peer's address")
        func stranger() async throws {
            try await withCluster(3) { cluster in
                let single = cluster[0]
                try await surely { try await cluster[2].client.put("old", "1") }
                try await cluster.waitUntilEqual()

                for member in cluster.members { await member.server.killHard() }
                try single.wipe()
                try single.server.launch(["--initial-cluster=m1=" + single.peerURL, "--initial-cluster-token=second"])
                try await single.server.waitUntilServing()
                #expect(try await !single.findings().contains("stranger-dials"))

                try cluster[2].server.launch()
                try await eventually("doctor names the caller") {
                    let findings = try await single.findings()
                    return findings.contains("stranger-dials") && findings.contains(cluster[2].peerURL)
                }
                try await single.client.put("new", "1")

                // With a leader, the old cluster lives, and creating a new one was a mistake.
                try cluster[1].server.launch()
                #expect(await single.server.waitForEnd(within: .seconds(60)) == 1)
                #expect(single.server.logText.contains("which gives up all writes to the new cluster"))
            }
        }

        @Test(
            "a wiped member whose flags name only members that have left follows its caller", arguments: [false, true])
        func goneMembers(joins: Bool) async throws {
            try await withCluster(2) { cluster in
                let gone = cluster[0]
                let member = cluster[1]
                let third = try await cluster.newcomer()
                try await cluster.add(third, through: gone)
                try await third.server.start()

                let id = try await gone.hexID()
                try await eventually("the first member is removed") {
                    _ = try await third.etcdctl("member remove \(id)")
                    return try await third.client.memberList().members.count == 2
                }
                await gone.server.killHard()
                try await surely { try await third.client.put("k", "1") }

                // The record of the new pair follows the removal: the cluster, one removed member, and the voters.
                let list = try await third.client.memberList()
                let numbers = [list.header.clusterID, 1] + list.members.map(\.id).sorted()
                let pair = Data(numbers.flatMap { withUnsafeBytes(of: $0.bigEndian, Array.init) })
                try await eventually("the partner has recorded the pair") {
                    try Data(contentsOf: URL(filePath: third.dataDirectory + "/member/snap/db")).range(of: pair) != nil
                }

                await member.server.terminate()
                try member.wipe()
                try member.server.launch(joins ? ["--initial-cluster-state=existing"] : [])
                try await member.server.waitUntilServing()

                #expect(try await member.localValue("k") == "1")
            }
        }

        @Test("a member of another founding at the recorded address is not the original of a copy")
        func otherFounding() async throws {
            try await withCluster(2) { cluster in
                try await surely { try await cluster[0].client.put("moved", "1") }
                try await cluster.waitUntilEqual()

                for member in cluster.members { await member.server.terminate() }
                let moved = try TestServer(.martlet)
                try files.moveItem(atPath: cluster[0].dataDirectory, toPath: moved.folder.path("data"))
                try cluster[1].wipe()
                try cluster.launchAll()
                for member in cluster.members { try await surely { try await member.client.put("other", "1") } }

                try moved.launch(["--name=m1"])
                try await moved.waitForLog("opened the data directory")
                #expect(!moved.logText.contains("is a copy"))
                await moved.discard()
            }
        }

        @Test("a monitor that asks the peer port does not keep a CA from being founded")
        func monitor() async throws {
            let host = try ManagedHost("a")
            try host.launch(["--cluster-init"])

            let probe = ["curl", "-sm1", "--noproxy", "*", "http" + host.peerURL.dropFirst(5) + "/health"]
            try await eventually("the member serves or refuses") {
                _ = try await Shell.run(probe)
                return host.log.contains("ready to serve client requests") || host.log.contains("\"fatal\"")
            }

            #expect(!host.log.contains("\"fatal\""), "\(host.log)")
            host.remove()
        }

        @Test("an old member stops at a restored one, and a used token or a lost key is not taken for anything else")
        func restore() async throws {
            let old = try ManagedHost("a")
            let restored = try ManagedHost("b")
            try await old.start("--cluster-init")
            let token = try await old.token()
            try await restored.start("--join", token)
            try await restored.waitUntilVoting()

            try await restored.lines("put k 1")
            try await restored.lines("snapshot save \(restored.path("backup"))")
            for host in [old, restored] { host.kill() }

            let keys = restored.data + "/member/pki"
            let kept = restored.path("keys")
            try files.moveItem(atPath: keys, toPath: kept)
            #expect(try await restored.refusal("--join", token).contains("member/pki does not hold the key"))
            try files.moveItem(atPath: kept, toPath: keys)

            try await restored.lines(
                "snapshot restore \(restored.path("backup")) --data-dir \(restored.data) --replace")
            // The second start knows that the cluster was created anew.
            for _ in 0..<2 {
                restored.kill()
                try await restored.start("--join", token)
                try await restored.lines("put k 2")
            }

            #expect(try await old.refusal().contains("has been restored from a backup"))
            #expect(try await restored.lines("get k") == ["k", "2"])
            restored.kill()
            #expect(try await old.refusal().contains("--join and a token"))

            try await old.start("--force-new-cluster")
            #expect(try await old.lines("get k") == ["k", "1"])
            for host in [old, restored] { host.remove() }
        }
    }
}
