import Foundation
import MartletDiagnosis
import MartletHostPlans
import MartletKine
import Testing

@testable import MartletDoctor
@testable import MartletHost

/// What the one reader makes of a host's files, and what the doctor says of them.
@Suite struct HostInspectorTests {
    private let root = FakeRoot()

    private func k3s() throws -> K3sFacts { try HostInspector.files(root: root.path).k3s }

    @Test func aFlagOverridesAFileAndAFileAVariable() throws {
        try root.install()
        try root.write("/etc/default/k3s", "K3S_TOKEN=of-default\n")
        #expect(try k3s().handMadeSecret == "of-default")

        try root.write("/etc/systemd/system/k3s.service.env", "K3S_TOKEN='K10ab::server:of env'\n")
        #expect(try k3s().handMadeSecret == "of env")

        try root.write("/etc/rancher/k3s/config.yaml", "token: of-file\r\n")
        #expect(try k3s().handMadeSecret == "of-file")

        try root.install(k3sFlags: "'-t' 'of-flag'")
        #expect(try k3s().handMadeSecret == "of-flag")

        try root.write("/etc/default/k3s", "K3S_TOKEN_FILE=/token\n")
        try root.write("/token", "of-token-file\n")
        #expect(try k3s().handMadeSecret == "of-token-file")
    }

    @Test func theCommandsOwnTokenIsNotHandMade() throws {
        try root.install()
        try root.write(HostFile.k3sDropIn.rawValue, HostFile.k3sDropIn.fixedText)
        try root.write(HostPath.k3sTokenLink, "K3S_TOKEN=ours\n")

        #expect(try k3s().setting("token")?.value == "ours")
        #expect(try k3s().handMadeSecret == nil)
    }

    @Test func thePathsFollowConfigAndDataDir() throws {
        try root.install(k3sFlags: "--disable-agent --config=/etc/lab/k3s.yaml $MORE")
        try root.write("/etc/default/k3s", "MORE=--node-ip 10.0.0.7\n")
        try root.write("/etc/lab/k3s.yaml.d/disk.YML", "data-dir: /mnt/ssd/k3s/\n")
        try root.write("/etc/lab/k3s.yaml.d/martlet-tls.yaml", HostFile.k3sTLS.fixedText)
        try root.write("/etc/rancher/k3s/config.yaml", "data-dir: /unread\n")
        try root.write("/mnt/ssd/k3s/server/token", "K10ab::server:secret\n")

        let host = try HostInspector.files(root: root.path)

        #expect(host.layout.sqlite == "/mnt/ssd/k3s/server/db/state.db")
        #expect(host.k3s.token == "secret")
        #expect(host.isK3sAttached)
        #expect(host.k3s.endpoints == ["https://localhost:2379"])
        #expect(host.k3s.setting("disable-agent")?.value == "true")
        #expect(host.k3s.list("node-ip") == ["10.0.0.7"])
    }

    @Test func aLaterListReplacesAnEarlierUnlessItAdds() throws {
        try root.install(k3sFlags: "--disable d")
        try root.write("/etc/rancher/k3s/config.yaml", "disable: [a]\n")
        try root.write("/etc/rancher/k3s/config.yaml.d/1.yaml", "disable: b\n")
        try root.write("/etc/rancher/k3s/config.yaml.d/2.yaml", "disable+:\n  - c\n")
        #expect(try k3s().list("disable") == ["b", "c", "d"])

        try root.write("/etc/rancher/k3s/config.yaml.d/2.yaml", "disable+: c\nnode-name: pi\ndisable+: [e]\n")
        #expect(try k3s().list("disable") == ["b", "c", "e", "d"])

        try root.write("/etc/rancher/k3s/config.yaml.d/2.yaml", "disable+: c\ndisable: f\ndisable+: e\n")
        #expect(try k3s().list("disable") == ["f", "e", "d"])
    }

