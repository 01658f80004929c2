import Foundation
import MartletServerProcesses
import MartletTestSupport
import Testing

/// The manifests that a release has exported can be applied, and are exported again unchanged.
extension ReleasedDataTests {
    /// Unpacks the archives, starts a store, and passes the start of a command line for it to `body`. The store is
    /// empty unless an archive has its directory.
    private func withExport(
        _ archives: String..., of name: String = "0.8.0/export", _ body: ([String], TestDirectory) async throws -> Void
    ) async throws {
        let directory = try TestDirectory("released")
        for archive in archives { try await unpack(archive + ".tar.gz", of: try ReleasedState(name), into: directory) }

        let server = try server("s", directory: directory.path("single"), peerPort: try FreePorts.next())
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

    private func expectSameExport(_ client: [String], in directory: TestDirectory) async throws {
        try await succeed(client + ["resource", "export", directory.path("again")])

        let comparison = try await Shell.run(["diff", "-r", directory.path("export"), directory.path("again")])
        #expect(comparison.exitStatus == 0, "\(comparison.output)")
    }

    @Test("an export fills an empty store, whose export has the same files")
    func export() async throws {
        let expectedFile = try ReleasedState("0.8.0/export").folder + "/expected.json.gz"
        let expectedKeys = try await keys(printedBy: ["gzip", "-dc", expectedFile])

        try await withExport("export") { client, directory in
            try await succeed(client + ["apply", "-f", directory.path("export")])

            #expect(try await keys(printedBy: client + ["get", "/", "--prefix", "-w", "json"]) == expectedKeys)
            try await expectSameExport(client, in: directory)
        }
    }

    @Test("an API server's protobuf gives the same export, and so does a store that this export has filled")
    func exportOfProtobuf() async throws {
        let name = "0.9.0/export-protobuf"
        try await withExport("export", "data", of: name) { client, directory in
            try await ReleasedState(name).compareKeys(Array(client.dropFirst().prefix(2)))
            try await expectSameExport(client, in: directory)
        }

        try await withExport("export", of: name) { client, directory in
            try await succeed(client + ["apply", "-f", directory.path("export")])
            try await expectSameExport(client, in: directory)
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
