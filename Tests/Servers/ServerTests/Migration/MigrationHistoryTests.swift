import Foundation
import MartletClient
import MartletEtcdAPI
import MartletPrimitives
import MartletServerProcesses
import MartletTestSupport
import SwiftProtobuf
import Testing

/// One random history on two members. One stays on etcd. The other moves between etcd and Martlet by every migration
/// path.
private final class Journey {
    private enum Path: CaseIterable {
        /// Each of these goes from etcd to Martlet and back.
        case directoryAfterKill, interruptedDirectory, toolsOfEtcd, ownTools, convertedSnapshot
    }

    private let control: TestServer
    private let member: MovingMember
    private var random: PRNG
    private var generator: OperationGenerator

    init(seed: UInt64, control: TestServer) throws {
        self.control = control
        member = try MovingMember(hasSeparateLog: seed % 2 == 0)
        random = PRNG(seed: seed)
        generator = OperationGenerator(seed: seed)
    }

    func run() async throws {
        try await member.start(.etcd)
        try await onBoth { client in
            _ = try await client.userAdd(.with { ($0.name, $0.password) = ("root", "pw-root") })
            _ = try await client.userGrantRole(.with { ($0.user, $0.role) = ("root", "root") })
        }

        for path in Path.allCases.map({ (random.next(), $0) }).sorted(by: { $0.0 < $1.0 }).map(\.1) {
            for target in [TestServer.Kind.martlet, .etcd] {
                try await changeUsers()
                try await changeKeys()
                try await move(on: path, to: target)

                let expected = try await control.state()
                let actual = try await member.server.state()
                guard expected == actual else {
                    throw TestFailure("\(path) to \(target): \(Array(actual.difference(from: expected)))")
                }
            }
        }
    }

    // MARK: The history

    private func onBoth(_ body: (EtcdClient) async throws -> Void) async throws {
        for server in [control, member.server] { try await server.asRoot(body) }
    }

    private func changeUsers() async throws {
        let seed = random.next()
        for server in [control, member.server] {
            var history = try AuthHistory(seed: seed, server: server)
            for _ in 0..<30 { _ = await history.next() }
            await history.close()
        }
    }

    private func changeKeys() async throws {
        generator.revision = try await control.asRoot { try await $0.get("a").header.revision }
        let operations = (0..<80).map { _ in generator.next() }

        // Some of the requests are invalid. Both servers refuse those.
        try await onBoth { client in
            for operation in operations {
                switch operation {
                case .put(let request): _ = try? await client.put(request)
                case .deleteRange(let request): _ = try? await client.deleteRange(request)
                case .txn(let request): _ = try? await client.txn(request)
                case .compact(let request) where request.revision > 0:
                    try? await client.compact(request.revision, isPhysical: true)
                case .leaseGrant(let request): _ = try? await client.leaseGrant(request)
                case .leaseRevoke(let id): _ = try? await client.leaseRevoke(.with { $0.id = id })
                default: break
                }
            }

            // Without any key, the hashes of etcd's versions differ.
            try await client.put("last", "")
        }
    }

    /// Removes the learner, and adds another one, which never starts.
    private func changeLearner(adds: Bool) async throws {
        let first = "http://127.0.0.1:\(try FreePorts.next())"
        let second = "http://127.0.0.1:\(try FreePorts.next())"
        try await onBoth { client in
            // etcd 3.5.1 drops a change that comes before it has finished the last one. A write between them helps.
            func settle() async throws { try await client.delete("no such key") }
            for learner in try await client.memberList().members where learner.isLearner {
                _ = try await client.memberRemove(id: learner.id)
                try await settle()
            }

            guard adds else { return }
            let added = try await client.memberAdd(.with { ($0.peerUrls, $0.isLearner) = ([first], true) })
            try await settle()

            // The second learner is refused, but its entry is in the log.
            _ = try? await client.memberAdd(.with { ($0.peerUrls, $0.isLearner) = ([second], true) })
            #expect(added.member.isLearner)
        }
    }

    // MARK: The moves