    @Test func aMaskedUnitOrAnAgentIsNoServer() throws {
        try root.install()
        try root.write("/etc/systemd/system/k3s.service", "ExecStart=/usr/local/bin/k3s agent\n")
        #expect(try HostInspector.files(root: root.path).installed == [.martlet, .k3sAgent])

        let unit = root.path + "/etc/systemd/system/k3s.service"
        try FileManager.default.removeItem(atPath: unit)
        try FileManager.default.createSymbolicLink(atPath: unit, withDestinationPath: "/dev/null")
        #expect(try HostInspector.files(root: root.path).installed == [.martlet])
    }

    @Test func theDoctorReportsWhatWouldKeepARestoreFromRunning() throws {
        try root.install()
        try root.write(HostFile.k3sTLS.rawValue, HostFile.k3sTLS.fixedText)
        try root.write("/etc/default/martlet", "ETCD_WAL_DIR=/mnt/fast/wal\n")
        try root.write("/etc/rancher/k3s/config.yaml", "cluster-init: true\ndatastore-endpoint: mysql://u:pw@db\n")
        let visit = SetupCheck(OwnHost(root: root.path))
        func obstacle() -> Finding? { visit.obstacle(in: Result { try HostInspector.files(root: root.path) }) }
        #expect(obstacle() == nil)

        try root.write("/etc/rancher/k3s/config.yaml.d/z.yaml", "datastore-endpoint: mysql://u:pw@db\n")
        let problem = try #require(obstacle()).problem
        #expect(problem.contains("z.yaml sets datastore-endpoint"))
        #expect(!problem.contains("pw"))

        try root.write("/etc/rancher/k3s/config.yaml.d/z.yaml", "a: [\n")
        #expect(obstacle()?.problem.contains("k3s cannot read") == true)
    }

    @Test func theCommandsFollowABackupLocationThatWasEdited() throws {
        try root.install()
        try root.write(HostRecord.path, "BACKUP_TO=/mnt/nas/old\n")
        try root.write("/etc/default/martlet", "ETCD_BACKUP_TO=/mnt/nas/old\n")
        #expect(SetupCheck.editedBackups(of: try HostInspector.files(root: root.path)) == nil)

        try root.write("/etc/default/martlet", "ETCD_BACKUP_TO=/mnt/nas/new\n")
        let host = try HostInspector.files(root: root.path)
        #expect(host.backupLocation == "/mnt/nas/new")
        #expect(OwnHost(root: root.path).backupLocation == "/mnt/nas/new")
        #expect(SetupCheck.editedBackups(of: host)?.command == "martletctl setup")
    }

    @Test func theDoctorReportsBackupsThatNoKeyOfTheHostOpens() {
        var host = HostFacts()
        host.keys[.identity] = [RecoveryFile.Key(secret: "secret", recipient: "age1own")]
        host.files[.settings] = "ETCD_BACKUP_RECIPIENT=age1other,age1own\n"
        #expect(SetupCheck.editedBackups(of: host) == nil)

        host.handMade = [("/etc/default/martlet", Settings(text: "ETCD_BACKUP_RECIPIENT=age1other\n"))]
        #expect(SetupCheck.editedBackups(of: host)?.command == "martletctl setup --key FILE")
    }

    @Test func anUnfinishedCommandIsTheOneFindingAndHoldsTheHeartbeatBack() throws {
        try root.write(HostFile.unfinished.rawValue, Unfinished.leaving.text)
        var verdict = Verdict(findings: [Finding(.critical, .unreachable, "", why: "", remedy: "", command: "other")])

        SetupCheck(OwnHost(root: root.path)).run(&verdict)

        #expect(verdict.findings.map(\.command) == ["martletctl leave"])
        #expect(verdict.findings.allSatisfy { NotificationLedger.needsNotification($0) })
    }

