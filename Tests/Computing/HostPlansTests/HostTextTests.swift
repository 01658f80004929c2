import Foundation
import MartletRepository
import Testing

@testable import MartletHostPlans

/// Tests the formats of the files, codes and titles that the host commands write.
@Suite struct HostTextTests {
    @Test("k3s gets the settings that the package ships", arguments: [HostFile.k3sTLS, .k3sOneServer, .k3sVolatile])
    func shippedFiles(_ file: HostFile) throws {
        let name = try #require(file.rawValue.split(separator: "/").last)
        let shipped = try Repository.text(of: "manifests/deploy/k3s/\(name)")
        func lines(_ text: String) -> [Substring] { text.split(separator: "\n").filter { !$0.hasPrefix("#") } }

        #expect(lines(file.fixedText) == lines(shipped))
    }

    @Test func settingsKeepAnyValue() {
        let settings = Settings(["A": "/mnt/my  nas/it's \"here\"\\", "B": "x=y#z"])
        #expect(Settings(text: settings.text) == settings)

        #expect(Settings(text: "#A=1\n B = 'two' \r\nB2=1\nB2=2\n").values == ["B": "two", "B2": "2"])
        #expect(Settings(text: "A=one\\\\\nB=2\n").values == ["A": "one\\", "B": "2"])
    }

    @Test func aRecoveryFileKeepsAllFields() {
        var file = ModelHost.recoveryFile
        file.earlierK3sTokens = ["old", "older"]
        file.k3sSettings = ["agent-token": "a=b c", "secrets-encryption": "true"]
        file.heartbeatURL = "https://hc.example/ping"
        file.attachments = ["/etc/martlet/s3 credentials": "[default]\n"]

        #expect(RecoveryFile(text: file.text, keys: file.keys) == file)
        #expect(RecoveryFile(text: "# setting: LD_PRELOAD=/x\n", keys: []).settings == Settings())
    }

    @Test func anInheritedKeyFileNamesTheKeysToDrop() {
        let fields = """
            # k3s-token: secret
            # dropped-key: /registry/upgrade.cattle.io/plans/system-upgrade/agent
            # dropped-key: /registry/upgrade.cattle.io/plans/system-upgrade/server
            # other-members: yes

            """
        let file = RecoveryFile(text: fields, keys: [])

        let plans = "/registry/upgrade.cattle.io/plans/system-upgrade/"
        #expect(file.droppedKeys == [plans + "agent", plans + "server"])
        #expect(file.k3sToken == "secret")
        #expect(file.hadOtherMembers)
        #expect(file.text.hasSuffix(fields))
    }

    @Test func aCodeThatIsCutOrMistypedIsRefused() throws {
        let code = ModelHost.invitation.code
        #expect(try Invitation(code: code) == ModelHost.invitation)

        for length in 0..<code.count - 2 {
            #expect(throws: PlanRefusal.self) { try Invitation(code: String(code.prefix(length))) }
            #expect(throws: PlanRefusal.self) {
                try Invitation(code: code.prefix(length) + "!" + code.dropFirst(length + 1))
            }
        }
    }

    @Test func theRecordKeepsItsFields() throws {
        let record = try #require(ModelHost.single.found.record)
        #expect(HostRecord(text: record.text) == record)

        for (token, secret) in [("K10ab::server:own\n", "own"), ("own", "own"), ("K10ab::server:o:wn\n", "o:wn")] {
            #expect(HostRecord.secret(ofK3sToken: token) == secret)
        }
    }

    @Test func theMarksOf050KeepTheirMeaning() {
        #expect(Unfinished(text: "restored\n/mnt/nas - - - -\n") == .restored)
        #expect(Unfinished(text: "joining\n\n") == .joining(invitation: ""))
        #expect(Unfinished(text: "of a later release\n") == .changing)

        for mark in [
            Unfinished.importing, .trying, .joined(invitation: "a"), .restoring(command: "x y"), .leaving, .left,
        ] {
            #expect(Unfinished(text: mark.text) == mark)
        }
    }

    @Test func aClusterIsShownByItsAgeAndSize() {
        let cluster = ClusterFacts(uid: "3f2a9c1b-0000", createdSeconds: 100, keyCount: 612)
        #expect(cluster.title(now: 100 + 41 * 86400) == "the cluster 3f2a9c1b (41 days old, 612 keys)")
        #expect(cluster.title(now: 5) == "the cluster 3f2a9c1b (612 keys)")
        #expect(ClusterFacts(keyCount: 1).title(now: 5) == "data without a Kubernetes cluster (1 key)")
    }
}
