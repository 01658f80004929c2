import Foundation
import MartletClient
import MartletEtcdAPI
import MartletServerProcesses
import MartletTestSupport
import Testing

extension ClusterTests {
    /// Members that start with a wiped, old or copied data directory, or with flags that were left in place.
    @Suite("whose data a member starts with") struct Identity {
        private let files = FileManager.default

        /// Adds a second member to a cluster of one, and writes through both.
        private func grow(_ cluster: TestCluster) async throws -> TestMember {
            let second = try await cluster.newcomer()
            try await cluster.add(second, through: cluster[0])
            try await second.server.start()
            try await settlePair(cluster)
            return second
        }

        /// Waits until both stores have the record that lets one of two members vouch for the other.
        private func settlePair(_ cluster: TestCluster) async throws {
            try await surely { try await cluster[0].client.put("old", "1") }
            try await eventually("both members have recorded the pair") {
                try cluster.members.allSatisfy {
                    try Data(contentsOf: URL(filePath: $0.dataDirectory + "/member/snap/db"))
                        .range(of: Data("pair".utf8)) != nil
                }
            }
        }

        private func refusal(of member: TestMember, _ flags: [String] = []) async throws -> Substring {
            try member.server.launch(flags)
            return try await lastLine(of: member.server)
        }

        private func lastLine(of server: TestServer) async throws -> Substring {
            #expect(await server.waitForEnd(within: .seconds(60)) == 1, "\(server.logTail)")
            return server.logText.split(separator: "\n").last ?? ""
        }

        @Test("the wiped first member of a grown cluster never serves an empty store beside it")
        func firstMember() async throws {
            try await withCluster(1) { cluster in
                let first = cluster[0]
                let second = try await grow(cluster)

                // It creates a new cluster, because the other member is down.
                for member in cluster.members { await member.server.killHard() }
                try first.wipe()
                try await first.server.start()
                try await first.client.put("beside", "1")

                try second.server.launch()
                #expect(try await lastLine(of: first.server).contains("It serves no clients"))
                #expect(try await refusal(of: first).contains("move \(first.dataDirectory)/member away"))

                // The printed remedy. The other member has restarted meanwhile, so it may be stale.
                try files.moveItem(atPath: first.dataDirectory + "/member", toPath: first.dataDirectory + ".kept")
                try first.server.launch()
                try await first.server.waitForLog("the recovery waits for a leader", "only from a partner")
                let consent = [try Binaries.martlet() + "ctl", "member", "accept-data-loss", "--data-dir"]
                #expect(try await Shell.run(consent + [first.dataDirectory]).exitStatus == 0)
                try await first.server.waitUntilServing()

                #expect(try await first.localValue("old") == "1")
                #expect(try await first.localValue("beside") == nil)
            }
        }

        @Test("a disk from before a recovery does not elect a member that lags")
        func oldDisk() async throws {
            try await withCluster(3) { cluster in
                let ahead = cluster[0]
                let behind = cluster[1]
                let member = cluster[2]
                try await surely { try await member.client.put("early", "1") }
                try await cluster.waitUntilEqual()

                await member.server.terminate()
                try files.moveItem(atPath: member.dataDirectory, toPath: member.dataDirectory + ".unmounted")
                try await member.server.start()
                try await member.server.waitForLog("this member votes again")

                // Only two members have the late write, and one of them then returns to its old disk.
                await behind.server.killHard()
                try await surely { try await ahead.client.put("late", "2") }
                for other in [ahead, member] { await other.server.killHard() }

                try member.wipe()
                try files.moveItem(atPath: member.dataDirectory + ".unmounted", toPath: member.dataDirectory)
                for other in [behind, member] { try other.server.launch() }
                try await member.server.waitForLog("from before its last recovery")

                try await ahead.server.start()
                try await member.server.waitUntilServing()
                #expect(try await surely { try await member.client.get("late") }.count == 1)
            }
        }

        @Test("a copy of a member ends, whether it starts after the original or before it", arguments: [false, true])
        func clone(startsFirst: Bool) async throws {
            try await withCluster(3) { cluster in
                let original = cluster[2]
                await original.server.terminate()
                let copy = try TestServer(.martlet)
                try files.copyItem(atPath: original.dataDirectory, toPath: copy.folder.path("data"))

                if !startsFirst { try await original.server.start() }
                try copy.launch(["--heartbeat-interval=50", "--election-timeout=500"])
                if startsFirst {
                    try await copy.waitForLog("peer became active")
                    try original.server.launch()
                }

                #expect(try await lastLine(of: copy).contains("is a copy of that member"))
                try await original.server.waitUntilServing()
                await copy.discard()
            }
        }

