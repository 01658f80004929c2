import MartletHostPlans
import Testing

/// Tests the shortcuts with which the host's files are parsed.
@Suite struct ParsedFilesTests {
    @Test func theSettingsFollowTheirFile() {
        var host = HostFacts()
        host.files[.settings] = "A=1\n"
        #expect(host.settings["A"] == "1")

        host.files[.settings]?.append("A=2\n")
        #expect(host.settings["A"] == "2")

        host.files = [:]
        #expect(host.settings["A"] == nil)
    }

    @Test func theRecordFollowsItsFile() {
        var host = HostFacts()
        host.files[.record] = "BACKUP_TO=/mnt/nas\n"
        #expect(host.record?.backupLocation == "/mnt/nas")

        host.files[.record] = nil
        #expect(host.record == nil)
    }

    @Test func theContinuationOfAnUnwantedAssignmentIsSkippedWithIt() {
        let unit = "Description=a \\\n# comment\nExecStart=wrong\r\n  ExecStart=right\\\ntoo\n"

        let values = Settings.assignments(in: unit, prefixes: ["ExecStart"]).map(\.value)

        #expect(values == ["right too"])
    }
}
