import Foundation
import MartletClient
import MartletServerProcesses
import MartletTestSupport
import Testing

extension ServerTests {
    /// On a full disk older backups make room for the newest state.
    @Suite("backups that run short of space") struct ThinningTests {
        @Test(.needs("the right to mount") { try await SmallDisk.isPermitted() })
        func loopingWriterLeavesSoundBackupsOfTheNewestState() async throws {
            let disk = try await SmallDisk(megabytes: 3)
            let location = disk.folder.root

            try await withServer(.martlet, ["--backup-to", location, "--backup-changes-interval=100ms"]) { server in
                try await server.waitForNoLag()
                var revision: Int64 = 0
                for _ in 0..<30 {
                    revision = try await server.asRoot { try await $0.put("/object", try randomData(count: 200_000)) }
                    try await Tool.succeed(["--endpoints", server.endpoint, "compaction", "--physical", "\(revision)"])
                    try await waitForBackup(of: revision, in: location)
                }
                try await server.waitForDiagnosis("ran short of space")
                await server.terminate()

                let verification = try await Tool.run(["backup", "verify", location])
                #expect(verification.exitStatus == 0, "\(verification.errors)")
                #expect(verification.errors.contains("are not in the backups"))

                let restore = try await Tool.run([
                    "snapshot", "restore", location, "--data-dir", server.folder.path("new"),
                ])
                #expect(restore.output.contains("Restored revision \(revision) "), "\(restore.errors)")
            }
            try await disk.remove()
        }
    }
}