    private func move(on path: Path, to target: TestServer.Kind) async throws {
        let keepsIdentity = path == .directoryAfterKill || path == .interruptedDirectory
        try await changeLearner(adds: keepsIdentity)
        guard keepsIdentity else { return try await moveSnapshot(on: path, to: target) }

        let identity = try await member.server.identity()
        if path == .directoryAfterKill {
            try await member.crash()
        } else {
            await member.server.terminate()
            for _ in 0..<3 { try await interruptConversion(to: target) }
        }

        if target == .etcd { try await member.migrateToEtcd() }
        try await member.start(target)
        #expect(try await member.server.identity() == identity)
    }

    /// Kills a conversion at a random moment after its beginning. Every moment must be harmless.
    private func interruptConversion(to target: TestServer.Kind) async throws {
        let delay = Duration.microseconds(random.next(in: 0..<30_000))
        if target == .martlet {
            let offset = member.server.logText.utf8.count
            member.kind = .martlet
            try member.server.launch()
            let server = member.server
            try await eventually("the conversion begins") {
                let log = String(decoding: server.logText.utf8.dropFirst(offset), as: UTF8.self)
                return log.contains("converting") || log.contains("ready to serve")
            }

            try await Task.sleep(for: delay)
            return await server.killHard()
        }

        let log = member.folder.path("tool")
        let tool = try ChildProcess(
            [try Binaries.martlet() + "ctl", "migrate", "to-etcd"] + member.directoryFlags, output: log, errors: log)
        try await eventually("the conversion begins") {
            member.has("member/snap/to-etcd.part") || tool.exitStatus != nil
        }

        try await Task.sleep(for: delay)
        tool.signal(SIGKILL)
        _ = await tool.wait(atMost: .seconds(60))
    }

    private func moveSnapshot(on path: Path, to target: TestServer.Kind) async throws {
        let file = member.folder.path("snapshot")
        let save = [
            "--endpoints", member.server.endpoint, "--user", "root:pw-root", "--dial-timeout=60s", "snapshot", "save",
            file,
        ]
        switch path {
        case .toolsOfEtcd: try await Tool.reference("etcdctl", save)
        case .ownTools: try await Tool.succeed(save + ["--format", "etcd"])
        default:
            try await Tool.succeed(save)
            try await Tool.succeed(["snapshot", "convert", file, file])
        }

        await member.server.killHard()
        member.removeData()

        let restore = ["snapshot", "restore", file] + member.directoryFlags + member.identityFlags
        let restoresWithEtcdutl = path == .toolsOfEtcd || (path == .convertedSnapshot && target == .etcd)
        if restoresWithEtcdutl {
            // `status` checks the structure of the whole file.
            try await Tool.reference("etcdutl", ["snapshot", "status", file])
            try await Tool.reference("etcdutl", restore)
        } else {
            try await Tool.succeed(restore + ["--bump-revision", "0"])
            if target == .etcd { try await member.migrateToEtcd() }
        }

        try await member.start(target)
    }
}

extension ServerTests {
    /// A member that moves between etcd and Martlet has the same state as one that stays on etcd.
    @Suite("differential migration") struct DifferentialMigration {
        @Test("a history that moves between etcd and Martlet ends like one that stays", arguments: [2 as UInt64])
        func journeys(seed: UInt64) async throws { try await travel(seed: seed) }
    }
}

/// Runs the differential migration with random seeds.
@Suite(.soak) struct MigrationSoak {
    @Test("new histories move between etcd and Martlet")
    func journeys() async throws {
        let end = ContinuousClock.now + Soak.duration
        repeat { try await travel(seed: .random(in: 0..<1 << 40)) } while ContinuousClock.now < end
    }
}

private func travel(seed: UInt64) async throws {
    try await withServer(.etcd, MovingMember.quickElection + ["--bcrypt-cost=4"]) { control in
        do {
            try await Journey(seed: seed, control: control).run()
        } catch {
            throw TestFailure("seed \(seed): \(error)")
        }
    }
}
