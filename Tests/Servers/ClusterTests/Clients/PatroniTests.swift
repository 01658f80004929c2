import Foundation
import MartletClient
import MartletEtcdAPI
import MartletServerProcesses
import MartletTestSupport
import Testing

/// Patroni with its PostgreSQL server.
private struct DatabaseNode {
    /// Runs a command in namespaces, so that one signal kills all its processes at once, like a machine failure. The
    /// user changes because PostgreSQL refuses to run as root.
    static let machine = [
        "unshare", "--map-user=65534", "--map-group=65534", "--ipc", "--pid", "--mount-proc", "--kill-child",
    ]

    let name: String
    let log: String
    let process: ChildProcess
    private let port: Int

    init(_ name: String, in folder: TestDirectory, store: TestCluster) throws {
        self.name = name
        log = folder.path(name + ".log")
        let port = try FreePorts.next(2)
        self.port = port

        let settings = """
            scope: test
            name: \(name)
            restapi: {listen: "127.0.0.1:\(port + 1)", connect_address: "127.0.0.1:\(port + 1)"}
            etcd3: {hosts: "\(store.members.map { "127.0.0.1:\($0.server.clientPort)" }.joined(separator: ","))"}
            watchdog: {mode: "off"}
            bootstrap:
              dcs: {ttl: 20, loop_wait: 1, retry_timeout: 9, maximum_lag_on_failover: 1000000000}
              initdb: [no-sync, no-locale, {auth: trust}, {wal-segsize: "1"}]
            postgresql:
              listen: 127.0.0.1:\(port)
              connect_address: 127.0.0.1:\(port)
              bin_dir: \(clientsFolder)/postgresql
              data_dir: \(folder.path(name))
              pgpass: \(folder.path(name + ".pgpass"))
              basebackup: [no-sync, {checkpoint: fast}]
              authentication: {superuser: {username: postgres}, replication: {username: replicator}}
              parameters:
                {fsync: "off", jit: "off", shared_buffers: 8MB, dynamic_shared_memory_type: mmap,
                 unix_socket_directories: \(folder.root)}
            """

        let file = folder.path(name + ".yaml")
        try settings.write(toFile: file, atomically: true, encoding: .utf8)
        process = try ChildProcess(Self.machine + ["patroni", file], output: log, errors: log)
    }

    /// Repeats SQL statements until they print `expected`.
    func wait(for sql: String, toPrint expected: String) async throws {
        try await eventually("\(name): \(sql)", within: .seconds(300)) {
            if let status = process.exitStatus { throw TestFailure("Patroni has ended with status \(status)") }
            let result = try await Shell.run([
                clientsFolder + "/postgresql/psql", "-XqAt", "postgresql://postgres@127.0.0.1:\(port)", "-c", sql,
            ])
            if result.output == expected + "\n" { return true }

            // Each attempt costs two processes.
            try await Task.sleep(for: .milliseconds(250))
            return false
        }
    }
}

extension ClusterTests {
    /// Patroni elects a PostgreSQL primary through a cluster.
    @Suite("Patroni", needsClients) struct PatroniTests {
        @Test(
            "The replica takes over when the primary and Martlet's leader are killed together",
            .needs("user namespaces") { try await Shell.run(DatabaseNode.machine + ["true"]).exitStatus == 0 })
        func failOver() async throws {
            let folder = try TestDirectory("patroni")
            try await withCluster(3) { cluster in
                let nodes = try ["one", "two"].map { try DatabaseNode($0, in: folder, store: cluster) }
                do {
                    try await failOver(nodes, cluster)
                } catch {
                    throw TestFailure(
                        "\(error)\n" + nodes.map { Shell.read($0.log).suffix(3000) }.joined(separator: "\n"))
                }
            }
            folder.remove()
        }

        private func failOver(_ nodes: [DatabaseNode], _ cluster: TestCluster) async throws {
            let client = cluster.client()
            func elected() async throws -> DatabaseNode? {
                let name = try await client.get("/service/test/leader").kvs.first?.value
                return nodes.first { Data($0.name.utf8) == name }
            }

            try await eventually("a primary is elected", within: .seconds(300)) { try await elected() != nil }
            let primary = try #require(try await elected())
            let replica = try #require(nodes.first { $0.name != primary.name })

            try await primary.wait(for: "create table t as select 1 as n; select n from t", toPrint: "1")
            try await replica.wait(for: "select n, pg_is_in_recovery() from t", toPrint: "1|t")

            let leader = try await cluster.leader()
            primary.process.signal(SIGKILL)
            await leader.server.killHard()

            try await replica.wait(for: "insert into t values (2); select sum(n) from t", toPrint: "3")
            #expect(try await elected()?.name == replica.name)
            #expect(try await client.get("/service/test/members/\(primary.name)").count == 0)

            try await leader.server.start()
            try await cluster.waitUntilEqual()
            await client.close()
        }
    }
}
