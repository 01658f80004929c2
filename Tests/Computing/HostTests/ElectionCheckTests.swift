import MartletDiagnosis
import MartletHost
import MartletHostPlans
import Testing

@testable import MartletDoctor

/// Tests the doctor's finding about controllers that run without an election.
@Suite struct ElectionCheckTests {
    private let root = FakeRoot()

    private func problems(flags: String, beside others: [ServerRecord]) throws -> [String] {
        try root.install(k3sFlags: flags)
        return ElectionCheck(host: try HostInspector.files(root: root.path), records: others).findings.map(\.problem)
    }

    @Test func onlySeveralServersNeedElections() throws {
        let off = "--kube-scheduler-arg leader-elect=false"
        var other = ServerRecord()
        other.name = "another"

        #expect(try problems(flags: off, beside: []) == [])
        #expect(try problems(flags: "", beside: [other]) == [])
        #expect(try problems(flags: off, beside: [other]).first?.contains("scheduler-arg in the unit") == true)

        other.settings["kube-controller-manager-arg"] = ["leader-elect=false"]
        #expect(try problems(flags: "", beside: [other]).first?.contains("manager-arg on another") == true)
    }
}
