import MartletDiagnosis
import MartletPrimitives
import Testing

/// Tests the thresholds of the diagnosis rules. Tests/Console tests the rules against real broken clusters.
struct ExaminationTests {
    /// Applies `change` to the leader (the first member) of a healthy cluster, and returns the findings.
    private func findings(size: Int = 3, isSetUp: Bool = false, _ change: (inout ObservedMember) -> Void) -> [Finding] {
        var cluster = ClusterReport()
        cluster.members = (1...size).map { number in
            var report = MemberReport()
            report.leader = "1"
            report.commitIndex = 9000
            report.appliedIndex = 9000
            report.store.quotaBytes = 100

            var member = ObservedMember(id: "\(number)", name: "m\(number)", isLearner: false)
            member.responds = true
            member.report = report
            member.clockOffsetSeconds = 0
            return member
        }
        change(&cluster.members[0])

        var examination = Examination(cluster)
        examination.isSetUp = isSetUp
        examination.checkCluster()
        return examination.findings
    }

    @Test(arguments: [1, 3]) func aHistoryThatWentOnElsewhereIsCriticalForAMemberWithoutPeers(size: Int) throws {
        let found = findings(size: size, isSetUp: true) { $0.report?.backups.otherBranch = "2 files" }
        try #require(found.map(\.rule) == ["backup-forked"])
        #expect(found[0].severity == (size == 1 ? .critical : .warning))
    }

    private func rules(size: Int = 3, _ change: (inout ObservedMember) -> Void) -> [String] {
        findings(size: size, change).map(\.rule)
    }

    @Test func quorum() {
        #expect(rules { _ in } == [])
        #expect(rules(size: 1) { _ in } == [])
        #expect(rules(size: 1) { $0.report?.leader = "" } == ["no-leader"])

        #expect(rules(size: 2) { _ in } == ["quorum-at-risk"])
        #expect(rules(size: 2) { $0.responds = false } == ["quorum-lost"])
        #expect(rules(size: 2) { ($0.responds, $0.isLearner) = (false, true) } == ["member-down"])

        #expect(findings { $0.isLearner = true }.map(\.command) == ["martletctl member promote 1"])
        #expect(rules(size: 5) { $0.responds = false } == ["member-down"])
        #expect(findings { ($0.responds, $0.name) = (false, "") }.first?.command == "martletctl member remove 1")
    }

    @Test(arguments: [false, true])
    func remediesSuitTheHost(isSetUp: Bool) {
        let lost = findings(size: 2, isSetUp: isSetUp) { $0.responds = false }
        #expect(lost.first?.remedy.contains(isSetUp ? "invite --replace m1 " : "--force-new-cluster") == true)

        let old = findings(isSetUp: isSetUp) {
            $0.report?.backups.otherHistories = "one"
            $0.report?.backups.otherHistoryIDs = ["ab"]
        }
        #expect(old.map(\.command) == ["martletctl backup remove \(isSetUp ? "" : "PLACE ")--history ab"])
    }

    @Test func aStoreOnlyMemberGetsItsOwnAdvice() throws {
        func found(_ change: (inout ObservedMember) -> Void) -> [Finding] {
            findings(isSetUp: true) {
                $0.isStoreOnly = true
                $0.isContainer = true
                change(&$0)
            }
        }

        #expect(found { _ in }.isEmpty)

        let down = found { $0.responds = false }
        try #require(down.map(\.command) == ["docker restart martlet"])
        #expect(down[0].remedy.contains("invite --store-only"))
        #expect(down[0].problem.hasPrefix("The store-only member m1 does not"))

        let slow = found {
            $0.report?.disk.recentSyncs = 100
            $0.report?.disk.syncP99Seconds = 0.2
        }
        #expect(slow.map(\.severity) == [.note])

        let two = findings(size: 2, isSetUp: true) { $0.report?.access.hasOwnAuthority = true }
        #expect(two.map(\.command) == ["martletctl invite --store-only"])
    }

