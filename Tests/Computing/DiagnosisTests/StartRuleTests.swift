import MartletDiagnosis
import Testing

/// Tests the rules for strangers, split clusters and members that were started from a copy.
struct StartRuleTests {
    @Test(arguments: [false, true]) func aCallerThatHasJoinedIsNoStranger(hasJoined: Bool) {
        var cluster = ClusterReport()
        cluster.members = (1...3).map { number in
            ObservedMember(
                id: "\(number)", name: "m\(number)", isLearner: false, peerURLs: ["https://m\(number):2380"],
                clientURLs: [])
        }

        var report = MemberReport()
        report.leader = "1"
        report.start.strangers = ["member 7 at https://m3:2380 of another cluster, c2"]
        cluster.members[0].report = report
        for index in 0..<3 { cluster.members[index].responds = index < 2 || hasJoined }

        var examination = Examination(cluster)
        examination.checkCluster()
        #expect(examination.findings.contains { $0.rule == "stranger-dials" } != hasJoined)
    }

    private func findings(responding: Int, rivals: [SplitClusterMember] = [], besideK3s: [String] = []) -> [Finding] {
        var cluster = ClusterReport()
        cluster.members = (1...3).map { ObservedMember(id: "\($0)", name: "m\($0)", isLearner: false) }

        var report = MemberReport()
        report.leader = "1"
        report.start.rivals = rivals
        cluster.members[0].report = report
        for index in 0..<3 { cluster.members[index].responds = index < responding }

        var examination = Examination(cluster)
        examination.isSetUp = true
        examination.silentBesideK3s = besideK3s
        examination.checkCluster()
        return examination.findings
    }

    @Test func aSplitIsCriticalAndNamesBothSides() throws {
        #expect(!findings(responding: 3).contains { $0.rule == "cluster-split" })

        let rival = SplitClusterMember(name: "copy", place: "https://copy:2380", kinship: "descendant")
        let finding = try #require(findings(responding: 3, rivals: [rival]).first { $0.rule == "cluster-split" })
        #expect(finding.severity == .critical)
        #expect(finding.problem.hasPrefix("m1 and copy at https://copy:2380"))
    }

    @Test(arguments: [[], ["3"]]) func aSilentMemberBesideItsK3sMayBeAnOldImage(besideK3s: [String]) throws {
        let finding = try #require(findings(responding: 2, besideK3s: besideK3s).first { $0.isOf(.quorumAtRisk) })
        #expect(finding.consequence.contains("disk image from before it had peers") == !besideK3s.isEmpty)
    }

    @Test func aMemberThatIsCutOffIsNotToldToReplaceTheMajority() throws {
        let finding = try #require(findings(responding: 1).first { $0.rule == "quorum-lost" })
        #expect(finding.remedy.contains("cut off"))
        #expect(!finding.remedy.contains("--replace"))
    }
}
