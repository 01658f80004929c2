import Foundation
import MartletClient
import MartletServerProcesses
import MartletTestSupport
import Testing

/// What a release stored opens whole. Serialized, because the clusters have the same stored peer ports.
@Suite(.serialized) struct ReleasedDataTests {
    func server(
        _ name: String, directory: String, peerPort: Int, scheme: String = "http", _ more: [String] = []
    ) throws -> TestServer {
        let port = try FreePorts.next()
        let client = "\(scheme)://127.0.0.1:\(port)"
        return try TestServer(
            .martlet, folder: try TestDirectory("released-" + name), clientPort: port, peerPort: peerPort,
            scheme: scheme,
            arguments: [
                "--name", name, "--data-dir", directory, "--listen-client-urls", client, "--advertise-client-urls",
                client, "--listen-peer-urls", "\(scheme)://127.0.0.1:\(peerPort)",
            ] + more)
    }

    func succeed(_ command: [String]) async throws {
        let result = try await Shell.run(command)
        try #require(result.exitStatus == 0, "\(command): \(result.errors)")
    }

    func unpack(_ archive: String, of released: ReleasedState, into folder: TestDirectory) async throws {
        try await succeed(["tar", "-xzf", "\(released.folder)/\(archive)", "--no-same-owner", "-C", folder.root])
    }

    /// The members of an unpacked `data.tar.gz`. With their quota the stored alarm stays.
    private func members(of name: String, in folder: TestDirectory) throws -> [TestServer] {
        let hasAlarm = !name.hasPrefix("0.7.0/log-only")
        let quota = hasAlarm ? ["--quota-backend-bytes", "100000"] : []

        for (kind, size) in [("log-only-cluster", 3), ("cluster", 3), ("pair", 2)] where name.hasSuffix(kind) {
            return try (1...size).map {
                try server("m\($0)", directory: folder.path("\(kind)/m\($0)"), peerPort: $0 * 10_000 + 2380, quota)
            }
        }
        return [try server("s", directory: folder.path("single"), peerPort: try FreePorts.next(), quota)]
    }

    /// `/health` fails during an alarm, so the log says when a member serves.
    func wait(for text: String, count: Int = 1, in server: TestServer) async throws {
        try await eventually("the log says \(text)") {
            try #require(server.isRunning, "\(server.logTail)")
            return server.logText.ranges(of: text).count >= count
        }
    }

    @Test(
        "a data directory serves what it served, also after another kill",
        arguments: [
            "0.1.0/single", "0.1.0/log-only", "0.1.0/cluster", "0.2.0/single", "0.2.0/cluster", "0.3.0/single",
            "0.3.0/cluster", "0.4.0/single", "0.4.0/cluster", "0.4.0/pair", "0.4.0/backup-chain/restored",
            "0.5.0/single", "0.5.0/cluster", "0.5.0/pair", "0.5.0/backup-chain/restored", "0.6.0/single",
            "0.6.0/cluster", "0.6.0/pair", "0.6.0/backup-chain/restored", "0.7.0/single", "0.7.0/cluster",
            "0.7.0/log-only", "0.7.0/log-only-cluster", "0.8.0/single", "0.8.0/cluster", "0.9.0/single",
            "0.9.0/cluster",
        ])
    func directory(_ name: String) async throws {
        let released = try ReleasedState(name)
        let folder = try TestDirectory("released")
        try await unpack("data.tar.gz", of: released, into: folder)
        let servers = try members(of: name, in: folder)

        for start in 1...2 {
            for server in servers { try server.launch() }
            for server in servers {
                try await wait(for: "ready to serve client requests", count: start, in: server)
                try await released.compareContents(server)
                try await released.compareCluster(server)
            }
            for server in servers { await server.killHard() }
        }

        for server in servers { await server.discard() }
        folder.remove()
    }

