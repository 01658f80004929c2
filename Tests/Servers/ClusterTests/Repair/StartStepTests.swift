import Foundation
import MartletClient
import MartletEtcdAPI
import MartletMemberCore
import MartletServerProcesses
import MartletTestSupport
import Testing

extension ClusterTests {
    /// The simulator has a shell of its own. This suite takes the server's shell through every step of the plan.
    @Suite("the steps of a start") struct StartSteps {
        private let files = FileManager.default
        private static let flags = ["--log-level=debug"]

        private func steps(of member: TestMember) -> Set<StartStep.Kind> {
            let log = member.server.logText
            return Set(StartStep.Kind.allCases.filter { log.contains("\"step\":\"\($0.rawValue)\"") })
        }

        /// A member with peers asks who is at its address before each of these repairs.
        private func repair(_ cluster: TestCluster) async throws -> Set<StartStep.Kind> {
            let member = cluster[2]
            let folder = member.dataDirectory + "/member"
            let old = member.dataDirectory + ".old"
            try await surely { try await member.client.put("k", "1") }
            try await cluster.waitUntilEqual()

            var reached = steps(of: member)
            func restart(after mishap: () throws -> Void) async throws {
                try await eventually("the member has its note, and votes") {
                    files.fileExists(atPath: folder + "/wal/repair.note")
                        && !files.fileExists(atPath: folder + "/wal/recovering")
                }

                await member.server.terminate()
                try mishap()
                try await member.server.start()

                #expect(try await surely { try await member.client.get("k") }.count == 1)
                reached.formUnion(steps(of: member))
            }

            // The store is lost.
            try await restart {
                try files.copyItem(atPath: folder, toPath: old)
                try files.removeItem(atPath: folder + "/snap/db")
            }

            // The log is lost.
            try await restart { try files.removeItem(atPath: folder + "/wal") }

            // The store is lost, and the log is overwritten.
            try await restart {
                try files.removeItem(atPath: folder + "/snap/db")
                for name in try files.contentsOfDirectory(atPath: folder + "/wal") where name.hasSuffix(".wal") {
                    try Data(repeating: 1, count: 4096).write(to: URL(filePath: folder + "/wal/" + name))
                }
            }

            // An old copy of the directory comes back.
            try await restart {
                try files.removeItem(atPath: folder)
                try files.moveItem(atPath: old, toPath: folder)
            }
            return reached
        }

        /// Two hosts are installed anew while the third still runs, so they wait for its data until it is empty too.
        private func reinstall(_ cluster: TestCluster) async throws -> Set<StartStep.Kind> {
            let anew = ["--initial-cluster-token=second"]
            for member in cluster.members.prefix(2) { await member.server.killHard() }
            try await eventually("the old cluster has no leader") { await cluster[2].status()?.leader == 0 }

            for member in cluster.members {
                await member.server.killHard()
                try member.wipe()
                try member.server.launch(anew)
                if member !== cluster[2] {
                    try await member.server.waitForLog("waiting for a snapshot from the cluster")
                }
            }

            try await cluster.waitUntilServing()
            #expect(try await surely { try await cluster[0].client.get("k") }.count == 0)
            return steps(of: cluster[0])
        }

        /// A single member is converted, grows, is wiped, and is forced.
        private func displace(_ cluster: TestCluster) async throws -> Set<StartStep.Kind> {
            let first = cluster[0]
            var reached = steps(of: first)
            func start(_ flags: [String] = []) async throws {
                try first.server.launch(flags)
                try await first.server.waitUntilServing()
                reached.formUnion(steps(of: first))
                await first.server.terminate()
            }

            try await first.client.put("k", "1")
            await first.server.terminate()
            let export = [try Binaries.martlet() + "ctl", "migrate", "to-etcd", "--data-dir", first.dataDirectory]
            #expect(try await Shell.run(export).exitStatus == 0)
            try await start()

            try await first.server.start()
            let second = try await cluster.newcomer()
            try await cluster.add(second, through: first)
            try await second.server.start()

            for member in cluster.members { await member.server.terminate() }
            try first.wipe()
            try await first.server.start()
            try second.server.launch()
            #expect(await first.server.waitForEnd(within: .seconds(60)) == 1)
            reached.formUnion(steps(of: first))

            for flags in [["--force-new-cluster"], ["--force-new-cluster"], []] { try await start(flags) }
            return reached
        }

        @Test("real processes take every step")
        func everyStep() async throws {
            let ofThree = try await withCluster(3, Self.flags) { try await repair($0).union(reinstall($0)) }
            let ofOne = try await withCluster(1, Self.flags) { try await displace($0) }

            #expect(Set(StartStep.Kind.allCases).subtracting(ofThree).subtracting(ofOne) == [])
        }
    }
}
