import Foundation
import MartletServerProcesses
import MartletTestSupport
import Testing

extension ServerTests {
    /// The data of a stopped member has no time if it contains no Kubernetes Lease.
    @Suite("snapshots without a time") struct UndatedSnapshots {
        @Test("they get the time of saving and expire, but those that version 0.8.0 has named 1970 stay")
        func retentionAndRestore() async throws {
            try await withServer(.martlet) { server in
                let saved = server.folder.path("saved")
                let data = server.folder.path("data")
                func save() async throws -> String {
                    try await Tool.succeed(["--endpoints", server.endpoint, "put", "key", "value"])
                    await server.terminate()
                    try await Tool.succeed(["backup", "save", saved, "--data-dir", data, "--keep=1", "--keep-daily=1"])
                    try await server.start()
                    return try #require(fileNames(in: saved).last)
                }

                let first = try await save()
                let undated = "19700101T000000" + first.drop { $0 != "." }
                try FileManager.default.moveItem(atPath: "\(saved)/\(first)", toPath: "\(saved)/\(undated)")

                let restore = ["snapshot", "restore", saved, "--data-dir", server.folder.path("restored")]
                let byTime = try await Tool.run(restore + ["--to-time", "48h ago"])
                #expect(byTime.exitStatus != 0)
                #expect(byTime.errors.contains("use --to-revision"))
                #expect(try await Tool.run(restore).exitStatus == 0)

                for revision in 3...5 { #expect(try await save().hasSuffix("-r\(revision).snapshot")) }
                #expect(fileNames(in: saved).first == undated)
                #expect(fileNames(in: saved).count <= 3)

                let plan = try await Tool.run(["restore", saved, "--rehearse"])
                let words = plan.output.split(whereSeparator: \.isWhitespace).joined(separator: " ")
                #expect(words.contains("Its data may be older"), "\(plan.output)\(plan.errors)")
            }
        }
    }
}
