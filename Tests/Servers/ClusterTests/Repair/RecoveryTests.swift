import Foundation
import MartletClient
import MartletEtcdAPI
import MartletServerProcesses
import MartletTestSupport
import Testing

extension ClusterTests {
    /// A member that has lost its log votes again only when it cannot undo an acknowledged write.
    @Suite("members that have lost their log") struct RecoveryTests {
        enum Loss: CaseIterable { case flippedBit, logFolder, logAndStore, everything }

        private func cause(_ loss: Loss, at member: TestMember) throws {
            let files = FileManager.default
            let log = member.dataDirectory + "/member/wal"
            switch loss {
            case .logFolder: try files.removeItem(atPath: log)
            case .everything: try member.wipe()
            case .flippedBit, .logAndStore:
                let name = try #require(files.contentsOfDirectory(atPath: log).first { $0.hasSuffix(".wal") })
                let file = try FileHandle(forUpdating: URL(filePath: log + "/" + name))
                var start = try #require(try file.read(upToCount: 1024))
                start[540] ^= 1
                try file.seek(toOffset: 0)
                try file.write(contentsOf: start)
                if loss == .logAndStore { try files.removeItem(atPath: member.dataDirectory + "/member/snap/db") }
            }
        }

        /// Leaves a write that only the members 0 and 2 have acknowledged. Then wipes 2, and starts it before 1.
        private func loseMajority(of cluster: TestCluster) async throws {
            try await surely { try await cluster[0].client.put("early", "1") }
            try await cluster.waitUntilEqual()

            await cluster[1].server.terminate()
            try await surely { try await cluster[0].client.put("late", "2") }

            await cluster[0].server.killHard()
            await cluster[2].server.killHard()
            try cluster[2].wipe()
            try cluster[2].server.launch()
            try await cluster[2].server.waitForLog("opened the data directory")
            try cluster[1].server.launch()
            try await cluster[2].server.waitForLog("the recovery waits for a leader")
        }

        @Test("a member recovers by itself, and then counts for the majority", arguments: Loss.allCases)
        func recovers(_ loss: Loss) async throws {
            try await withCluster(3) { cluster in
                try await surely { try await cluster[0].client.put("before", "1") }
                try await cluster.waitUntilEqual()
                let note = cluster[2].dataDirectory + "/member/wal/repair.note"
                try await eventually("the member knows its peers") { FileManager.default.fileExists(atPath: note) }

                await cluster[2].server.terminate()
                try cause(loss, at: cluster[2])
                try await cluster[2].server.start()
                try await cluster[2].server.waitForLog("this member votes again")

                await cluster[0].server.terminate()
                try await surely { try await cluster[2].client.put("after", "2") }
                #expect(try await cluster[2].localValue("before") == "1")
            }
        }

        @Test("a wiped member does not elect one that lags")
        func waits() async throws {
            try await withCluster(3) { cluster in
                try await loseMajority(of: cluster)

                try await cluster[0].server.start()

                for member in [cluster[1], cluster[2]] {
                    try await member.server.waitUntilServing()
                    #expect(try await surely { try await member.client.get("late") }.count == 1)
                }
            }
        }

        @Test("the operator accepts the loss with one command")
        func acceptsLoss() async throws {
            try await withCluster(3) { cluster in
                try await loseMajority(of: cluster)
                let martletctl = try Binaries.martlet() + "ctl"
                let command = ["member", "accept-data-loss", "--data-dir"]

                // The command refuses a member that is not recovering.
                #expect(
                    try await cluster[0].server.etcdctl(command + [cluster[1].dataDirectory], program: martletctl)
                        .exitStatus == 1)

                #expect(
                    try await cluster[0].server.etcdctl(command + [cluster[2].dataDirectory], program: martletctl)
                        .exitStatus == 0)

                try await cluster[2].server.waitUntilServing()
                #expect(try await surely { try await cluster[2].client.get("early") }.count == 1)
                #expect(try await surely { try await cluster[2].client.get("late") }.count == 0)
            }
        }
    }
}