    /// In the stored cluster, m3 once lost its log and recovered it. Here m3 starts with its directory from before that
    /// loss, so it must recover again.
    @Test("the stored record of a recovery exposes a disk from before it", arguments: ["0.4.0", "0.5.0", "0.6.0"])
    func fence(_ release: String) async throws {
        let released = try ReleasedState(release + "/cluster")
        let folder = try TestDirectory("released")
        try await unpack("data.tar.gz", of: released, into: folder)
        try FileManager.default.removeItem(atPath: folder.path("cluster/m3"))
        try await unpack("m3-before-recovery.tar.gz", of: released, into: folder)

        try await expectRecoveryOfLast(try members(of: "cluster", in: folder), to: released)
        folder.remove()
    }

    @Test(
        "the stored record of a pair lets one of the two recover its log without a command",
        arguments: ["0.4.0", "0.5.0", "0.6.0"])
    func pair(_ release: String) async throws {
        let released = try ReleasedState(release + "/pair")
        let folder = try TestDirectory("released")
        try await unpack("data.tar.gz", of: released, into: folder)
        try FileManager.default.removeItem(atPath: folder.path("pair/m2/member/wal"))

        try await expectRecoveryOfLast(try members(of: "pair", in: folder), to: released)
        folder.remove()
    }

