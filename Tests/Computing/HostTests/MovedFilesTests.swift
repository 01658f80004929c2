import Foundation
import MartletHostPlans
import Testing

@testable import MartletHost

/// k3s' directories can be mount points and symlinks, and can hold the user's files.
@Suite struct MovedFilesTests {
    private let root = FakeRoot()
    private var server: String { root.path + "/server" }

    /// All files and symlinks, with `TIME` for the time in a name.
    private func files() throws -> [String] {
        try FileManager.default.subpathsOfDirectory(atPath: root.path).filter { path in
            let type = try FileManager.default.attributesOfItem(atPath: "\(root.path)/\(path)")[.type]
            return type as? FileAttributeType != .typeDirectory
        }.map { $0.replacing(/[0-9]{8}T[0-9]{6}Z/, with: "TIME") }.sorted()
    }

    private func link(_ path: String, to target: String) throws {
        try FileManager.default.createSymbolicLink(atPath: root.path + path, withDestinationPath: root.path + target)
    }

    @Test func disksAndTheUsersFilesStay() throws {
        for path in [
            "/server/token", "/server/db/state.db", "/server/db/lost+found/1", "/server/db/martlet-store/db",
            "/server/db/snapshots/old", "/server/tls/server-ca.crt", "/server/tls/unknown", "/server/tls/oidc/ca.crt",
            "/server/tls/oidc/other", "/ssd/cred/passwd", "/ssd/cred/mine.yaml", "/letsencrypt/cert.pem",
        ] { try root.write(path, "x") }
        try link("/server/cred", to: "/ssd/cred")
        try link("/server/tls/named", to: "/letsencrypt")
        try link("/server/tls/unnamed", to: "/letsencrypt")
        let before = try files()

        let aside = try MovedFiles(
            server: server, names: K3sServerFiles.ofCluster + K3sServerFiles.tokens,
            kept: ["tls/oidc/ca.crt", "cred/mine.yaml", "tls/named/cert.pem"],
            mounts: ["/db", "/db/snapshots"].map { HostFiles.resolved(server + $0) })

        #expect(
            try files() == [
                "letsencrypt/cert.pem", "server.before.TIME/tls/oidc/other", "server.before.TIME/tls/server-ca.crt",
                "server.before.TIME/tls/unknown", "server.before.TIME/tls/unnamed", "server.before.TIME/token",
                "server/cred", "server/db/lost+found/1", "server/db/martlet-store/db",
                "server/db/martlet.before.TIME/state.db", "server/db/snapshots/old", "server/tls/named",
                "server/tls/oidc/ca.crt", "ssd/cred.before.TIME/passwd", "ssd/cred/mine.yaml",
            ])
        #expect(aside.targets.count == 3)

        for path in ["/server/db/state.db", "/server/tls/new"] { try root.write(path, "unused") }
        try aside.undo()
        #expect(try files() == before)
        #expect(try HostFiles.read(server + "/db/state.db") == "x")
        #expect(aside.targets.allSatisfy { !HostFiles.exists($0) })
    }

    @Test("etcd's data stays on its disk", arguments: ["", "/db", "/db/etcd"])
    func etcd(mount: String) throws {
        try root.write("/server/db/etcd/member/wal/0.wal")
        try root.write("/server/db/state.db")

        _ = try MovedFiles(
            server: server, directory: "db", names: ["etcd"], mounts: [HostFiles.resolved(server + mount)])

        let places = [
            "": "db.before.TIME/etcd", "/db": "db/martlet.before.TIME/etcd", "/db/etcd": "db/etcd/martlet.before.TIME",
        ]
        #expect(try files() == ["server/\(places[mount] ?? "")/member/wal/0.wal", "server/db/state.db"])
    }
}