        @Test("--force-new-cluster that was left in the settings does not cut the cluster again")
        func forceLeftOn() async throws {
            try await withCluster(1) { cluster in
                let first = cluster[0]
                func restart() async throws {
                    await first.server.terminate()
                    try first.server.launch(["--force-new-cluster"])
                    try await first.server.waitUntilServing()
                }

                try await restart()
                _ = try await grow(cluster)

                try await restart()
                try await first.server.waitForLog("--force-new-cluster is ignored", "other members may run")
                #expect(try await first.findings().contains("force-ignored"))

                // The marker of the last force is lost with the log's directory.
                await first.server.terminate()
                try files.removeItem(atPath: first.dataDirectory + "/member/wal")
                try first.server.launch(["--force-new-cluster"])
                try await first.server.waitForLog("this member votes again")
                try await first.server.waitUntilServing()
                #expect(try await first.client.memberList().members.count == 2)

                // After a start without the flag, it counts again. Nobody then calls the other's files deletable.
                await first.server.terminate()
                try await first.server.start()
                try await restart()
                #expect(try await first.client.memberList().members.count == 1)
                try await cluster[1].server.waitForLog("Keep its data directory")
                #expect(!cluster[1].server.logText.contains("can be deleted"))
            }
        }

        @Test("a forced member of another founding does not remove the members of this one")
        func removalByAnotherFounding() async throws {
            try await withCluster(3) { cluster in
                try await surely { try await cluster[2].client.put("old", "1") }

                for member in cluster.members { await member.server.terminate() }
                for member in cluster.members.prefix(2) {
                    try member.wipe()
                    try member.server.launch()
                }
                try await surely { try await cluster[0].client.put("new", "1") }
                try await surely { try await cluster[1].client.get("new") }

                try cluster[2].server.launch(["--force-new-cluster"])
                for member in cluster.members.prefix(2) { try await member.server.waitForLog("another founding") }
                try await surely { try await cluster[1].client.put("later", "1") }
            }
        }

        @Test("a marker that vanishes is no consent, and two consents lose nothing that a running member has")
        func consent() async throws {
            try await withCluster(3) { cluster in
                let intact = cluster[0]
                let damaged = [cluster[1], cluster[2]]
                try await cluster.waitUntilEqual()
                for number in 0..<10 { try await surely { try await intact.client.put("k\(number)", "1") } }

                for member in damaged { await member.server.killHard() }
                for member in damaged {
                    try files.removeItem(atPath: member.dataDirectory + "/member/wal")
                    try member.server.launch()
                    try await member.server.waitForLog("recovering: this member has lost its log")
                }

                let marker = damaged[0].dataDirectory + "/member/wal/recovering"
                try files.removeItem(atPath: marker)
                try await eventually("the marker is back") { files.fileExists(atPath: marker) }
                #expect(!damaged[0].server.logText.contains("voting without"))

                for member in damaged { await member.server.killHard() }
                for member in damaged {
                    let command = [try Binaries.martlet() + "ctl", "member", "accept-data-loss", "--data-dir"]
                    #expect(try await Shell.run(command + [member.dataDirectory]).exitStatus == 0)
                }
                try cluster.launchAll()

                for member in cluster.members {
                    try await member.server.waitUntilServing()
                    #expect(try await surely { try await member.client.list("k", countOnly: true) }.count == 10)
                }
            }
        }

        @Test("with a CA of its own, a removed member that has kept --force-new-cluster serves no second cluster")
        func forceLeftOnAtRemovedMember() async throws {
            let a = try ManagedHost("a")
            let b = try ManagedHost("b")
            try await a.start("--cluster-init")
            a.kill()
            try await a.start("--force-new-cluster")

            try await b.start("--join", try await a.token())
            try await b.waitUntilVoting()
            try await eventually("a knows b") { try await a.lines("member list").count == 2 }

            for host in [a, b] { host.kill() }
            try await b.start("--force-new-cluster")

            try a.launch(["--force-new-cluster"])
            try await eventually("a ignores the flag") { a.log.contains("--force-new-cluster is ignored") }
            #expect(!a.log.contains("ready to serve client requests"))

            for host in [a, b] { host.remove() }
        }

        @Test("one of two members that has kept --join and its key recovers its store and log from the other")
        func joinLeftOn() async throws {
            let a = try ManagedHost("a")
            let b = try ManagedHost("b")
            try await a.start("--cluster-init")
            let token = try await a.token()
            try await b.start("--join", token)
            try await b.waitUntilVoting()
            _ = try await a.lines("put kept 1")
            try await eventually("a has recorded the pair") {
                try Data(contentsOf: URL(filePath: a.data + "/member/snap/db")).range(of: Data("pair".utf8)) != nil
            }

            b.kill()
            for folder in ["snap", "wal"] { try files.removeItem(atPath: b.data + "/member/" + folder) }
            try await b.start("--join", token)

            try await eventually("b has the key") { try await b.run("get kept").output.contains("kept") }
            for host in [a, b] { host.remove() }
        }

        @Test("with a CA of its own, neither a copied disk nor a wiped founder makes a second cluster")
        func ownAuthority() async throws {
            let a = try ManagedHost("a")
            let b = try ManagedHost("b")
            let copy = try ManagedHost("c")
            try await a.start("--cluster-init")
            a.kill()
            try files.copyItem(atPath: a.data, toPath: copy.data)

            try await a.start("--cluster-init")
            let token = try await a.token()
            #expect(try await copy.refusal("--join", token).contains("contains the data of member a"))

            try await b.start("--join", token)
            try await b.waitUntilVoting()

            a.kill()
            try files.removeItem(atPath: a.data)
            #expect(try await a.refusal("--cluster-init").contains("martletctl member replace a"))
            #expect(!files.fileExists(atPath: a.data + "/pki"))

            for host in [a, b, copy] { host.remove() }
        }
    }
}
