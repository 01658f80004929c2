import MartletDiagnosis
import Testing

/// Tests the memory of stalls, and the rules for stalled disks.
@Suite struct StallTests {
    /// A member that samples its disk twice a second.
    private struct Machine {
        var history = StallHistory()
        var loggedStalls = 0
        private var now = 1000.0

        mutating func pass(seconds: Double, busySeconds: Double = 0) {
            now += seconds
            if history.sample(busySeconds: busySeconds, now: now) { loggedStalls += 1 }
        }

        /// Runs one operation of the disk. The machine sleeps at its beginning.
        mutating func operate(seconds: Double, sleepSeconds: Double = 0) {
            pass(seconds: 0.5)
            pass(seconds: sleepSeconds + 0.1, busySeconds: sleepSeconds)
            for age in stride(from: 0.5, through: seconds, by: 0.5) {
                pass(seconds: 0.5, busySeconds: sleepSeconds + age)
            }
            pass(seconds: 0.5)
        }
    }

    @Test func onlyLongStallsCount() {
        var machine = Machine()
        for seconds in [3.0, 3, 3, 12, 6, 8] { machine.operate(seconds: seconds) }

        #expect(machine.history.count == 2)
        #expect(machine.history.longestSeconds == 12)
        #expect(machine.loggedStalls == 3)
    }

    @Test func aMachinesSleepIsNoStall() {
        var machine = Machine()
        for seconds in [8.0, 60, 30_000] { machine.operate(seconds: 1, sleepSeconds: seconds) }
        #expect(machine.history.count == 0)
        #expect(machine.loggedStalls == 0)

        machine.operate(seconds: 10, sleepSeconds: 3600)
        #expect(machine.history.longestSeconds == 10)
    }

    @Test func aQuietDayEndsTheSeries() {
        var machine = Machine()
        for _ in 0..<3 {
            machine.operate(seconds: 10)
            machine.pass(seconds: 23 * 3600)
        }
        #expect(machine.history.count == 3)

        machine.pass(seconds: 3601)
        #expect(machine.history.count == 0)
    }

    /// Examines members whose disks have been busy for these times. Nil stands for a member that does not respond.
    private func findings(_ busySeconds: [Double?], stallsOfFirst: Int = 0) -> [Finding] {
        var cluster = ClusterReport()
        for (index, seconds) in busySeconds.enumerated() {
            var member = ObservedMember(id: "\(index + 1)", name: "m\(index + 1)", isLearner: false)
            if let seconds {
                member.responds = true
                member.report = MemberReport()
                member.report?.leader = "1"
                member.report?.disk.busySeconds = seconds
            }
            cluster.members.append(member)
        }
        cluster.members[0].report?.disk.recentStalls = stallsOfFirst

        var examination = Examination(cluster)
        examination.checkCluster()
        return examination.findings
    }

    @Test func onlyRepeatedStallsOutlastTheirEnd() {
        #expect(findings([0], stallsOfFirst: 1).isEmpty)
        #expect(findings([0], stallsOfFirst: 2).map(\.rule) == ["repeated-stalls"])
        #expect(findings([0], stallsOfFirst: 2).map(\.severity) == [.warning])
        #expect(findings([9], stallsOfFirst: 2).map(\.rule) == ["disk-stalled", "repeated-stalls"])
    }

    @Test func aStalledMemberCountsTowardsNoQuorum() {
        #expect(findings([4, 4, 4]).isEmpty)
        #expect(findings([0, 0, 9]).map(\.rule) == ["disk-stalled"])
        #expect(findings([0, 0, 9])[0].consequence.contains("One more failure"))
        #expect(findings([0, 9, 9]).map(\.rule) == ["quorum-lost", "disk-stalled", "disk-stalled"])
        #expect(findings([0, 9, nil]).map(\.rule) == ["quorum-lost", "disk-stalled"])
        #expect(findings([0, 0, 0, 9, nil]).map(\.rule) == ["quorum-at-risk", "disk-stalled"])
    }

    @Test func aQuorumThatStallsHaveCostNeedsNoNewCluster() {
        let lost = findings([0, 9, nil])[0]

        #expect(lost.problem.hasSuffix("1 of 3 voting members: the disk of m2 stalls, m3 does not respond."))
        #expect(!lost.remedy.contains("force"))
    }

    @Test func theQuorumIsLostSinceTheSecondOfThreeStalls() {
        #expect(findings([600, 9, 30]).map(\.ageSeconds) == [30, 600, 9, 30])
    }
}
