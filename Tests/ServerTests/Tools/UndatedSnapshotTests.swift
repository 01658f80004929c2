import Foundation
import MartletServerProcesses
import MartletTestSupport
import Testing

extension ServerTests {
    /// The data of a stopped member has no time if it contains no Kubernetes Lease.
    @Suite("snapshots without a time") struct UndatedSnapshots {
        @Test("they do not expire by days, and are not restored by time")
        func retentionAndRestore() async throws {
            try await withServer(.martlet) { server in
                let tool = try Binaries.martlet() + "ctl"
                let saved = server.folder.path("saved")
                let save = [tool, "backup", "save", saved, "--data-dir", server.folder.path("data"), "--keep=1"]
                func snapshotCount() throws -> Int {
                    try FileManager.default.contentsOfDirectory(atPath: saved).count { $0.contains("1970") }
                }

                for value in ["old", "new"] {
                    let put = try await Shell.run([tool, "--endpoints", server.endpoint, "put", "key", value])
                    #expect(put.exitStatus == 0)
                    _ = await server.terminate()
                    #expect(try await Shell.run(save + ["--keep-daily=7"]).exitStatus == 0)
                    try await server.start()
                }
                #expect(try snapshotCount() == 2)

                let restore = [tool, "snapshot", "restore", saved, "--data-dir", server.folder.path("restored")]
                let byTime = try await Shell.run(restore + ["--to-time", "48h ago"])
                #expect(byTime.exitStatus != 0 && byTime.errors.contains("use --to-revision"))
                #expect(try await Shell.run(restore).exitStatus == 0)
            }
        }
    }
}
