import Foundation
import MartletServerProcesses
import MartletTestSupport
import Testing

/// The markers and side files of 0.5.0 and later keep their meaning.
extension ReleasedDataTests {
    static let releasesWithMarkers = ["0.5.0", "0.6.0"]

    /// The members of a directory such as `0.5.0/pair`. The archive `replacement` takes the place of the member with
    /// which its name begins.
    func markedMembers(
        of name: String, count: Int = 3, replacement: String? = nil, in folder: TestDirectory
    ) async throws -> [TestServer] {
        let released = try ReleasedState(name)
        let kind = String(name.drop { $0 != "/" }.dropFirst())
        try await unpack("data.tar.gz", of: released, into: folder)
        if let replacement {
            try FileManager.default.removeItem(atPath: folder.path("\(kind)/\(replacement.prefix(2))"))
            try await unpack(replacement + ".tar.gz", of: released, into: folder)
        }

        let scheme = ["own-ca", "beside", "swapped"].contains(kind) ? "https" : "http"
        return try (1...count).map { number in
            let port = number * 10_000 + 2380
            return try server(
                "m\(number)", directory: folder.path("\(kind)/m\(number)"), peerPort: port, scheme: scheme,
                ["--initial-advertise-peer-urls", "\(scheme)://127.0.0.1:\(port)"])
        }
    }

    func expectKeys(of name: String, at servers: some Sequence<TestServer>) async throws {
        for server in servers {
            try await wait(for: "ready to serve client requests", in: server)
            try await ReleasedState(name).compareKeys(["--endpoints", server.endpoint], atLeast: 1)
        }
    }

    func expectEnd(of server: TestServer, saying reason: String) async throws {
        let status = try #require(await server.waitForEnd(within: .seconds(60)), "\(server.logTail)")
        #expect(status != 0, "\(server.logTail)")
        #expect(server.logText.contains(reason), "\(server.logTail)")
    }

    func discard(_ servers: [TestServer], _ folder: TestDirectory) async {
        for server in servers { await server.discard() }
        folder.remove()
    }

    @Test(
        "a member that was superseded, displaced or outgrown refuses to start, also alone",
        arguments: [
            ("0.5.0/own-ca", "m3-superseded", "has been restored"),
            ("0.6.0/own-ca", "m3-superseded", "has been restored"),
            ("0.5.0/displaced", "m1-displaced", "has founded a cluster"),
            ("0.6.0/displaced", "m1-displaced", "has founded a cluster"),
            ("0.6.0/grown", "m1-outgrown", "is an old image"),
        ])
    func refusal(_ name: String, archive: String, reason: String) async throws {
        let folder = try TestDirectory("released")
        let servers = try await markedMembers(of: name, replacement: archive, in: folder)
        let marked = archive.hasPrefix("m1") ? servers[0] : servers[2]

        try marked.launch()

        try await expectEnd(of: marked, saying: reason)
        #expect(!marked.logText.contains("ready to serve client requests"))
        await discard(servers, folder)
    }

    @Test("a member that has joined serves with its used token", arguments: releasesWithMarkers)
    func usedToken(_ release: String) async throws {
        let folder = try TestDirectory("released")
        let servers = try await markedMembers(of: release + "/own-ca", in: folder)
        let token = Shell.read(folder.path("own-ca/token-of-m2")).trimmingCharacters(in: .whitespacesAndNewlines)

        try servers[0].launch()
        try servers[1].launch(["--join", token])
        try await servers[1].waitUntilServing()

        let pki = folder.path("own-ca/m1/pki/")
        try await ReleasedState(release + "/own-ca").compareKeys([
            "--endpoints", servers[1].endpoint, "--cacert", pki + "ca.crt", "--cert", pki + "client.crt", "--key",
            pki + "client.key",
        ])
        await discard(servers, folder)
    }

    @Test("an emptied member of two serves only after the operator has accepted a loss", arguments: releasesWithMarkers)
    func emptied(_ release: String) async throws {
        let folder = try TestDirectory("released")
        let servers = try await markedMembers(of: release + "/pair", count: 2, replacement: "m2-emptied", in: folder)

        for server in servers { try server.launch() }
        try await wait(for: "accept-data-loss", in: servers[1])
        #expect(!servers.contains { $0.logText.contains("ready to serve client requests") })

        try await succeed([
            try Binaries.martlet() + "ctl", "member", "accept-data-loss", "--data-dir", folder.path("pair/m2"),
        ])
        for server in servers {
            try await wait(for: "ready to serve client requests", in: server)
            try await ReleasedState(release + "/pair").compareKeys([
                "--endpoints", server.endpoint, "--user", "root:rootpw",
            ])
        }
        await discard(servers, folder)
    }

    @Test(
        "a member that has founded a cluster on an empty disk stops when its earlier cluster runs",
        arguments: releasesWithMarkers)
    func founded(_ release: String) async throws {
        let folder = try TestDirectory("released")
        let servers = try await markedMembers(of: release + "/displaced", in: folder)

        for server in servers { try server.launch() }

        try await expectEnd(of: servers[0], saying: "has founded a cluster")
        try await expectKeys(of: release + "/displaced", at: servers[1...])
        await discard(servers, folder)
    }

    @Test("a restored member that has never started ignores --force-new-cluster", arguments: releasesWithMarkers)
    func forced(_ release: String) async throws {
        let folder = try TestDirectory("released")
        let servers = try await markedMembers(of: release + "/just-restored", in: folder)

        try servers[0].launch(["--force-new-cluster"])
        for server in servers[1...] { try server.launch() }

        try await expectKeys(of: release + "/just-restored", at: servers)
        let list = [try Binaries.martlet() + "ctl", "member", "list", "--endpoints", servers[0].endpoint]
        #expect(try await Shell.run(list).output.split(separator: "\n").count == 3)
        await discard(servers, folder)
    }

    @Test(
        "members that know of an absent member's recipient write no backup in clear text",
        arguments: releasesWithMarkers)
    func backupPeers(_ release: String) async throws {
        let folder = try TestDirectory("released")
        let servers = try await markedMembers(of: release + "/backup-peers", in: folder)
        let place = folder.path("place")
        try FileManager.default.createDirectory(atPath: place, withIntermediateDirectories: false)

        for server in servers[1...] { try server.launch(["--backup-to", place]) }
        try await expectKeys(of: release + "/backup-peers", at: servers[1...])

        try await eventually("the leader withholds its backups") {
            servers.contains { $0.logText.contains("does not write unencrypted backups") }
        }
        #expect(try FileManager.default.contentsOfDirectory(atPath: place).filter { $0.contains("snapshot") } == [])
        await discard(servers, folder)
    }
}