    @Test func clockThatJumpsAtBootMakesNoBackupOverdue() {
        func isOverdue(after uptime: Double) -> Bool {
            rules {
                $0.report!.time = 9e6
                $0.report!.startTime = 200
                $0.report!.uptimeSeconds = uptime
                $0.report!.backupTime = 100
                $0.report!.backupIntervalSeconds = 60
            }.contains("backup-overdue")
        }

        #expect(!isOverdue(after: 30))
        #expect(isOverdue(after: 300))
    }

    @Test(arguments: [30.0, 300]) func onlyTimeAwakeMakesABackupOverdue(awakeSeconds: Double) {
        let found = rules {
            $0.report?.time = 50_000
            $0.report?.uptimeSeconds = 1000
            $0.report?.backupTime = 100
            $0.report?.backupIntervalSeconds = 60
            $0.report?.backups.awakeSeconds = awakeSeconds
        }

        #expect(found.contains("backup-overdue") == (awakeSeconds > 120))
    }

    @Test(arguments: [[], ["ab"]]) func otherHistorySaysWhatItsRemovalLoses(predecessors: [String]) throws {
        let found = findings {
            $0.report?.backups.otherHistories = "one"
            $0.report?.backups.predecessorIDs = predecessors
        }

        let text = try #require(found.first).consequence
        #expect(text.contains("can never be restored") == predecessors.isEmpty)
        #expect(text.contains("before its restore are in history ab") != predecessors.isEmpty)
    }

    @Test func fullLocationNamesOtherHistoriesAndNoLossWhileChangesArrive() {
        func found(_ rule: String, _ change: (inout MemberReport) -> Void) -> Finding? {
            findings {
                $0.report!.time = 9000
                $0.report!.backupTime = 100
                $0.report!.backupIntervalSeconds = 60
                $0.report?.backups.isLocationFull = true
                change(&$0.report!)
            }.first { $0.rule == rule }
        }

        #expect(found("backup-overdue") { _ in }?.consequence.contains("loses") == true)
        #expect(
            found("backup-overdue") { $0.backupChangesIntervalSeconds = 10 }?.consequence.contains("loses") == false)

