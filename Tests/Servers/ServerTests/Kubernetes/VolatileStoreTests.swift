import Foundation
import MartletClient
import MartletEtcdAPI
import MartletServerProcesses
import MartletTestSupport
import MartletTransport
import NIOCore
import NIOPosix
import SwiftProtobuf
import Testing

/// A durable member with a socket, and a volatile store beside it.
private struct StorePair {
    static let key = "/martlet/volatile-store"
    /// The step by which the revision rises at each start without data.
    static let life: Int64 = 100_000_000_000

    let durable: TestServer
    let volatile: TestServer
    let durableClient: EtcdClient
    let client: EtcdClient
    let socket: String

    var folder: TestDirectory { volatile.folder }

    init(durableFlags: [String]) throws {
        let folder = try TestDirectory("volatile")
        let durableSocket = "unix://" + folder.path("durable.sock")
        let clientPort = try FreePorts.next()
        let peerPort = try FreePorts.next()
        let url = "http://127.0.0.1:\(clientPort)"
        durable = try TestServer(
            .martlet, folder: try TestDirectory("durable"), clientPort: clientPort, peerPort: peerPort,
            arguments: ServerProcess.flags(name: "default", client: url, peer: "http://127.0.0.1:\(peerPort)") + [
                "--data-dir", folder.path("disk"), "--listen-client-urls", "\(url),\(durableSocket)",
            ] + durableFlags)

        socket = "unix://" + folder.path("volatile.sock")
        volatile = try TestServer(
            .martlet, folder: folder, clientPort: 0, peerPort: 0, scheme: "unix",
            arguments: [
                "--volatile-beside", durableSocket, "--volatile-revision-file", folder.path("revision"),
                "--data-dir", folder.path("run"), "--listen-client-urls", socket, "--advertise-client-urls", socket,
            ])

        durableClient = try durable.client()
        var configuration = EtcdClient.Configuration(endpoints: [try #require(Endpoint(socket))])
        configuration.requestTimeout = .seconds(60)
        client = EtcdClient(configuration, group: MultiThreadedEventLoopGroup.singleton)
    }

    static func run(durableFlags: [String] = [], _ body: (StorePair) async throws -> Void) async throws {
        let pair = try StorePair(durableFlags: durableFlags)
        var failure: (any Error)?
        do {
            try await body(pair)
        } catch {
            failure = TestFailure("\(error)\n\(pair.volatile.logTail)")
        }

        await pair.client.close()
        await pair.durableClient.close()
        await pair.durable.discard()
        await pair.volatile.discard()
        if let failure { throw failure }
    }

    /// Kills the volatile store and starts it again. Returns its revision.
    @discardableResult
    func restart(isReboot: Bool) async throws -> Int64 {
        await volatile.killHard()
        try? FileManager.default.removeItem(atPath: volatile.logPath)
        if isReboot { try? FileManager.default.removeItem(atPath: folder.path("run")) }
        try await volatile.start()

        var revision: Int64?
        try await eventually("the client has connected again") {
            revision = try? await client.get("/lease").header.revision
            return revision != nil
        }
        return revision ?? 0
    }

    func expectRefusal(_ text: String, _ flags: [String] = []) async throws {
        await volatile.killHard()
        try? FileManager.default.removeItem(atPath: volatile.logPath)
        try volatile.launch(flags)

        let status = await volatile.waitForEnd(within: .seconds(60))
        #expect(status != nil, "\(volatile.logTail)")
        #expect(status != 0, "\(volatile.logTail)")
        #expect(volatile.logText.contains(text), "\(volatile.logTail)")
    }

    func doctor() async throws -> String { try await Tool.run(["--endpoints", durable.endpoint, "doctor"]).output }

    func addLearner(at endpoint: String) async throws -> Shell.Result {
        let peer = "http://127.0.0.1:\(try FreePorts.next())"
        return try await Tool.run(["--endpoints", endpoint, "member", "add", "b", "--learner", "--peer-urls", peer])
    }
}

extension ServerTests {
    /// A second store keeps Kubernetes' Leases beside the durable one, and loses them at a reboot.
    @Suite("volatile store") struct VolatileStore {
        @Test("it keeps its keys through a restart, and starts above all served revisions after a reboot")
        func lives() async throws {
            try await StorePair.run { pair in
                let life = StorePair.life
                try pair.volatile.launch()
                try await pair.volatile.waitForLog("waiting for the durable store")

                try await pair.durable.start()
                try await pair.volatile.waitUntilServing()
                #expect(try await pair.client.put("/lease", "held") == life + 1)

                #expect(try await pair.restart(isReboot: false) == life + 1)
                #expect(try await pair.client.get("/lease").count == 1)

                #expect(try await pair.restart(isReboot: true) == 2 * life)
                #expect(try await pair.client.get("/lease").kvs.isEmpty)
                let old = await failure { _ = try await pair.client.get("/lease", revision: life + 1) }
                #expect(old?.message.contains("compacted") == true)

                // The durable store is restored from an older backup, then the file is lost, and then it is damaged.
                let file = URL(filePath: pair.folder.path("revision"))
                try await pair.durableClient.put(StorePair.key, "\(life)")
                #expect(try await pair.restart(isReboot: true) == 3 * life)
                try FileManager.default.removeItem(at: file)
                #expect(try await pair.restart(isReboot: true) == 4 * life)
                try Data("0000000x00000000000\n".utf8).write(to: file)
                #expect(try await pair.restart(isReboot: true) == 5 * life)

                // A start was interrupted before the store had its name.
                await pair.volatile.killHard()
                let snap = pair.folder.path("run/volatile/member/snap")
                try FileManager.default.moveItem(atPath: snap + "/db", toPath: snap + "/restore.part")
                #expect(try await pair.restart(isReboot: false) == 6 * life)

                try Data("another program's file\n".utf8).write(to: file)
                try await pair.expectRefusal("contains no revision")
                try FileManager.default.removeItem(at: file)
                #expect(try await pair.restart(isReboot: true) == 7 * life)
            }
        }

        @Test("it starts above a durable store with a high revision, and beside a full one")
        func highAndFull() async throws {
            try await StorePair.run(durableFlags: ["--quota-backend-bytes=100000"]) { pair in
                let backup = pair.folder.path("backup")
                let disk = pair.folder.path("disk")
                try await pair.durable.start()
                try await Tool.succeed(["--endpoints", pair.durable.endpoint, "snapshot", "save", backup])
                await pair.durable.killHard()
                try FileManager.default.removeItem(atPath: disk)

                try await Tool.succeed([
                    "snapshot", "restore", backup, "--data-dir", disk, "--mark-compacted", "--bump-revision",
                    "\(5 * StorePair.life)",
                ])
                try await pair.durable.start()
                #expect(try await pair.restart(isReboot: true) == 6 * StorePair.life)

                var count = 0
                try await eventually("the durable store is full") {
                    count += 1
                    _ = try? await pair.durableClient.put("/big/\(count)", Data(count: 20_000))
                    return (try? await pair.durableClient.put("/small/\(count)", "x")) == nil
                }
                #expect(try await pair.restart(isReboot: true) == 7 * StorePair.life)
            }
        }

        @Test("no other machine can reach it, and neither store grows until it is turned off")
        func oneMachine() async throws {
            try await StorePair.run { pair in
                try await pair.durable.start()

                let port = "http://127.0.0.1:\(try FreePorts.next())"
                try await pair.expectRefusal("only unix sockets", ["--listen-client-urls", port])
                try await pair.expectRefusal("has no peers", ["--listen-peer-urls", port])
                try await pair.expectRefusal("must be a unix:// URL", ["--volatile-beside", pair.durable.endpoint])

                try await pair.restart(isReboot: true)
                #expect(try await pair.addLearner(at: pair.socket).errors.contains("takes no other member"))

                // The durable store's refusal names the command that turns the volatile store off.
                let refused = try await pair.addLearner(at: pair.durable.endpoint)
                let command = try #require(refused.errors.firstMatch(of: /`martletctl (.*)`/), "\(refused.errors)").1
                let words = command.split(separator: " ").map(String.init)
                try await Tool.succeed(["--endpoints", pair.durable.endpoint] + words)
                #expect(try await pair.addLearner(at: pair.durable.endpoint).exitStatus == 0)

                try await pair.expectRefusal("has 2 members")
                #expect(try await !pair.doctor().contains("volatile"))

                try await pair.durableClient.put(StorePair.key, "1")
                #expect(try await pair.doctor().contains("one machine, but the cluster has 2 members"))
            }
        }

        @Test("the doctor finds a second server")
        func secondServer() async throws {
            try await StorePair.run { pair in
                let server = #"{"metadata":{"labels":{"node-role.kubernetes.io/control-plane":"true"}}}"#
                try await pair.durable.start()
                try await pair.restart(isReboot: true)

                try await pair.durableClient.put("/registry/minions/first", server)
                try await pair.durableClient.put("/registry/minions/agent", #"{"metadata":{}}"#)
                #expect(try await !pair.doctor().contains("volatile"))

                try await pair.durableClient.put("/registry/minions/second", server)
                try await pair.durableClient.put("/registry/masterleases/192.0.2.2", "{}")
                let problem =
                    "CRITICAL: A volatile store keeps Leases for one machine, but 2 Nodes are servers, "
                    + "and an API server"
                #expect(try await pair.doctor().contains(problem))
            }
        }

        @Test("when it is full, it refuses new Leases, but renews and deletes the existing ones")
        func full() async throws {
            try await StorePair.run { pair in
                let value = Data(count: 20_000)
                let leaked = "/registry/leases/default/"
                let quota = ["--quota-backend-bytes=1000000"]
                try await pair.durable.start()
                try pair.volatile.launch(quota)
                try await pair.volatile.waitUntilServing()

                for number in 0..<49 { try await pair.client.put(leaked + "\(number)", value) }
                let refusal = await failure { try await pair.client.put(leaked + "new", value) }
                #expect(refusal?.code == .resourceExhausted)
                #expect(try await pair.doctor().contains("NOSPACE"))

                // The API server renews in a transaction, and takes a lease for its own address.
                var renewal = Etcdserverpb_TxnRequest()
                renewal.success = [Etcdserverpb_RequestOp()]
                renewal.success[0].requestPut.key = Data((leaked + "0").utf8)
                renewal.success[0].requestPut.value = value
                for _ in 0..<100 { _ = try await pair.client.txn(renewal) }
                try await Tool.succeed(["--endpoints", pair.socket, "lease", "grant", "600"])
                try await pair.client.put("/registry/leases/kube-node-lease/new", "held")

                // A leak in the system's namespace leaves room for the API server's address.
                let small = Data(count: 5000)
                let leak = await failure {
                    for number in 0..<30 { try await pair.client.put("/registry/leases/kube-system/\(number)", small) }
                }
                #expect(leak?.code == .resourceExhausted)
                let revision = try await pair.client.put("/registry/masterleases/192.0.2.1", small)

                let growth = await failure { try await pair.client.put(leaked + "0", Data(count: 200_000)) }
                #expect(growth?.code == .resourceExhausted)

                // The log is applied again with the same results.
                await pair.volatile.killHard()
                try pair.volatile.launch(quota)
                try await eventually("the store is back") {
                    (try? await pair.client.get(leaked).header.revision) == revision
                }

                try await Tool.succeed(["--endpoints", pair.socket, "del", "--prefix", leaked])
                try await eventually("the alarm ends") { (try? await pair.client.put(leaked + "new", value)) != nil }
            }
        }

        @Test("its files stay small under many writes, which it compacts by itself")
        func small() async throws {
            try await StorePair.run { pair in
                try await pair.durable.start()
                try await pair.restart(isReboot: true)

                for _ in 0..<300 {
                    try await eventually("a compaction has made room") {
                        (try? await pair.client.put("/lease", Data(count: 32_000))) != nil
                    }
                }

                try await eventually("the history is compacted") {
                    let old = await failure { _ = try await pair.client.get("/lease", revision: StorePair.life + 200) }
                    return old?.message.contains("compacted") == true
                }

                let used = try await Shell.run(["/usr/bin/du", "-s", "--block-size=1", pair.folder.path("run")]).output
                #expect(try #require(Int(used.prefix { $0.isNumber })) < 20_000_000)
            }
        }
    }
}