    @Test func theAdviceOnAHostWithoutAStoreFollowsItsState() throws {
        try root.install(k3sFlags: "--cluster-init")
        let layout = HostLayout()
        func finding() -> Finding {
            let own = OwnHost(root: root.path)
            #expect(own.isUnused)
            return SetupCheck.withoutStore(own.state.holder, hasRunK3s: true)
        }

        try root.write(layout.sqlite)
        try root.write(HostFile.k3sSQLite.rawValue, HostFile.k3sSQLite.fixedText)
        #expect(finding().severity == .warning)
        #expect(finding().consequence.contains("in SQLite"))

        _ = try KineBlock.place(at: root.path + layout.sqlite)
        #expect(finding().command == "martletctl join CODE")
        #expect(!finding().remedy.contains("--afresh"))

        try root.write(HostFile.k3sTLS.rawValue, HostFile.k3sTLS.fixedText)
        #expect(!OwnHost(root: root.path).isUnused)
    }

    @Test func aMetricsPortThatFailsIsAFinding() {
        var host = HostFacts()
        host.addresses = ["fd00::1"]
        host.files[.metricsSocket] = "[Socket]\nListenStream=127.0.0.1:2381\nListenStream=[fd00::1]:2381\n"
        #expect(SetupCheck.metricsPort(of: host, isListening: true) == nil)
        #expect(SetupCheck.metricsPort(of: host, isListening: false)?.command.hasPrefix("systemctl restart") == true)

        host.addresses = ["10.0.0.9"]
        #expect(SetupCheck.metricsPort(of: host, isListening: true)?.command == "martletctl setup")
    }

    @Test(
        "a unit fails if it neither serves steadily nor is starting",
        arguments: [
            ("active", "running", 0, 10, false), ("active", "running", 9, 3600, false),
            ("active", "running", 9, 10, true),
            ("activating", "start", 0, 100, false), ("activating", "start", 0, 400, true),
            ("activating", "auto-restart", 1, 1, true), ("inactive", "dead", 0, 1, true),
            ("failed", "failed", 0, 1, true),
        ])
    func failing(_ state: String, _ detail: String, _ restarts: Int, _ seconds: Int, _ isFailing: Bool) {
        let text =
            "ActiveState=\(state)\nSubState=\(detail)\nNRestarts=\(restarts)\nStateChangeTimestampMonotonic=5000000\nJob="
        #expect(UnitState(text: text).isFailing(now: Double(5 + seconds)) == isFailing)
    }

    @Test("a unit whose start is queued must be stopped like one that runs", arguments: [("", false), ("42", true)])
    func queued(_ job: String, _ isRunning: Bool) {
        #expect(UnitState(text: "ActiveState=inactive\nSubState=dead\nJob=\(job)").isRunning == isRunning)
    }

    @Test func aDeadNodeIsDown() throws {
        func field(_ number: UInt8, _ bytes: [UInt8]) -> [UInt8] { [number << 3 | 2, UInt8(bytes.count)] + bytes }

        for (ready, isDown) in [("True", false), ("Unknown", true)] {
            let json = #"{"metadata":{"name":"a"},"status":{"conditions":[{"type":"Ready","status":"\#(ready)"}]}}"#
            let label = field(11, field(1, Array("node-role.kubernetes.io/control-plane".utf8)) + field(2, []))
            let condition = field(4, field(1, Array("Ready".utf8)) + field(2, Array(ready.utf8)))
            let type = field(1, field(1, Array("v1".utf8)) + field(2, Array("Node".utf8)))
            let protobuf = Array("k8s\0".utf8) + type + field(2, field(1, label) + field(3, condition))

            #expect(StoredNode(Array(json.utf8))?.isDown == isDown)
            #expect(StoredNode(Array(json.utf8))?.isServer == false)
            #expect(StoredNode(protobuf)?.isDown == isDown)
            #expect(StoredNode(protobuf)?.isServer == true)
        }
    }
}
