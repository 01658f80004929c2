import Foundation
import Testing

/// Checks rules for the sources of `martlet` and `martletctl` that the compiler cannot enforce.
@Suite struct SourceRuleTests {
    @Test(
        "the installed programs avoid code that does not run everywhere",
        arguments: [
            ("Task.sleep(", "it needs /proc; use Task.pause"),
            ("import Foundation\n", "it adds 50 MB; use FoundationEssentials"),
        ])
    func avoids(_ code: String, reason: String) throws {
        let sources = DocumentTests.root.path + "/Sources/"
        let exempt = ["Testing/ServerProcesses/", "Programs/martlet-", "/Generated/", "Transport/Tasks/Pause.swift"]
        let paths = try FileManager.default.subpathsOfDirectory(atPath: sources)
            .filter { $0.hasSuffix(".swift") && !exempt.contains(where: $0.contains) }
        #expect(paths.count > 100)
        let users = try paths.filter { try String(contentsOfFile: sources + $0, encoding: .utf8).contains(code) }
        #expect(users == [], "\(reason)")
    }
}