    private func expectRecoveryOfLast(_ servers: [TestServer], to released: ReleasedState) async throws {
        for server in servers { try server.launch() }
        try await wait(for: "recovered: this member votes again", in: try #require(servers.last))

        for server in servers {
            try await wait(for: "ready to serve client requests", in: server)
            try await released.compareContents(server)
            try await released.compareCluster(server)
        }
        for server in servers { await server.discard() }
    }

    @Test(
        "a snapshot restores what was saved",
        arguments: [
            ("0.1.0/single", "martlet-format.snapshot"), ("0.2.0/single", "martlet-format.snapshot"),
            ("0.2.0/single", "etcd-format.snapshot.gz"), ("0.3.0/single", "martlet-format.snapshot"),
            ("0.3.0/single", "etcd-format.snapshot.gz"), ("0.4.0/single", "martlet-format.snapshot"),
            ("0.4.0/single", "etcd-format.snapshot.gz"), ("0.5.0/single", "martlet-format.snapshot"),
            ("0.5.0/single", "etcd-format.snapshot.gz"), ("0.6.0/single", "martlet-format.snapshot"),
            ("0.6.0/single", "etcd-format.snapshot.gz"), ("0.7.0/single", "martlet-format.snapshot"),
            ("0.7.0/single", "etcd-format.snapshot.gz"), ("0.8.0/single", "martlet-format.snapshot"),
            ("0.8.0/single", "etcd-format.snapshot.gz"), ("0.9.0/single", "martlet-format.snapshot"),
            ("0.9.0/single", "etcd-format.snapshot.gz"),
        ])
    func snapshot(_ name: String, file: String) async throws {
        let released = try ReleasedState(name)
        let folder = try TestDirectory("released")
        try await succeed(["sh", "-c", #"gzip -dcf "$0" >"$1""#, "\(released.folder)/\(file)", folder.path("snapshot")])

        let server = try await restored([folder.path("snapshot")], to: folder.path("data"))
        try await released.compareContents(server)
        await server.discard()
        folder.remove()
    }

    @Test(
        "a location of backups restores its newest state, and earlier ones",
        arguments: [
            ("0.3.0", "plain"), ("0.3.0", "encrypted"), ("0.4.0", "plain"), ("0.4.0", "encrypted"), ("0.4.0", "timer"),
            ("0.4.0", "restored"), ("0.5.0", "plain"), ("0.5.0", "encrypted"), ("0.5.0", "timer"),
            ("0.5.0", "restored"), ("0.6.0", "plain"), ("0.6.0", "encrypted"), ("0.6.0", "timer"),
            ("0.6.0", "restored"), ("0.7.0", "plain"), ("0.8.0", "plain"), ("0.8.0", "rescued"), ("0.9.0", "plain"),
            ("0.9.0", "rescued"),
        ])
    func chain(_ release: String, kind: String) async throws {
        let released = try ReleasedState("\(release)/backup-chain/\(kind)")
        let folder = try TestDirectory("released")
        try await unpack("place.tar.gz", of: released, into: folder)
        let identity = kind == "encrypted" ? ["--identity", released.folder + "/identity.txt"] : []
        let place = [folder.path("place")] + identity
        try await succeed([try Binaries.martlet() + "ctl", "backup", "verify"] + place)

        let newest = try await restored(place, to: folder.path("newest"))
        try await released.compareContents(newest)
        await newest.discard()

        // Revision 27 is one that the restore has left out. Authentication is off at revision 12.
        for revision in kind == "restored" ? [12, 27] : [12] {
            let earlier = try await restored(place + ["--to-revision", "\(revision)"], to: folder.path("\(revision)"))
            let user = revision == 12 ? [] : ["--user", "root:rootpw"]
            try await released.compareKeys(
                ["--endpoints", earlier.endpoint] + user, with: "expected-at-\(revision).json.gz")
            await earlier.discard()
        }
        folder.remove()
    }

    @Test("backups that were thinned for space restore both sides of their gap, and nothing within it")
    func thinnedChain() async throws {
        let released = try ReleasedState("0.9.0/backup-chain/thinned")
        let folder = try TestDirectory("released")
        try await unpack("place.tar.gz", of: released, into: folder)
        let client = try Binaries.martlet() + "ctl"
        let place = folder.path("place")
        try await succeed([client, "backup", "verify", place])

        for (moment, file) in [([], "expected.json.gz"), (["--to-revision", "12"], "expected-at-12.json.gz")] {
            let server = try await restored([place] + moment, to: folder.path(file + ".data"))
            try await released.compareKeys(["--endpoints", server.endpoint, "--user", "root:rootpw"], with: file)
            await server.discard()
        }

        let gap = folder.path("gap")
        let refusal = try await Shell.run([client, "snapshot", "restore", place, "--to-revision=14", "--data-dir", gap])
        #expect(refusal.exitStatus != 0)
        #expect(refusal.errors.contains("only snapshots are kept for that period"))
        #expect(!FileManager.default.fileExists(atPath: gap + "/member"))
        folder.remove()
    }

    @Test(
        "a cluster with its own CA serves its administrator, and a user with an issued certificate",
        arguments: ["0.3.0", "0.4.0", "0.5.0", "0.6.0"])
    func ownAuthority(_ release: String) async throws {
        let released = try ReleasedState(release + "/own-ca")
        let folder = try TestDirectory("released")
        try await unpack("data.tar.gz", of: released, into: folder)
        let servers = try (1...3).map { number in
            let peerPort = number * 10_000 + 2380
            return try server(
                "m\(number)", directory: folder.path("own-ca/m\(number)"), peerPort: peerPort, scheme: "https",
                ["--initial-advertise-peer-urls", "https://127.0.0.1:\(peerPort)"])
        }

        func flags(_ server: TestServer, _ identity: String) -> [String] {
            let path = folder.path("own-ca/" + identity)
            return [
                "--endpoints", server.endpoint, "--cacert", folder.path("own-ca/issued/ca.crt"), "--cert",
                path + ".crt",
                "--key", path + ".key",
            ]
        }

        for server in servers { try server.launch() }
        for server in servers { try await server.waitUntilServing() }
        for server in servers { try await released.compareKeys(flags(server, "m1/pki/client")) }

        let ann = [try Binaries.martlet() + "ctl", "--command-timeout=60s"] + flags(servers[0], "issued/ann")
        #expect(
            try await Shell.run(ann + ["get", "/registry/", "--prefix", "--keys-only"]).output.contains("/registry/"))
        #expect(try await Shell.run(ann + ["get", "/big"]).errors.contains("permission denied"))

        for server in servers { await server.discard() }
        folder.remove()
    }

    /// Restores a single member, and starts it.
    func restored(_ source: [String], to directory: String) async throws -> TestServer {
        let port = try FreePorts.next()
        try await succeed(
            [try Binaries.martlet() + "ctl", "snapshot", "restore"] + source + [
                "--data-dir", directory, "--bump-revision", "0", "--name", "s", "--initial-cluster",
                "s=http://127.0.0.1:\(port)", "--initial-advertise-peer-urls", "http://127.0.0.1:\(port)",
            ])

        let server = try server("s", directory: directory, peerPort: port)
        try server.launch()
        try await wait(for: "ready to serve client requests", in: server)
        return server
    }
}
