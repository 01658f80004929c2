import MartletDiagnosis
import Testing

/// Tests the rule for members that could not lock their code in memory.
struct CodeLockRuleTests {
    private func findings(refused: [Bool]) throws -> [Finding] {
        var cluster = ClusterReport()
        for (index, isRefused) in refused.enumerated() {
            var member = ObservedMember(id: "\(index)", name: "m\(index)", isLearner: false)
            member.responds = true
            // Earlier versions do not report the field.
            let json = isRefused ? #"{"isCodeLockRefused":true}"# : "{}"
            member.report = try MemberReport(json: Array(json.utf8))
            cluster.members.append(member)
        }

        var examination = Examination(cluster)
        examination.checkCluster()
        return examination.findings.filter { $0.isOf(.codeNotLocked) }
    }

    @Test func oneNoteNamesAllUnlockedMembers() throws {
        let found = try findings(refused: [true, false, true])
        #expect(found.map(\.severity) == [.note])
        #expect(found.first?.problem.hasSuffix("on m0, m2.") == true)
    }

    @Test(arguments: [[true], [false, false, false]])
    func aSingleMemberAndALockedClusterGetNoNote(refused: [Bool]) throws {
        #expect(try findings(refused: refused).isEmpty)
    }
}
