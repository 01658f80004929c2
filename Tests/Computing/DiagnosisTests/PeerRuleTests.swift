import MartletDiagnosis
import Testing

/// Tests the advice for members that cannot connect to each other.
struct PeerRuleTests {
    /// The first finding for three members, of which m1 cannot connect to m2.
    private func finding(_ reason: String, responds: Bool) -> Finding? {
        var cluster = ClusterReport()
        cluster.members = (1...3).map { ObservedMember(id: "\($0)", name: "m\($0)", isLearner: false) }

        var report = MemberReport()
        report.leader = "1"
        report.peerFailures = [PeerFailure(member: "2", reason: reason)]
        cluster.members[0].responds = true
        cluster.members[0].report = report
        cluster.members[1].responds = responds
        cluster.members[2].responds = true

        var examination = Examination(cluster)
        examination.checkCluster()
        return examination.findings.first
    }

    @Test(
        "only a member that may be stopped is to be restarted",
        arguments: [
            ("connection error: connection refused", "disk is lost"), ("TLS: no handshake within 5 s", "disk is lost"),
            ("TLS: remote error: tls: unknown ca", "--peer-trusted-ca-file"),
            ("cluster ID mismatch: the caller's is 1", "--initial-cluster-token"),
        ])
    func silentMember(reason: String, remedy: String) throws {
        let found = try #require(finding(reason, responds: false))

        #expect(found.consequence.hasSuffix(" m1 cannot connect to m2: \(reason)."))
        #expect(found.remedy.contains(remedy))
        #expect(found.command.hasPrefix("systemctl") == (remedy == "disk is lost"))
    }

    @Test func twoRunningMembers() throws {
        let found = try #require(finding("connection error: timed out", responds: true))
        #expect(found.rule == "peers-apart")
        #expect(found.remedy.contains("firewall"))
    }

    @Test(
        "only the member that the leader names is catching up",
        arguments: [("3", "catching-up"), ("2", "quorum-at-risk")])
    func catchingUp(id: String, rule: String) {
        var report = MemberReport()
        report.leader = "1"
        report.peersCatchingUp = [id]

        var cluster = ClusterReport()
        cluster.members = (1...3).map { ObservedMember(id: "\($0)", name: "m\($0)", isLearner: false) }
        cluster.members[0].report = report
        cluster.members[0].responds = true
        cluster.members[1].responds = true

        var examination = Examination(cluster)
        examination.checkCluster()
        #expect(examination.findings.map(\.rule) == [rule])
    }
}
