import Foundation
import MartletClient
import MartletEtcdAPI
import MartletServerProcesses
import MartletTestSupport
import SwiftProtobuf

/// One data directory, on which etcd and Martlet run in turns with the same flags.
final class MovingMember {
    /// etcd commits its store rarely with these flags, so that after a kill many writes exist only in the log.
    static let flags = ["--backend-batch-interval=1h", "--snapshot-count=70", "--bcrypt-cost=4"]
    static let quickElection = ["--heartbeat-interval=10", "--election-timeout=100"]

    let folder: TestDirectory
    /// The flags that name the member's directories.
    let directoryFlags: [String]
    /// The additional flags that a restore needs.
    let identityFlags: [String]
    private let etcd: TestServer
    private let martlet: TestServer
    var kind = TestServer.Kind.etcd

    var server: TestServer { kind == .etcd ? etcd : martlet }
    var dataDirectory: String { folder.path("data") }

    init(peerPorts: [Int]? = nil, place: Int = 0, hasSeparateLog: Bool = false) throws {
        let folder = try TestDirectory("moving")
        let port = try FreePorts.next()
        let ports = try peerPorts ?? [FreePorts.next()]
        let client = "http://127.0.0.1:\(port)"
        let peer = "http://127.0.0.1:\(ports[place])"
        let cluster = ports.enumerated().map { "m\($0)=http://127.0.0.1:\($1)" }.joined(separator: ",")

        self.folder = folder
        directoryFlags =
            ["--data-dir", folder.path("data")] + (hasSeparateLog ? ["--wal-dir", folder.path("wal")] : [])
        identityFlags = ["--name", "m\(place)", "--initial-cluster", cluster, "--initial-advertise-peer-urls", peer]

        let arguments =
            ServerProcess.flags(name: "m\(place)", client: client, peer: peer, cluster: cluster) + directoryFlags
            + Self.flags
        // A single etcd waits for an election timeout at each start.
        let timing = ports.count == 1 ? Self.quickElection : []
        etcd = try TestServer(
            .etcd, folder: folder, clientPort: port, peerPort: ports[place], arguments: arguments + timing)
        martlet = try TestServer(
            .martlet, folder: folder, clientPort: port, peerPort: ports[place], arguments: arguments)
    }

    deinit {
        for server in [etcd, martlet] { server.signal(SIGKILL) }
        folder.remove()
    }

    func start(_ kind: TestServer.Kind) async throws {
        self.kind = kind
        try await server.start()
    }

    /// Kills the server. A single etcd 3.5.1 may acknowledge a write before logging it, so an extra write first makes
    /// the earlier ones durable.
    func crash() async throws {
        _ = try await server.asRoot { try await $0.delete("no such key") }
        await server.killHard()
    }

    func migrateToEtcd() async throws { try await Tool.succeed(["migrate", "to-etcd"] + directoryFlags) }

    func removeData() {
        for name in ["data", "wal"] { try? FileManager.default.removeItem(atPath: folder.path(name)) }
    }

    func has(_ name: String) -> Bool { FileManager.default.fileExists(atPath: "\(dataDirectory)/\(name)") }

    /// The names and checksums of etcd's files in a data directory.
    static func checksums(in directory: String) async throws -> String {
        try await Shell.run(["sh", "-c", "cd \(directory) && cksum member/*/*"]).output
    }
}

extension TestServer {
    /// Runs `body` with a client that may do everything, with or without authentication.
    func asRoot<T>(_ body: (EtcdClient) async throws -> T) async throws -> T {
        let client = try client(user: "root", password: "pw-root")
        do {
            let result = try await body(client)
            await client.close()
            return result
        } catch {
            await client.close()
            throw TestFailure("\(error)\n\(logTail)")
        }
    }

    /// The IDs of the cluster and of this member.
    func identity() async throws -> [UInt64] {
        let header = try await asRoot { try await $0.get("a").header }
        return [header.clusterID, header.memberID]
    }

    /// Everything that a move must keep, as lines of text.
    func state() async throws -> [String] {
        let anonymous = try client()
        var lines = ["open to all: \((try? await anonymous.get("a")) != nil)"]
        await anonymous.close()

        return try await asRoot { client in
            let all = try await client.range(.with { ($0.key, $0.rangeEnd) = (Data([0]), Data([0])) })
            let hash = try await client.hashKV()
            lines.append("revision \(all.header.revision), compacted \(hash.compactRevision), hash \(hash.hash)")
            lines += all.kvs.map { "\(Array($0.key)) \($0.modRevision) \($0.version) \($0.lease) \($0.value.count)" }

            for id in try await client.leaseLeases().leases.map(\.id).sorted() {
                let lease = try await client.leaseTimeToLive(.with { ($0.id, $0.keys) = (id, true) })
                lines.append("lease \(id) \(lease.grantedTtl) \(lease.keys.count)")
            }

            for name in try await client.userList().users.sorted() {
                lines.append("user \(name) \(try await client.userGet(.with { $0.name = name }).roles)")
            }
            for name in try await client.roleList().roles.sorted() where name != "root" {
                lines.append("role \(name) \(try await client.roleGet(.with { $0.role = name }).perm)")
            }

            let members = try await client.memberList().members
            return lines + members.map { $0.isLearner ? "learner \($0.peerUrls)" : "voter" }.sorted()
        }
    }
}
