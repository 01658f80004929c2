import Foundation
import MartletClient
import MartletEtcdAPI
import MartletServerProcesses
import MartletTestSupport
import Testing

extension ClusterTests {
    /// Crosses the stalls of disks with all verdicts on health. A real write is the judge.
    @Suite("verdicts on health", .needs("a C compiler") { await SlowDisk.isAvailable })
    struct HealthVerdicts {
        enum Disk: String, CaseIterable {
            case log = "/member/wal"
            case store = "/member/snap"
        }

        enum Victims: CaseIterable {
            case onlyMember, follower, leader, twoFollowers, leaderAndFollower, all

            var clusterSize: Int { if self == .onlyMember { 1 } else { 3 } }

            func among(_ leader: TestMember, _ followers: [TestMember]) -> [TestMember] {
                switch self {
                case .onlyMember, .leader: [leader]
                case .follower: [followers[0]]
                case .twoFollowers: followers
                case .leaderAndFollower: [leader, followers[0]]
                case .all: [leader] + followers
                }
            }
        }

        /// A stall of the store shows only after a minute, so the tiers run one of those.
        static var faults: [(Disk, Victims)] {
            let all: [(Disk, Victims)] = Disk.allCases.flatMap { disk in Victims.allCases.map { (disk, $0) } }
            return all.filter { disk, victims in Soak.isOn || disk == .log || victims == .leader }
        }

        private static let checks = ["/health", "Status", "metrics", "endpoint health"]

        @Test("a member is unhealthy if no write commits or its own disk stalls", arguments: faults)
        func crossed(disk: Disk, victims: Victims) async throws {
            try await withCluster(victims.clusterSize, TestCluster.rareElections, hasSlowDisks: true) { cluster in
                let (leader, followers) = try await cluster.roles()
                let stalled = victims.among(leader, followers)
                let isMinority = 2 * stalled.count < victims.clusterSize
                let keepsQuorum = disk == .store || isMinority

                for member in stalled { try member.slowDisk?.set(sync: .seconds(3600), only: disk.rawValue) }
                #expect(try await commitsWrite(leader, patient: keepsQuorum) == keepsQuorum)
                // A compaction makes the stores commit at once.
                if disk == .store { try await compact(leader) }
                for member in stalled { try await waitForStall(of: disk, at: member) }

                for member in cluster.members {
                    let isHealthy = keepsQuorum && !stalled.contains { $0 === member }
                    try await expect(Self.checks, at: member, isHealthy: isHealthy)
                    // The doctor also judges the cluster, and counts on no member with a stalled store.
                    try await expect(["doctor"], at: member, isHealthy: isHealthy && isMinority)
                    for path in ["/livez", "/health?serializable=true"] {
                        #expect(try await passes(path, at: member), "\(path)")
                    }

                    // With two stalled disks, readiness depends on who leads.
                    guard keepsQuorum || stalled.count == victims.clusterSize else { continue }
                    #expect(try await passes("/readyz", at: member))
                }

                for member in stalled { try member.slowDisk?.reset() }
                try await surely { try await leader.client.put("after", "1") }
                for member in cluster.members {
                    try await expect(Self.checks + ["doctor"], at: member, isHealthy: true)
                }
            }
        }

        @Test("slow disks that are never idle stay healthy")
        func slowDisks() async throws {
            try await withCluster(3, TestCluster.rareElections, hasSlowDisks: true) { cluster in
                let leader = try await cluster.leader()
                for member in cluster.members { try member.slowDisk?.set(sync: .milliseconds(500)) }

                try await forEach(0..<24, atOnce: 3) { number in
                    _ = try await leader.client.put("slow", "1")
                    let errors = try await cluster[number % 3].client.status().errors
                    #expect(errors == [])
                }
            }
        }

        @Test("the doctor remembers repeated stalls, and takes no pause of the process for one", .soak)
        func repeatedStallsInRealTime() async throws {
            try await withCluster(1, hasSlowDisks: true) { cluster in
                let member = cluster[0]
                func stall(while action: () async throws -> Void) async throws {
                    try member.slowDisk?.set(sync: .seconds(3600))
                    #expect(try await !commitsWrite(member, patient: false))
                    try await action()
                    try member.slowDisk?.reset()
                    try await surely { try await member.client.put("after", "1") }
                }

                try await stall {
                    member.server.signal(SIGSTOP)
                    try await Task.sleep(for: .seconds(8))
                    member.server.signal(SIGCONT)
                }
                for count in 1...2 {
                    #expect(try await !member.findings().contains("repeated-stalls"))
                    try await stall {
                        try await eventually("the stall is logged") {
                            member.server.logText.ranges(of: "the disk of the log does not respond").count >= count
                        }
                        try await Task.sleep(for: .seconds(5))
                    }
                }

                try await eventually("the doctor tells") { try await member.findings().contains("stalled 2 times") }
            }
        }

        // MARK: Steps

        /// - Parameter patient: false if the write is expected to hang.
        private func commitsWrite(_ member: TestMember, patient: Bool) async throws -> Bool {
            if patient { return (try? await member.client.put("k", "1")) != nil }

            let port = member.server.clientPort
            let revision = try await member.client.status().header.revision
            let client = try member.server.client(timeoutSeconds: 1)
            try await eventually("the write has reached the member") {
                _ = try? await client.put("k", "1")
                return try await HTTPProbe.metric(port: port, "etcd_server_proposals_pending") > 0
            }
            await client.close()
            return try await member.client.status().header.revision > revision
        }

        private func compact(_ member: TestMember) async throws {
            let revision = try await member.client.put("k", "2")
            #expect(try await martletctl(member, "compaction", "\(revision)").exitStatus == 0)
        }

        private func waitForStall(of disk: Disk, at member: TestMember) async throws {
            let text = "the disk of the \(disk) does not respond"
            try await eventually("\(member.name) names its \(disk)", within: .seconds(120)) {
                try await Task.sleep(for: .milliseconds(200))
                return try await member.client.status().errors.contains(text)
            }
            try await member.server.waitForLog(text)
        }

        private func expect(_ checks: [String], at member: TestMember, isHealthy: Bool) async throws {
            for check in checks {
                try await eventually("\(check) finds \(member.name) healthy: \(isHealthy)") {
                    if try await passes(check, at: member) == isHealthy { return true }

                    try await Task.sleep(for: .milliseconds(200))
                    return false
                }
            }
        }

        private func passes(_ check: String, at member: TestMember) async throws -> Bool {
            let port = member.server.clientPort
            switch check {
            case "Status": return try await member.client.status().errors.isEmpty
            case "endpoint health": return try await martletctl(member, "endpoint", "health").exitStatus == 0
            case "metrics":
                let page = try await HTTPProbe.get(port: port, "/metrics").body
                return !page.contains("_stalled 1\n") && page.contains("\netcd_server_has_leader 1\n")
            case "doctor":
                let findings = try await member.findings()
                let faults = ["quorum-lost", "no-leader", "entries-stall", "disk of \(member.name) has not responded"]
                return findings.contains("members answer") && !faults.contains { findings.contains($0) }
            default: return try await HTTPProbe.get(port: port, check).status == 200
            }
        }

        private func martletctl(_ member: TestMember, _ words: String...) async throws -> Shell.Result {
            try await Shell.run([try Binaries.martlet() + "ctl", "--endpoints", member.server.endpoint] + words)
        }
    }
}
