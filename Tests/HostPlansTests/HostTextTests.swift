import Foundation
import Testing

@testable import HostPlans

@Suite struct HostTextTests {
    @Test("k3s gets the settings that the package ships", arguments: [HostFile.k3sTLS, .k3sOneServer, .k3sVolatile])
    func shippedFiles(_ file: HostFile) throws {
        let name = try #require(file.rawValue.split(separator: "/").last)
        let root = URL(fileURLWithPath: #filePath).appending(path: "../../../manifests/deploy/k3s").standardized
        let shipped = try String(contentsOf: root.appending(path: name), encoding: .utf8)
        func lines(_ text: String) -> [Substring] { text.split(separator: "\n").filter { !$0.hasPrefix("#") } }
        #expect(lines(file.fixedText) == lines(shipped))
    }

    @Test func settingsKeepAnyValue() {
        let settings = Settings(["A": "/mnt/my  nas/it's \"here\"\\", "B": "x=y#z"])
        #expect(Settings(text: settings.text) == settings)
        #expect(Settings(text: "#A=1\n B = 'two' \r\nB2=1\nB2=2\n").values == ["B": "two", "B2": "2"])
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

    @Test func aCodeThatIsCutOrMistypedIsRefused() throws {
        let code = ModelHost.invitation.code
        #expect(try Invitation(code: code) == ModelHost.invitation)
        for length in 0..<code.count - 2 {
            #expect(throws: Refusal.self) { try Invitation(code: String(code.prefix(length))) }
            #expect(throws: Refusal.self) {
                try Invitation(code: code.prefix(length) + "!" + code.dropFirst(length + 1))
            }
        }
    }

    @Test func theRecordNoticesAnotherToken() throws {
        let path = FileManager.default.temporaryDirectory.appending(path: UUID().uuidString).path
        defer { try? FileManager.default.removeItem(atPath: path) }
        let record = try #require(ModelHost.single.found.record)
        #expect(HostRecord(text: record.text) == record)
        #expect(!record.isRecoveryFileOutOfDate(k3sTokenPath: path))
        for (token, isOutOfDate) in [("K10ab::server:own\n", false), ("own", false), ("K10ab::server:o:wn\n", true)] {
            try token.write(toFile: path, atomically: false, encoding: .utf8)
            #expect(record.isRecoveryFileOutOfDate(k3sTokenPath: path) == isOutOfDate)
        }
    }
}
