import Foundation
import MartletBackups
import MartletClient
import MartletEtcdAPI
import MartletFakes
import MartletPrimitives
import MartletServerProcesses
import MartletTestSupport
import Testing

extension ServerTests.ContinuousBackupTests {
    private enum Mishap: CaseIterable {
        case restart, crash, unsetClock, slowClock, rightClock, emptyStart, swappedPlace, hole, fullPlace, otherCluster
    }

    /// The newest state of a history, and the directory that must have it.
    private struct Kept {
        let history: String
        var folder: String
        var state: State?
    }

    /// The part of a cluster's life since its last empty start.
    private struct Life {
        var leases: [Int64] = []
        var states: [Int64: State] = [:]
        var history: String?
    }

    @Test(
        "after each mishap a lag of 0 is true, and no history has lost its newest state",
        arguments: 1...(Soak.isOn ? UInt64(8) : 1))
    func randomHistoryWithMishaps(seed: UInt64) async throws {
        let flags = ["--backup-changes-interval=100ms", "--backup-interval=1s", "--backup-keep=3"]
        try await FaultyLocation.run(flags, count: 2) { place in
            var random = PRNG(seed: seed)
            var lives = [Life(), Life()]
            var kept: [Kept] = []
            try await place.server.start()
            try await work(on: place.server, &lives[0], &kept, place, &random)

            for mishap in Mishap.allCases.shuffled(using: &random) {
                try await cause(mishap, place, &kept)
                if mishap == .emptyStart { lives[0] = Life() }
                for (number, server) in place.servers.enumerated() where server.isRunning {
                    try await work(on: server, &lives[number], &kept, place, &random)
                }

                for one in kept {
                    let found = try restored(.newest, from: one.folder, history: one.history, warn: { _ in })
                    try #require(found == one.state, "history \(one.history) after \(mishap)")
                }
            }
        }
    }

    /// Makes random changes, and notes the state as kept once the member says that its lag is 0.
    private func work(
        on server: TestServer, _ life: inout Life, _ kept: inout [Kept], _ place: FaultyLocation, _ random: inout PRNG
    ) async throws {
        let state = try await server.asRoot { client in
            try await change(client, &random, count: 12, leases: &life.leases, &life.states)
            return State(
                hash: try await client.hashKV().hash, leaseCount: life.leases.count,
                roleCount: try await client.roleList().roles.count)
        }

        try await server.waitForNoLag()
        if life.history == nil {
            let histories = backupChains(in: place.path).compactMap { $0.history?.hex(width: 16) }
            life.history = histories.first { history in !kept.contains { $0.history == history } }
        }

        let history = try #require(life.history)
        kept.removeAll { $0.history == history && $0.folder == place.path }
        kept.append(Kept(history: history, folder: place.path, state: state))
    }

    private func cause(_ mishap: Mishap, _ place: FaultyLocation, _ kept: inout [Kept]) async throws {
        let server = place.server
        let running = place.servers.filter(\.isRunning)
        switch mishap {
        case .restart, .crash, .emptyStart, .unsetClock:
            if mishap == .crash { await server.killHard() } else { await server.terminate() }
            if mishap == .emptyStart { try server.loseData() }
            if mishap == .unsetClock { try place.set("clock", to: 1000 - UTCTime.now) }
            try await server.start()
        case .slowClock: try place.set("clock", to: -3 * 86_400)
        case .rightClock: try place.set("clock")
        case .otherCluster: try await place.servers[1].start()
        case .swappedPlace, .hole:
            // The members are suspended, so that no file is half written.
            for server in running { server.signal(SIGSTOP) }
            let away = place.folder.path("\(mishap)")
            try FileManager.default.moveItem(atPath: place.path, toPath: away)
            for number in kept.indices where kept[number].folder == place.path { kept[number].folder = away }
            try FileManager.default.createDirectory(atPath: place.path, withIntermediateDirectories: false)
            for name in fileNames(in: away) where mishap == .hole && name.hasSuffix(".changes") {
                try FileManager.default.copyItem(atPath: "\(away)/\(name)", toPath: "\(place.path)/\(name)")
            }

            for server in running { server.signal(SIGCONT) }
            try await eventually("each cluster has mended the place") {
                Set(backupChains(in: place.path).filter { !$0.snapshots.isEmpty }.map(\.history)).count == running.count
            }
        case .fullPlace:
            try place.set("room")
            _ = try await server.asRoot { try await $0.put("/unsent", "") }
            try await eventually("the lag grows") { try await server.backupMetric("lag_seconds") >= 2 }
            try place.end("room")
        }
    }
}
