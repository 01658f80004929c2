import FoundationEssentials
import Glibc
import MartletClient
import MartletEtcdAPI
import MartletTransport
import MartletWire
import NIOCore

/// Cases that kill, suspend or restart the server. Each needs its own process. Most of them are bugs that etcd once had
/// (docs/internals/kubernetes-contract.md, section 10).
enum FaultCases {
    static let all: [Case] = [
        Case(
            "guarantees", "etcd-14370-killed-after-acknowledgement",
            doc: "A single member that is killed has every acknowledged write after its restart [etcd#14370]",
            needs: [.process], timeout: .seconds(120)
        ) { context in try await kill(context, rounds: 4) { _, _ in } },
        Case(
            "guarantees", "etcd-13766-killed-under-load",
            doc: "After a kill no write is lost and none is applied twice [etcd#13766]",
            needs: [.process], timeout: .seconds(120)
        ) { context in
            try await kill(context, rounds: 4) { context, round in
                for number in 0..<100 { _ = try? await context.put("bulk/\(round)-\(number)", Data(count: 20_000)) }
            }
        },
        Case(
            "guarantees", "etcd-17780-killed-while-compacting",
            doc: "The revision does not decrease when a server is killed while it compacts [etcd#17780]",
            needs: [.process], timeout: .seconds(120)
        ) { context in
            try await kill(context, rounds: 4, isCompacted: true) { context, _ in
                guard let revision = try? await context.revision() else { return }
                try? await context.compact(max(2, revision - 3), isPhysical: false)
            }
        },
        Case(
            "guarantees", "etcd-14685-killed-while-defragmenting",
            doc: "The revision and the data survive a kill during defragmentation [etcd#14685]",
            needs: [.process], timeout: .seconds(120)
        ) { context in
            try await kill(context, rounds: 4) { context, _ in
                Task {
                    let _: Etcdserverpb_DefragmentResponse? = try? await context.call(
                        Method(.defragment), Etcdserverpb_DefragmentRequest(), timeout: .seconds(2))
                }
                try? await Task.sleep(for: .milliseconds(10))
            }
        },
        Case(
            "guarantees", "etcd-20418-paused-process",
            doc: "A server that was suspended returns no stale read when it continues [etcd#20418]",
            needs: [.process], timeout: .seconds(60), body: paused),
        Case(
            "guarantees", "etcd-15271-watch-after-restart",
            doc: "A watch that resumes after a restart does not go back in time [etcd#15271]", needs: [.process],
            timeout: .seconds(60), body: watchAfterRestart),
        Case(
            "guarantees", "graceful-restart",
            doc: "After a stop by SIGTERM all writes are there [op-guide]", needs: [.process],
            timeout: .seconds(60)
        ) { context in
            guard let server = context.server else { throw CaseSkip("needs a server that the suite has started") }
            let revision = try await context.put("a", "1")

            await server.end(isKilled: false)
            try await server.start()

            let row = try await context.get("a")
            try context.expectEqual(row.kvs.first?.modRevision, revision, "mod revision after the restart")
            try context.expectEqual(try await context.put("a", "2"), revision + 1, "revision of the next write")
        },
        Case(
            "guarantees", "compaction-survives-restart",
            doc: "A compacted revision stays compacted after a restart [data model]", needs: [.process],
            timeout: .seconds(60)
        ) { context in
            guard let server = context.server else { throw CaseSkip("needs a server that the suite has started") }
            let first = try await context.put("a", "1")
            let last = try await context.put("a", "2")
            try await context.compact(last, isPhysical: true)

            await server.end(isKilled: true)
            try await server.start()

            try await context.expectError(
                .outOfRange, "etcdserver: mvcc: required revision has been compacted", "a read after the restart"
            ) { _ = try await context.get("a", revision: first) }
            try context.expectEqual(try await context.get("a").kvs.first?.version, 2, "version after the restart")
        },
    ]

