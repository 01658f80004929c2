import Diagnosis
import Testing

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
        for index in 0..<3 { cluster.members[index].answers = index < 2 || hasJoined }
        var examination = Examination(cluster)
        examination.checkCluster()
        #expect(examination.findings.contains { $0.rule == "stranger-dials" } != hasJoined)
    }
}
