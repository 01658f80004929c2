import Foundation
import MartletServerProcesses
import MartletTestSupport
import Testing

/// A member that 0.9.0 has left with a short log or an old disk costs the cluster no write.
extension ReleasedDataTests {
    private static let floor = "0.9.0/floor"

    /// Returns the three members after each of these archives has replaced the members that it contains.
    private func membersWithFloor(_ archives: [String], in directory: TestDirectory) async throws -> [TestServer] {
        let servers = try await markedMembers(of: Self.floor, in: directory)
        for archive in archives {
            let replaced = if archive == "m3-old" { "floor/m3" } else { "floor" }
            try FileManager.default.removeItem(atPath: directory.path(replaced))
            try await unpack(archive + ".tar.gz", of: try ReleasedState(Self.floor), into: directory)
        }
        return servers
    }

    @Test("a member that was killed in a stall serves what it had served, with one peer and with two")
    func stalledMember() async throws {
        let name = "0.9.0/stalled-cluster"
        let directory = try TestDirectory("released")
        let servers = try await markedMembers(of: name, in: directory)

        for started in [servers[1...], servers[...0]] {
            for server in started { try server.launch() }
            for server in started {
                try await wait(for: "ready to serve client requests", in: server)
                try await ReleasedState(name).compareKeys(["--endpoints", server.endpoint, "--user", "root:rootpw"])
            }
        }
        await discard(servers, directory)
    }

    @Test("the stored floor lets the member that has moved vote", arguments: ["data", "log-only"])
    func floorOfMovedMember(_ archive: String) async throws {
        let directory = try TestDirectory("released")
        let servers = try await membersWithFloor([archive], in: directory)

        for server in servers[1...] { try server.launch() }

        try await expectKeys(of: Self.floor, at: servers[1...])
        await discard(servers, directory)
    }

    @Test("the stored floor exposes a disk from before the moves", arguments: ["data", "log-only"])
    func floorExposesOldDisk(_ archive: String) async throws {
        let directory = try TestDirectory("released")
        let servers = try await membersWithFloor([archive, "m3-old"], in: directory)
        for server in servers[...1] { try server.launch() }
        try await expectKeys(of: Self.floor, at: servers[...1])

        try servers[2].launch()

        try await wait(for: "recovered: this member votes again", in: servers[2])
        try await expectKeys(of: Self.floor, at: servers)
        await discard(servers, directory)
    }

    @Test("an old image that `member recover` has marked waits for the member with the last write")
    func markedOldImage() async throws {
        let directory = try TestDirectory("released")
        let servers = try await markedMembers(of: "0.9.0/recover", in: directory)

        for server in servers[1...] { try server.launch() }
        try await wait(for: "the recovery waits for a leader", in: servers[2])
        #expect(!servers.contains { $0.logText.contains("ready to serve client requests") })

        try servers[0].launch()
        try await expectKeys(of: "0.9.0/recover", at: servers)
        await discard(servers, directory)
    }
}