    /// Kills the server under load several times, and checks each time that no acknowledged write is lost.
    private static func kill(
        _ context: CaseContext, rounds: Int, isCompacted: Bool = false,
        _ disturb: @Sendable (CaseContext, Int) async throws -> Void
    ) async throws {
        guard let server = context.server else { throw CaseSkip("needs a server that the suite has started") }
        let first = try await context.put("load/first", "x")
        var acknowledged: [Int64: Int] = [first: 1]
        var newest = first

        for round in 0..<rounds {
            let load = WriteLoad(context)
            let writing = Task { await load.run(writers: 4) }
            try await load.awaitWrite()
            try await Task.sleep(for: .milliseconds(150))
            try await disturb(context, round)
            try await Task.sleep(for: .milliseconds(20 * round))

            await server.end(isKilled: true)
            load.stop()
            await writing.value
            acknowledged.merge(load.acknowledged) { _, new in new }
            newest = max(newest, load.newestRevision)

            try await server.start()
            let revision = try await context.revision()
            try context.expect(revision >= newest, "revision \(revision) after \(newest) was acknowledged")
        }

        if isCompacted { return try await checkLive(context, newest) }

        let last = try await context.put("load/last", "x")
        let watch = try await context.watch("load/", from: first)
        var log = WatchLog()
        while log.lastRevision < last { try log.take(try await watch.nextResponse()) }
        try log.checkComplete(acknowledged)
    }

    /// Checks a store whose history is compacted: the remaining data must be consistent, and new writes must work.
    private static func checkLive(_ context: CaseContext, _ newest: Int64) async throws {
        let revision = try await context.revision()
        let rows = try await context.list("load/").kvs
        try context.expect(rows.allSatisfy { $0.modRevision <= revision }, "a row is younger than the store")
        try context.expectEqual(try await context.put("load/last", "x"), revision + 1, "revision of the next write")
    }

    private static let paused: @Sendable (CaseContext) async throws -> Void = { context in
        guard let server = context.server else { throw CaseSkip("needs a server that the suite has started") }
        for round in 0..<3 {
            let revision = try await context.put("a", "\(round)")
            server.signal(SIGSTOP)
            let earlyRead = Task { try await context.get("a", timeout: .seconds(12)) }
            try await Task.sleep(for: .milliseconds(1500))

            // The other members of a cluster continue meanwhile, if necessary with a new leader.
            var newest = revision
            if context.target.endpoints.count > 1 {
                newest = try await eventually {
                    try await context.put("a", "elsewhere \(round)", endpoint: context.endpoint + 1)
                }
            }

            let lateRead = Task { try await context.get("a", timeout: .seconds(12)) }
            try await Task.sleep(for: .milliseconds(50))
            server.signal(SIGCONT)

            if let response = try? await lateRead.value {
                let read = response.kvs.first?.modRevision ?? 0
                try context.expect(read >= newest, "revision \(read) read after \(newest) was acknowledged")
            }

            // A read that fails is not a stale read.
            if let response = try? await earlyRead.value {
                let read = response.kvs.first?.modRevision ?? 0
                try context.expect(read >= revision, "revision \(read) read over a pause, after \(revision)")
            }

            _ = try await eventually { try await context.put("a", "again \(round)") }
        }
    }

    /// Repeats a write until it succeeds or the time limit (see `Patience`) expires.
    private static func eventually(_ write: () async throws -> Int64) async throws -> Int64 {
        let deadline = ContinuousClock.now + Duration.seconds(10).atLeastMinimumWait
        while true {
            do { return try await write() } catch {
                if ContinuousClock.now >= deadline { throw error }
            }
            try await Task.sleep(for: .milliseconds(50))
        }
    }

    private static let watchAfterRestart: @Sendable (CaseContext) async throws -> Void = { context in
        guard let server = context.server else { throw CaseSkip("needs a server that the suite has started") }
        let first = try await context.put("load/first", "x")
        var log = WatchLog()
        for round in 0..<3 {
            let load = WriteLoad(context)
            await load.run(writers: 2, count: 40)
            let last = try await context.put("load/round\(round)", "x")

            let watch = try await context.watch("load/", from: max(first, log.lastRevision + 1))
            while log.lastRevision < last { try log.take(try await watch.nextResponse()) }
            try log.checkComplete(load.acknowledged)

            await server.end(isKilled: round != 1)
            try await server.start()
            let revision = try await context.revision()
            try context.expect(
                revision >= log.lastRevision, "revision \(revision) after \(log.lastRevision) was delivered")
        }
    }
}
