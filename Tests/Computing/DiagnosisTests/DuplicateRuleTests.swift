import MartletDiagnosis
import Testing

/// Tests the rule for a member that runs on two machines.
struct DuplicateRuleTests {
    private func findings(_ duplicates: [DuplicateMember]) -> [Finding] {
        var report = MemberReport()
        report.leader = "1"
        report.start.duplicates = duplicates

        var cluster = ClusterReport()
        cluster.members = (1...3).map { number in
            var member = ObservedMember(
                id: "\(number)", name: "m\(number)", isLearner: false, peerURLs: ["https://m\(number):2380"],
                clientURLs: [])
            member.report = report
            return member
        }

        var examination = Examination(cluster)
        examination.checkCluster()
        return examination.findings.filter { $0.rule == "duplicate-member" }
    }

    @Test func theReportsOfAllPeersGiveOneFindingThatNamesBothMachines() {
        let duplicate = DuplicateMember(id: "3", formerURL: "https://old:2380", recordedURL: "https://m3:2380")
        let expected = "m3 has moved to https://m3:2380, but was also started on its old machine, https://old:2380."
        #expect(findings([duplicate]).map(\.problem) == [expected])
        #expect(findings([]).isEmpty)
    }

    @Test func aMemberThatHasMovedBackIsNotToldToStop() {
        let duplicate = DuplicateMember(id: "3", formerURL: "https://m3:2380", recordedURL: "https://new:2380")
        #expect(findings([duplicate]).isEmpty)
    }
}
