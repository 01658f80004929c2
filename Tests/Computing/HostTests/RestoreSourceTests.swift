import MartletBackups
import MartletHostPlans
import MartletPrimitives
import Testing

@testable import MartletHost
@testable import MartletRestore

/// The age of the data that a restore takes, and the moment before an upgrade.
@Suite struct RestoreSourceTests {
    private let root = FakeRoot()

    @Test func aLeaseTellsItsRenewalInBothEncodings() {
        func json(_ time: String) -> [UInt8] { Array(#"{"spec":{"renewTime":"\#(time)"}}"#.utf8) }
        let magicAndType = Array("k8s\0\u{0a}\u{1f}\u{0a}\u{16}coordination.k8s.io/v1\u{12}\u{05}Lease".utf8)
        let protobuf: [UInt8] = magicAndType + [0x12, 10, 0x12, 8, 0x22, 6, 0x08, 0x80, 0xe2, 0xcf, 0xaa, 0x06]

        #expect(StoredLease.renewalSeconds(json("2023-11-14T22:13:20.500000Z")) == 1_700_000_000)
        #expect(StoredLease.renewalSeconds(protobuf) == 1_700_000_000)
        #expect(StoredLease.renewalSeconds(json("1970-01-01T00:01:00.000000Z")) == nil)
        #expect(StoredLease.renewalSeconds(protobuf.dropLast()) == nil)
    }

    @Test func onlyNewerDataOfTheSameClusterGetsAWarning() throws {
        var settings = LocationSettings()
        settings.address = root.path
        func search(history: UInt64, revision: Int64) -> [Line] {
            NewerBackups(settings: settings, identities: [], history: history, revision: revision).search()
        }

        #expect(search(history: 7, revision: 40).map(\.topic) == ["backups"])

        let end = BackupMoment(entry: EntryID(term: Term(1), index: LogIndex(60)), revision: 50, seconds: 1_700_000_000)
        try root.write("/" + BackupName(history: 7, end: end, milliseconds: 0).text)

        let warning = try #require(search(history: 7, revision: 40).first)
        #expect(warning.topic == "warning")
        #expect(warning.text.contains("revision 50 of 2023-11-14T22:13:20Z"))
        #expect(search(history: 7, revision: 50).isEmpty)
        #expect(search(history: 8, revision: 40).isEmpty)
    }

    @Test func theMomentBeforeAnUpgradeIsNeverThatOfAnEarlierOne() throws {
        func request(_ upgrade: K3sUpgrade?, installed: String) throws -> RestoreRequest {
            var record = ServerRecord()
            record.upgrade = upgrade
            var host = HostFacts()
            host.k3s.version = installed
            var newest = BackupFacts()
            newest.choice.history = "7"
            return try BackupInspector.requestBeforeUpgrade(
                RestoreRequest(), newest: newest, records: [record], on: host)
        }

        let exact = K3sUpgrade(from: "v1.35.2+k3s1", to: "v1.36.1+k3s1", revision: 9)
        let late = K3sUpgrade(from: "v1.35.2+k3s1", to: "v1.36.1+k3s1", revision: 9, installedSeconds: 1_700_000_000)

        #expect(try request(exact, installed: "1.35.2").toRevision == 9)
        #expect(try request(exact, installed: "1.36.1").history == "7")
        #expect(try request(late, installed: "1.36.1").toTime == "2023-11-14T22:13:19Z")
        #expect(throws: (any Error).self) { try request(exact, installed: "1.37.0") }
        #expect(throws: (any Error).self) { try request(nil, installed: "1.36.1") }
    }
}
