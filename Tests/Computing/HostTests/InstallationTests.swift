import Foundation
import Testing

@testable import MartletHost
@testable import MartletHostPlans

/// Hosts whose binaries, units or manual are not where the Debian package puts them.
@Suite struct InstallationTests {
    private let root = FakeRoot()

    private func host() throws -> HostFacts { try HostInspector.files(root: root.path) }

    private func install(in directory: String) throws {
        try root.write(directory + "/martletctl")
        try root.write("/etc/systemd/system/martlet.service", "ExecStart=\(directory)/martlet\n")
        try root.write("/etc/systemd/system/martlet-doctor.service", "ExecStart=\(directory)/martletctl doctor\n")
    }

    @Test(arguments: ["/usr/bin", "/usr/local/bin", "/opt/martlet"])
    func theBinaryIsThatOfTheInstalledUnits(directory: String) throws {
        try install(in: directory)

        #expect(try host().installation.martletctl == directory + "/martletctl")
        try host().checkHandMadeSettings()
    }

    @Test func theDropInOfAPackagedHostNamesThePackagesBinary() throws {
        try root.install()

        let text = HostFile.k3sDropInText(martletctl: try host().installation.martletctl)
        #expect(text.hasSuffix("\nExecStartPost=-/usr/bin/martletctl record-server\n"))
    }

    @Test func theDropInQuotesAPathWithSpaces() {
        let text = HostFile.k3sDropInText(martletctl: "/opt/my tools/martletctl")
        #expect(text.hasSuffix("\nExecStartPost=\"-/opt/my tools/martletctl\" record-server\n"))
    }

    @Test(arguments: ["/opt", "/opt/bin", "/opt/bin/martletctl"])
    func aBinaryThatOthersCanReplaceIsRefused(path: String) throws {
        try install(in: "/opt/bin")
        chmod(root.path + path, 0o777)

        var host = try host()
        #expect(host.installation.unprotectedPath == path)
        #expect(throws: PlanRefusal.self) { try host.checkHandMadeSettings() }

        // A host that is set up keeps working, and k3s still does not run that binary.
        host.files[.record] = HostRecord().text
        try host.checkHandMadeSettings()
        #expect(host.installation.martletctl == "/usr/bin/martletctl")
    }

    @Test func aDirectoryOfTheGroupStaffGetsAWarning() throws {
        try install(in: "/usr/local/bin")
        #expect(try host().installation.warning == nil)

        guard chown(root.path + "/usr/local", 0, 50) == 0 else {
            try Test.cancel("only root can give a directory to the group staff")
        }
        chmod(root.path + "/usr/local", 0o2775)
        try host().checkHandMadeSettings()
        #expect(try host().installation.warning?.text.contains("/usr/local,") == true)
        #expect(try host().installation.martletctl == "/usr/bin/martletctl")

        chmod(root.path + "/usr/local/bin", 0o777)
        #expect(throws: PlanRefusal.self) { try host().checkHandMadeSettings() }
    }

    @Test func theTargetOfASymlinkIsCheckedToo() throws {
        try install(in: "/opt/bin")
        try root.write("/shared/martletctl")
        unlink(root.path + "/opt/bin/martletctl")
        symlink("../../shared/martletctl", root.path + "/opt/bin/martletctl")
        #expect(try host().installation.unprotectedPath == nil)

        chmod(root.path + "/shared", 0o777)
        #expect(try host().installation.unprotectedPath == "/shared")
    }

    @Test func nothingIsWrittenToAReadOnlyUsr() throws {
        try root.install()
        var host = try host()
        #expect(host.layout.path(.k3sDropIn) == HostFile.k3sDropIn.rawValue)

        host.installation.filesAtFallbackPath = InstallationInspector.filesAtFallbackPath(root: root.path) { _ in true }
        let inUsr = HostFile.allCases.map(host.layout.path).filter { $0.hasPrefix("/usr") }
        #expect(inUsr.isEmpty)
    }

    @Test func aFileInUsrIsFoundWhenUsrIsReadOnly() throws {
        try root.write(HostFile.k3sDropIn.rawValue, HostFile.k3sDropIn.fixedText)

        let files = InstallationInspector.filesAtFallbackPath(root: root.path) { _ in true }
        #expect(files == [.metricsSocket, .metricsProxy])
    }

    @Test func aFileInEtcIsFoundWhenUsrIsWritable() throws {
        let text = HostFile.k3sDropIn.fixedText + "Environment=CATTLE_ELECTION_RENEW_DEADLINE=40s\n"
        try root.install()
        try root.write(try #require(HostFile.k3sDropIn.fallbackPath), text)
        try root.write("/etc/systemd/system/martlet-metrics.service", "# The user's own unit.\n")

        let host = try host()
        #expect(host.files[.k3sDropIn] == text)
        #expect(HostInspector.outline(root: root.path).files[.k3sDropIn] == text)
        #expect(!host.k3s.hasElectionVariables)
        #expect(host.files[.metricsProxy] == nil)
    }

    @Test func aUnitThatCannotBeWrittenDoesNotBlameTLS() throws {
        try root.write("/units")
        let path = root.path + "/units/martlet.conf"

        let error = try #require(throws: (any Error).self) { try HostFiles.write("", to: path, isSecret: false) }
        #expect("\(error)".hasPrefix("cannot create \(path)"))
    }

    @Test(arguments: ["/opt/share/martlet/docs", "/opt/bin/share/martlet/docs", "/opt/bin/docs"])
    func theManualIsFoundNearTheBinary(directory: String) throws {
        try install(in: "/opt/bin")
        let binary = root.path + "/opt/bin/martletctl"
        #expect(InstallationInspector.manual(ofBinary: binary) == InstalledManual())

        let page = directory + "/reference/by-hand.md"
        try root.write(page)
        #expect(InstallationInspector.manual(ofBinary: binary).byHand == HostFiles.resolved(root.path + page))
    }
}
