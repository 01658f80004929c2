import MartletDiagnosis
import Testing

/// Tests the rules for certificates and addresses on three healthy members that dial each other.
struct AccessRuleTests {
    private var cluster = ClusterReport()

    init() {
        let urls = (1...3).map { "https://h\($0):2380" }
        cluster.members = (1...3).map { number in
            var member = ObservedMember(
                id: "\(number)", name: "m\(number)", isLearner: false, peerURLs: [urls[number - 1]],
                clientURLs: ["https://h\(number):2379"])

            var report = MemberReport()
            report.leader = "1"
            report.appliedIndex = 10
            report.access.hasOwnAuthority = true
            report.access.givenPeerURLs = member.peerURLs
            report.access.dialledURLs = urls.filter { !member.peerURLs.contains($0) }

            member.responds = true
            member.report = report
            return member
        }
    }

    private func findings(dead: [String] = [], _ change: (inout ObservedMember) -> Void = { _ in }) -> [Finding] {
        var cluster = cluster
        change(&cluster.members[2])

        var examination = Examination(cluster)
        examination.checkCluster()
        let all = cluster.members.flatMap { $0.clientURLs + $0.peerURLs }
        examination.checkRecordedURLs(
            failures: Dictionary(uniqueKeysWithValues: dead.map { ($0, "timed out") }),
            reached: Set(all).subtracting(dead))
        return examination.findings
    }

    @Test("a firewall before the peer ports and a stale flag are no problem while the members dial each other")
    func healthy() {
        #expect(findings(dead: cluster.members.flatMap(\.peerURLs)).isEmpty)

        let stale = findings { $0.report?.access.givenPeerURLs = ["https://earlier:2380"] }
        #expect(stale.isEmpty)
    }

    @Test func deadPeerURL() throws {
        let closed = findings(dead: ["https://h3:2380"]) { $0.report?.access.borrowers = ["1", "2"] }
        try #require(closed.map(\.rule) == ["peer-url-dead"])
        #expect(closed[0].remedy.contains("firewall"))

        let moved = findings {
            $0.report?.access.borrowers = ["1"]
            $0.report?.access.givenPeerURLs = ["https://new:2380"]
        }
        #expect(moved.map(\.command) == ["martletctl member update 3 --peer-urls=https://new:2380"])

        #expect(findings(dead: ["https://second:2380"]) { $0.peerURLs.append("https://second:2380") }.count == 1)
    }

    @Test("a dead client URL is a warning, unless this host reaches none")
    func deadClientURL() {
        #expect(findings(dead: ["https://h3:2379"]).map(\.severity) == [.warning])
        #expect(findings(dead: cluster.members.flatMap(\.clientURLs)).map(\.severity) == [.note, .note, .note])
    }

    @Test("a member that answers but takes no part is named")
    func absent() {
        #expect(findings { $0.report?.leader = "" }.map(\.rule) == ["member-apart"])
        #expect(findings { $0.report?.appliedIndex = 0 }.map(\.rule) == ["member-apart"])
        #expect(findings { $0.isLearner = true }.map(\.rule).contains("learner-waits"))
    }

    @Test("a client's name does not get into a command unless it is plain")
    func clientName() {
        for (name, word) in [("apiserver", "apiserver"), ("a; reboot", "NAME"), ("--help", "NAME")] {
            let found = findings {
                $0.report?.access.expiringClients = [
                    ClientCertificateReport(name: name, address: "", endTime: 20 * 86_400)
                ]
            }

            #expect(found.map(\.command) == ["martletctl certificate issue \(word) --out-dir DIRECTORY --renew"])
            #expect(found.map(\.severity) == [.warning])
        }
    }

    @Test func silentMemberThatOnlyAHintReachesHasMoved() {
        var cluster = cluster
        cluster.members[1].responds = false
        cluster.members[1].report = nil
        func commands() -> [String] {
            var examination = Examination(cluster)
            examination.checkCluster()
            return examination.findings.filter { $0.rule == "peer-url-dead" }.map(\.command)
        }
        #expect(commands().isEmpty)

        cluster.members[2].report?.access.dialledURLs = ["https://h1:2380", "https://new:2380"]
        #expect(commands() == ["martletctl member update 2 --peer-urls=https://new:2380"])

        // A member that cannot connect to the silent one has that URL from an attempt of long ago.
        cluster.members[2].report?.peerFailures = [PeerFailure(member: "2", reason: "connection refused")]
        #expect(commands().isEmpty)
    }

    @Test("an address that the host lacks explains a dead URL, and is no problem while the URL works")
    func lostAddress() {
        let urls = ["https://h3:2380", "https://h3:2379"]
        let forwarded = findings { $0.report?.access.foreignURLs = urls }
        #expect(forwarded.isEmpty)

        let lost = findings(dead: urls) {
            $0.report?.access.foreignURLs = urls
            $0.report?.access.borrowers = ["1", "2"]
        }
        #expect(lost.map(\.rule) == ["peer-url-dead", "client-url-dead"])
        for finding in lost {
            #expect(finding.remedy.contains("new address"))
            #expect(!finding.remedy.contains("firewall"))
        }
    }
}
