import Foundation
import MartletServerProcesses
import MartletTestSupport
import Testing

/// The manifests that 0.8.0 has exported can be applied, and are exported again unchanged.
extension ReleasedDataTests {
    /// Unpacks an export beside an empty store, and passes the start of a command line for that store to `body`.
    private func withExport(_ name: String, _ body: ([String], TestDirectory) async throws -> Void) async throws {
        let directory = try TestDirectory("released")
        try await unpack(name + ".tar.gz", of: try ReleasedState("0.8.0/export"), into: directory)

        let server = try server("s", directory: directory.path("data"), peerPort: try FreePorts.next())
        try server.launch()
        try await server.waitUntilServing()

        let client = [try Binaries.martlet() + "ctl", "--endpoints", server.endpoint, "--command-timeout=60s"]
        try await body(client, directory)
        await discard([server], directory)
    }

    private func keys(printedBy command: [String]) async throws -> [String] {
        struct Row: Decodable { let key: String }
        struct Response: Decodable { let kvs: [Row] }

        let json = try await Shell.run(command).output
        return try JSONDecoder().decode(Response.self, from: Data(json.utf8)).kvs.map(\.key)
    }

    @Test("an export fills an empty store, whose export has the same files")
    func export() async throws {
        let expectedFile = try ReleasedState("0.8.0/export").folder + "/expected.json.gz"
        let expectedKeys = try await keys(printedBy: ["gzip", "-dc", expectedFile])

        try await withExport("export") { client, directory in
            try await succeed(client + ["apply", "-f", directory.path("export")])
            try await succeed(client + ["resource", "export", directory.path("again")])

            #expect(try await keys(printedBy: client + ["get", "/", "--prefix", "-w", "json"]) == expectedKeys)
            let comparison = try await Shell.run(["diff", "-r", directory.path("export"), directory.path("again")])
            #expect(comparison.exitStatus == 0, "\(comparison.output)")
        }
    }

    @Test("an export that did not finish is refused")
    func unfinishedExport() async throws {
        try await withExport("unfinished") { client, directory in
            let applied = try await Shell.run(client + ["apply", "-f", directory.path("unfinished")])
            let stored = try await Shell.run(client + ["get", "/", "--prefix"])

            #expect(applied.exitStatus == 3)
            #expect(applied.errors.contains("EXPORT-DID-NOT-FINISH"))
            #expect(stored.output == "")
        }
    }
}
