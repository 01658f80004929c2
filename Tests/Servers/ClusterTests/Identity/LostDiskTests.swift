import Foundation
import MartletClient
import MartletEtcdAPI
import MartletServerProcesses
import MartletTestSupport
import Testing

extension ClusterTests {
    /// Tests realistic cases of disks that have lost acknowledged data.
    @Suite("lost disks") struct LostDisks {
        @Test("an intact member does not join members that formed a new cluster with the same flags")
        func foundedAnew() async throws {
            try await withCluster(3) { cluster in
                try await surely { try await cluster[0].client.put("old", "1") }
                try await cluster.waitUntilEqual()

                let intact = cluster[2]
                for member in cluster.members { await member.server.killHard() }
                for member in [cluster[0], cluster[1]] {
                    try member.wipe()
                    try member.server.launch()
                }
                for member in [cluster[0], cluster[1]] { try await member.server.waitUntilServing() }
                try await surely { try await cluster[0].client.put("new", "1") }

                try intact.server.launch()
                let status = await intact.server.waitForEnd(within: .seconds(30))
                #expect(status == 1, "\(intact.server.logTail)")
                let log = intact.server.logText
                #expect(log.contains("bootstrapped again with the same members"), "\(intact.server.logTail)")
                #expect(log.contains("--force-new-cluster --listen-peer-urls"))
                #expect(!log.contains("rawValue"))
                #expect(try await cluster[1].client.get("new").count == 1)

                // The error message promises that the data still exists.
                let elsewhere = "http://127.0.0.1:\(try FreePorts.next())"
                try intact.server.launch(["--force-new-cluster", "--listen-peer-urls", elsewhere])
                try await intact.server.waitUntilServing()
                #expect(try await intact.localValue("old") == "1")
            }
        }

        @Test("an intact member does not follow members that came back with old copies of their data directories")
        func oldCopies() async throws {
            try await withCluster(3) { cluster in
                try await surely { try await cluster[0].client.put("old", "1") }
                try await cluster.waitUntilEqual()

                let restored = [cluster[0], cluster[1]]
                let intact = cluster[2]
                let files = FileManager.default
                for member in cluster.members { await member.server.killHard() }
                for member in restored {
                    try files.copyItem(atPath: member.dataDirectory, toPath: member.dataDirectory + ".copy")
                }

                try cluster.launchAll()
                for value in 1...3 { try await surely { try await intact.client.put("lost", "\(value)") } }
                try await cluster.waitUntilEqual()

                for member in cluster.members { await member.server.killHard() }
                for member in restored {
                    try member.wipe()
                    try files.moveItem(atPath: member.dataDirectory + ".copy", toPath: member.dataDirectory)
                    try member.server.launch()
                }
                for value in 1...3 { try await surely { try await restored[0].client.put("new", "\(value)") } }

                try intact.server.launch()
                let status = await intact.server.waitForEnd(within: .seconds(30))
                #expect(status == 1, "\(intact.server.logTail)")
                #expect(intact.server.logText.contains("have lost writes that were acknowledged"))
                #expect(try await restored[1].client.get("lost").count == 0)
            }
        }
    }
}