        #expect(found("backup-place-full") { _ in }?.remedy.contains("backup remove") == false)
        let shared = found("backup-place-full") { $0.backups.otherHistories = "one" }
        #expect(shared?.remedy.contains("backup remove") == true)
    }

    @Test func repairs() {
        #expect(rules { $0.report?.isRecovering = true } == ["recovering"])

        var cluster = ClusterReport()
        cluster.members = (1...3).map { ObservedMember(id: "\($0)", name: "m\($0)", isLearner: false) }
        var report = MemberReport()
        report.leader = "1"
        report.peerRepairs = [PeerRepair(member: "3", receivedBytes: 0)]
        for index in 0..<2 {
            cluster.members[index].responds = true
            cluster.members[index].report = report
        }

        var examination = Examination(cluster)
        examination.checkCluster()
        #expect(examination.findings.map(\.rule) == ["repairing"])

        // One member is down, and one does not vote.
        report.leader = ""
        report.peerRepairs = []
        for index in 0..<2 { cluster.members[index].report = report }
        cluster.members[1].report?.isRecovering = true

        examination = Examination(cluster)
        examination.checkCluster()
        #expect(examination.findings.map(\.rule) == ["recovering", "quorum-lost"])
    }

    @Test func stalledEntries() {
        #expect(rules { $0.report?.isCommitStalled = true } == ["entries-stall"])
        #expect(rules { ($0.report!.isCommitStalled, $0.report!.isRecovering) = (true, true) } == ["recovering"])
    }

    @Test func peerPort() {
        #expect(rules { $0.report?.peerPortGap = PeerPortGap.sharedAuthority.rawValue } == ["peer-port-open"])
        #expect(rules { $0.report?.peerPortGap = "of a later version" } == [])
    }

    @Test func slowAnswerIsNoClockDifference() {
        #expect(rules { $0.compareClock(110, asked: 100, responded: 110) } == [])
        #expect(rules { $0.compareClock(112, asked: 100, responded: 110) } == ["clocks-apart"])
    }

    @Test func slowLeaderHandsOver() {
        #expect(rules { $0.report?.disk.syncP99Seconds = 1 } == [])

        let slow = findings {
            $0.report?.disk.syncP99Seconds = 1
            $0.report?.disk.recentSyncs = 20
        }
        #expect(slow.map(\.command) == ["martletctl move-leader 2"])
    }

    @Test func weightDecidesTheOrder() {
        let found = rules {
            $0.report?.version = "other"
            $0.report?.appliedIndex = 0
            $0.report?.recentLeaderChanges = 4
            $0.report?.store.usedBytes = 80
            $0.report?.disk.busySeconds = 6
            $0.report?.alarms = [AlarmReport(member: "2", kind: "CORRUPT")]
        }

        #expect(found == ["corrupt", "disk-stalled", "quota", "frequent-elections", "member-lags", "versions-differ"])
    }

    @Test(arguments: [(1, ["1"], false), (3, ["1"], true), (3, ["1", "2"], false)])
    func corruptMemberIsReplacedOnlyBesideSoundMajority(size: Int, named: [String], isReplaced: Bool) {
        let found = findings(size: size) { $0.report?.alarms = named.map { AlarmReport(member: $0, kind: "CORRUPT") } }
        #expect(found.map { $0.command.hasPrefix("martletctl member remove") } == named.map { _ in isReplaced })
        #expect(found.map { $0.remedy.contains("save a copy of its data") } == named.map { _ in isReplaced })
    }

    @Test(arguments: [(40, false), (41, true)])
    func continuousBackupMayLagThreeIntervalsAndTenSeconds(lag: Int, isFound: Bool) {
        let found = rules {
            $0.report?.backupChangesIntervalSeconds = 10
            $0.report?.backupLagSeconds = lag
        }

        #expect(found == (isFound ? ["backup-lags"] : []))
    }

    @Test func fullDiskIsNoFullQuota() {
        let found = rules {
            $0.report?.disk.isFull = true
            $0.report?.alarms = [AlarmReport(member: "1", kind: "NOSPACE")]
        }

        #expect(found == ["disk-space"])
    }

    @Test(arguments: [1 << 20, 700 << 20]) func fullDiskNamesItsHistory(historyBytes: Int) {
        let found = findings {
            $0.report?.disk.isFull = true
            $0.report?.store.usedBytes = historyBytes + (1 << 20)
            $0.report?.store.historyBytes = historyBytes
        }

        let command = found.first { $0.rule == "disk-space" }?.command ?? ""
        #expect(command.hasPrefix(historyBytes > 1 << 20 ? "martletctl compaction" : "df -h"))
    }

    @Test(arguments: [(20 << 20, "df -h"), (900 << 20, "martletctl defrag --cluster")])
    func defragmentationIsAdvisedOnlyForTheStoresOwnPages(fileBytes: Int, command: String) {
        let found = findings {
            $0.report?.disk.freeBytes = 300 << 20
            $0.report?.store.fileBytes = fileBytes
            $0.report?.store.fileInUseBytes = 5 << 20
        }

        #expect(found.first { $0.rule == "disk-space" }?.command == command)
    }

    @Test func forgedReportsDoNotTrap() throws {
        let text = """
            {"unknown":[{}],"leader":"1","time":1e308,"startTime":-1e308,"commitIndex":\(Int.max),
            "backupIntervalSeconds":\(Int.max),"certificates":[{}],
            "store":{"usedBytes":\(Int.max),"quotaBytes":1,"leases":\(Int.max),"oldVersions":\(Int.max),
            "compactRevision":1}}
            """

        let report = try MemberReport(json: Array(text.utf8))
        #expect(rules { $0.report = report }.contains("quota"))

        #expect(throws: JSONError.self) { try MemberReport(json: Array(#"{"appliedIndex":-1}"#.utf8)) }
    }

    @Test func keyTextKeepsAllBytes() {
        let key = Bytes(Array(0...255))
        #expect(KeyText.decode(KeyText.encode(key)) == key)
    }
}
