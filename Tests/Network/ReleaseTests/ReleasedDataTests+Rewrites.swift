import Foundation
import MartletServerProcesses
import MartletTestSupport
import Testing

/// A store that 0.8.0 has left at any step of `defrag` opens, and its old values can be erased.
extension ReleasedDataTests {
    @Test("a store opens before, during and after its rewrite", arguments: ["pending", "interrupted", "rewritten"])
    func rewrittenStore(_ step: String) async throws {
        let directory = try TestDirectory("released")
        try await unpack(step + ".tar.gz", of: try ReleasedState("0.8.0/defrag"), into: directory)

        let server = try server("s", directory: directory.path("single"), peerPort: try FreePorts.next())
        try server.launch()

        try await expectKeys(of: "0.8.0/defrag", at: [server])
        #expect(!FileManager.default.fileExists(atPath: directory.path("single/member/snap/db.rewrite")))
        await discard([server], directory)
    }

    @Test("defrag erases the values that an unfinished rewrite has left", arguments: ["pending", "interrupted"])
    func unfinishedRewrite(_ step: String) async throws {
        let directory = try TestDirectory("released")
        try await unpack(step + ".tar.gz", of: try ReleasedState("0.8.0/defrag"), into: directory)
        let search = ["grep", "-rq", "compacted-value", directory.path("single/member/snap")]
        try await succeed(search)

        try await succeed([try Binaries.martlet() + "ctl", "defrag", "--data-dir", directory.path("single")])

        #expect(try await Shell.run(search).exitStatus == 1)
        directory.remove()
    }
}
