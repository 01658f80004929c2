import Foundation
import MartletClient
import MartletEtcdAPI
import MartletTestSupport
import NIOConcurrencyHelpers
import Testing

@testable import MartletHistories

/// A run of the chaos test: one cluster, one schedule of faults, one history.
struct ChaosRun {
    /// The seed of the schedule. A failure names it, and `MARTLET_CHAOS_SEED` repeats it.
    static var chosenSeed: UInt64 {
        Binaries.environment("MARTLET_CHAOS_SEED").flatMap { UInt64($0) } ?? .random(in: 0..<1_000_000)
    }

    let members: Int
    let seed: UInt64
    /// Faults that always occur, even in a short run.
    let faults: [Nemesis.Fault]

    func run(for time: Duration) async throws {
        let mayMount = await Rights.mayMount.value
        let cluster = try await TestCluster.started(
            members, hasLinks: true, hasDisks: mayMount && members == 3,
            hasSlowDisks: await SlowDisk.isAvailable)
        var nemesis = try Nemesis(cluster, seed: seed &* 10 &+ UInt64(members), first: faults)

        do {
            try await run(cluster, &nemesis, time)
        } catch {
            let tails = cluster.logTails
            await cluster.stop()
            let timeline = nemesis.timeline.suffix(40).joined(separator: "\n")
            throw TestFailure("\(members) members, seed \(seed): \(error)\n\(timeline)\n\(tails)")
        }

        await cluster.discard()
    }

    private func run(_ cluster: TestCluster, _ nemesis: inout Nemesis, _ time: Duration) async throws {
        let history = History()
        let clients = ChaosClients(history: history, cluster: cluster, seed: seed, compactions: nemesis.compactions)
        let writing = Task { await clients.write() }
        let watching = Task { await clients.watch() }
        defer {
            writing.cancel()
            watching.cancel()
        }

        try await nemesis.run(until: .now + time)

        // All faults have ended. The cluster must serve again, and all members must catch up.
        for member in cluster.members { try await member.server.waitUntilServing() }
        try await eventually("more than 500 calls are answered") { history.answeredCount > 500 }
        writing.cancel()
        await writing.value

        let client = cluster.client()
        try await eventually("leases that nobody renews end") {
            (try? await client.leaseLeases())?.leases.isEmpty ?? false
        }

        // Gets the final revision with a read. A write would add a revision that the watchers never see, because they
        // do not watch this key.
        let last = try await client.get("after the storm").header.revision
        await client.close()

        clients.goal.withLockedValue { $0 = last }
        try await eventually("the watchers see everything") {
            history.events.count >= last - 1 || !history.violations.isEmpty
        }
        watching.cancel()
        await watching.value

        try await cluster.waitUntilEqual()
        if members == 1 { try await checkRestarts(of: cluster[0]) }
        try await clients.readAgain(at: cluster[0], through: last)

        let violations = HistoryCheck.violations(history, last: last)
        if !violations.isEmpty {
            throw TestFailure("\(violations.count) violations:\n" + violations.prefix(10).joined(separator: "\n"))
        }

        print(
            "chaos: \(members) members, seed \(seed): \(nemesis.timeline.count) faults, "
                + "\(history.operations.count) calls, \(history.answeredCount) answered, \(last) revisions; "
                + "\(ChaosTally(history)); links: \(linkFaults(nemesis))")
        #expect(nemesis.missing.isEmpty, "seed \(seed): these faults met no traffic")
    }

    /// Neither a kill nor a clean stop changes the hash or the leases. A single member has no peer to compare with.
    private func checkRestarts(of member: TestMember) async throws {
        var grant = Etcdserverpb_LeaseGrantRequest()
        grant.ttl = 3600
        let kept = try await member.client.leaseGrant(grant).id
        var revoke = Etcdserverpb_LeaseRevokeRequest()
        revoke.id = try await member.client.leaseGrant(grant).id
        _ = try await member.client.leaseRevoke(revoke)

        let before = try await member.client.hashKV()
        for isClean in [false, true] {
            if isClean {
                // etcd sends itself the same signal again at the end.
                #expect([0, 128 + SIGTERM].contains(await member.server.terminate()))
            } else {
                await member.server.killHard()
            }
            try await member.server.start()
            try await member.waitUntilAnswering()

            let after = try await member.client.hashKV()
            #expect(after.hash == before.hash)
            #expect(after.compactRevision == before.compactRevision)
            #expect(try await member.client.leaseLeases().leases.map(\.id) == [kept])
        }
    }

    /// The number and the effects of the link faults.
    private func linkFaults(_ nemesis: Nemesis) -> String {
        let counts = Nemesis.Fault.ofLinks.map { "\($0) \(nemesis.made[$0] ?? 0)" }
        let effects = nemesis.links.effects
        return counts.joined(separator: ", ")
            + "; \(effects.held) pieces held, \(effects.delayed) late, \(effects.broken) connections broken"
    }
}

/// Counts the events that the checks cover.
private struct ChaosTally: CustomStringConvertible {
    private var renewals = 0
    private var missing = 0
    private var compactions = 0
    private var tooOld = 0
    private var compactedWatches = 0
    private var begunWatches = 0

    init(_ history: History) {
        for step in history.leases {
            switch step.kind {
            case .alive: renewals += 1
            case .missing: missing += 1
            case .asked, .revoking: break
            }
        }

        for operation in history.operations {
            switch operation.outcome {
            case .compacted: compactions += 1
            case .tooOld: tooOld += 1
            case .written, .unchanged, .read, .refused, .unknown: break
            }
        }

        for start in history.watchStarts {
            if case .compacted = start.outcome { compactedWatches += 1 } else { begunWatches += 1 }
        }
    }

    var description: String {
        "leases granted and renewed \(renewals) times, found gone \(missing) times; \(compactions) compactions, "
            + "\(tooOld) calls and \(compactedWatches) of \(compactedWatches + begunWatches) watches behind them"
    }
}
