import Client
import Foundation
import ServerProcesses
import TestSupport
import Testing

/// What a release stored opens whole. Serialized, because the clusters have the same stored peer ports.
@Suite(.serialized) struct ReleasedDataTests {
    private func server(_ name: String, directory: String, peerPort: Int, _ more: [String] = []) throws -> TestServer {
        let port = try FreePorts.next()
        let client = "http://127.0.0.1:\(port)"
        return try TestServer(
            .martlet, folder: try TemporaryFolder("released-" + name), clientPort: port, peerPort: peerPort,
            arguments: [
                "--name", name, "--data-dir", directory, "--listen-client-urls", client, "--advertise-client-urls",
                client, "--listen-peer-urls", "http://127.0.0.1:\(peerPort)",
            ] + more)
    }

    private func succeed(_ command: [String]) async throws {
        let result = try await Shell.run(command)
        try #require(result.exitStatus == 0, "\(command): \(result.errors)")
    }

    @Test(
        "a data directory serves what it served, also after another kill",
        arguments: ["0.1.0/single", "0.1.0/log-only", "0.1.0/cluster", "0.2.0/single", "0.2.0/cluster"])
    func directory(_ name: String) async throws {
        let released = try ReleasedState(name)
        let folder = try TemporaryFolder("released")
        try await succeed(["tar", "-xzf", released.folder + "/data.tar.gz", "--no-same-owner", "-C", folder.root])
        // With this quota the stored alarm stays. `/health` fails then, so the log says when a member serves.
        let quota = ["--quota-backend-bytes", "100000"]
        let servers =
            name.hasSuffix("cluster")
            ? try (1...3).map {
                try server("m\($0)", directory: folder.path("cluster/m\($0)"), peerPort: $0 * 10_000 + 2380, quota)
            } : [try server("s", directory: folder.path("single"), peerPort: try FreePorts.next(), quota)]
        for start in 1...2 {
            for server in servers { try server.launch() }
            for server in servers {
                try await eventually("a member serves") {
                    try #require(server.isRunning, "\(server.logTail)")
                    return server.logText.ranges(of: "ready to serve client requests").count >= start
                }
                try await released.compareContents(server)
                try await released.compareCluster(server)
            }
            for server in servers { await server.killHard() }
        }
        for server in servers { await server.discard() }
        folder.remove()
    }

    @Test(
        "a snapshot restores what was saved",
        arguments: [
            ("0.1.0/single", "martlet-format.snapshot"), ("0.2.0/single", "martlet-format.snapshot"),
            ("0.2.0/single", "etcd-format.snapshot.gz"),
        ])
    func snapshot(_ name: String, file: String) async throws {
        let released = try ReleasedState(name)
        let folder = try TemporaryFolder("released")
        try await succeed(["sh", "-c", #"gzip -dcf "$0" >"$1""#, "\(released.folder)/\(file)", folder.path("snapshot")])
        let port = try FreePorts.next()
        try await succeed([
            try Binaries.martlet() + "ctl", "snapshot", "restore", folder.path("snapshot"), "--data-dir",
            folder.path("data"), "--bump-revision", "0", "--name", "s", "--initial-cluster",
            "s=http://127.0.0.1:\(port)", "--initial-advertise-peer-urls", "http://127.0.0.1:\(port)",
        ])
        let server = try server("s", directory: folder.path("data"), peerPort: port)
        try await server.start()
        try await released.compareContents(server)
        await server.discard()
        folder.remove()
    }
}
