import Foundation
import MartletRepository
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
        let sources = Repository.path("Sources/")
        let exempt = ["Testing/ServerProcesses/", "Programs/martlet-", "/Generated/", "Transport/Tasks/Pause.swift"]
        let paths = try FileManager.default.subpathsOfDirectory(atPath: sources)
            .filter { $0.hasSuffix(".swift") && !exempt.contains(where: $0.contains) }
        #expect(paths.count > 100)

        let users = try paths.filter { try String(contentsOfFile: sources + $0, encoding: .utf8).contains(code) }
        #expect(users == [], "\(reason)")
    }

    @Test("no finding cites a path in the repository, which a host does not have")
    func noCitations() throws {
        for directory in ["Server/Diagnosis", "Server/Server/Member/Volatile", "Operations/Doctor"] {
            for file in try SourceFile.all(in: "Sources/" + directory) {
                let lines = file.text.split(separator: "\n")
                #expect(lines.filter { $0.contains("docs/") && !$0.contains("//") } == [], "\(file.path)")
            }
        }
    }
}
