import FoundationEssentials
import MartletClient
import MartletEtcdAPI
import MartletPrimitives
import MartletTransport
import MartletWire
import NIOCore

/// Guarantees of etcd that matter to Kubernetes, checked more strictly than an API server can: with requests that it
/// does not send, or by fields that it does not read. `cases/guarantees` and `FaultCases` have more of them.
enum GuaranteeCases {
    static let all: [Case] = [
        Case(
            "guarantees", "etcd-15220-progress-while-unsynced",
            doc: "A stream gets no progress response while one of its watches is not synced [etcd#15220]",
            timeout: .seconds(60), body: unsyncedProgress),
        Case(
            "guarantees", "thousand-keys-on-a-lease",
            doc: "A thousand keys of one lease expire in one revision, in one watch response, each with its old value "
                + "[kubernetes, lease_manager.go]", timeout: .seconds(60), isSlow: true, body: thousandKeys),
        Case(
            "guarantees", "prev-kv-under-compaction",
            doc: "Every event except a creation has the old value, unless a compaction has removed it "
                + "[rpc.proto, prev_kv; k8s#76675, etcd#10681]", needs: [.private], timeout: .seconds(60),
            body: { try await previousUnderCompaction($0, mayLoseHistory: true) }),
        Case(
            "guarantees", "etcd-18089-delete-at-compacted-revision",
            doc: "A delete whose revision is compacted at the same time still reaches the watches [etcd#18089]",
            needs: [.private], body: deleteAtCompaction),
        Case(
            "guarantees", "pages-until-compacted",
            doc: "Pages at one revision are exact until it is compacted; then they fail, and a new list works "
                + "[kubernetes, continue tokens; 410 Gone]", needs: [.private], body: pages),
        Case(
            "guarantees", "compaction-election",
            doc:
                "One of many API servers wins the election by compact_rev_key, and only it compacts "
                + "[kubernetes, compact.go]", needs: [.private], body: election),
    ]

    private static let unsyncedProgress: @Sendable (CaseContext) async throws -> Void = { context in
        let first = try await context.put("load/0", "x")
        let load = WriteLoad(context)
        await load.run(writers: 8, count: 200)
        let current = try await context.revision()

        for round in 0..<5 {
            let watch = WatchReader(try await context.open(Method(.watch), endpoint: round))
            try await watch.create(context.watchRequest("none") { $0.watchID = 1 })
            try await watch.send(context.watchRequest("load/", from: first) { $0.watchID = 2 })
            for _ in 0..<10 { try await watch.requestProgress() }

            var seen: Int64 = 0
            while seen < current {
                let response = try await watch.nextResponse()
                if response.created { continue }
                if let last = response.events.last {
                    seen = last.kv.modRevision
                } else if response.header.revision > seen, response.watchID == -1 {
                    throw CaseFailure("progress up to \(response.header.revision) was told at \(seen)")
                }
            }
            watch.stream.cancel()
        }
    }

    private static let thousandKeys: @Sendable (CaseContext) async throws -> Void = { context in
        let watch = try await context.watch("events/")
        let lease = try await context.grant(ttl: 4)
        // The lease must outlast the writes, however long they take.
        let renewing = Task {
            while true {
                try await Task.sleep(for: .seconds(1))
                _ = try await LeaseCases.keepAlive(lease, at: context.endpoint, context)
            }
        }
        defer { renewing.cancel() }

        try await withThrowingTaskGroup(of: Void.self) { group in
            for writer in 0..<10 {
                group.addTask {
                    for number in 0..<100 {
                        try await context.put("events/\(writer * 100 + number)", "old \(number)", lease: lease)
                    }
                }
            }
            try await group.waitForAll()
        }
        renewing.cancel()

        _ = try await watch.events(1000)
        let response = try await watch.nextResponse(within: .seconds(20))
        try context.expectEqual(response.events.count, 1000, "events in the response")
        let revisions = Set(response.events.map(\.kv.modRevision))
        try context.expectEqual(revisions.count, 1, "revisions of the expiry")
        try context.expect(
            response.events.allSatisfy { $0.type == .delete && $0.hasPrevKv && $0.prevKv.lease == lease },
            "a delete has no old value")
        try context.expectEqual(try await context.list("events/").count, 0, "keys left")
    }

    /// - Parameter mayLoseHistory: false demands more than the API does: that no compaction affects a running watch.
    static func previousUnderCompaction(_ context: CaseContext, mayLoseHistory: Bool) async throws {
        var watches: [WatchReader] = []
        for number in 0..<6 { watches.append(try await context.watch("load/", endpoint: number)) }

        let load = WriteLoad(context)
        let writing = Task { await load.run(writers: 4, count: 250) }
        let compacting = Task {
            while !Task.isCancelled {
                guard let revision = try? await context.revision() else { continue }
                try? await context.compact(revision, isPhysical: revision % 2 == 0)
                try? await Task.sleep(for: .milliseconds(10))
            }
        }

        await writing.value
        compacting.cancel()
        await compacting.value

        var compacted: Int64 = 0
        if mayLoseHistory { compacted = try await context.revision() }

        // These writes replace values that have lived through the compactions.
        await load.run(writers: 4, count: 25)
        let last = try await context.put("load/last", "x")

        nextWatch: for watch in watches {
            var log = WatchLog(compacted: compacted)
            while log.lastRevision < last {
                let response = try await watch.nextResponse()
                if mayLoseHistory, response.compactRevision > log.lastRevision { continue nextWatch }
                try log.take(response)
            }
            try log.checkComplete(load.acknowledged)
        }
    }

    private static let deleteAtCompaction: @Sendable (CaseContext) async throws -> Void = { context in
        for round in 0..<25 {
            let watch = try await context.watch("a")
            try await context.put("a", "\(round)")
            let deleted = try await context.delete("a").revision
            try await context.compact(deleted)

            let events = try await watch.events(2)
            try context.expectEqual(events[1].type, .delete, "second event")
            try context.expectEqual(events[1].kv.modRevision, deleted, "revision of the delete")
            watch.stream.cancel()
        }
    }

    private static let pages: @Sendable (CaseContext) async throws -> Void = { context in
        for number in 0..<300 { try await context.put("pods/\(1000 + number)", "x") }
        let firstPage = try await context.list("pods/", limit: 100)
        let revision = firstPage.header.revision
        try context.expectEqual(firstPage.count, 300, "count of the first page")
        let start = (firstPage.kvs.last?.key ?? Data()) + [0]

        // A compaction at the list's own revision must leave its pages readable.
        try await context.delete("pods/1150")
        try await context.put("pods/1151", "changed")
        try await context.compact(revision)
        let second = try await context.list("pods/", limit: 100, revision: revision) { $0.key = start }
        try context.expectEqual(second.count, 200, "count of the second page")
        try context.expect(second.kvs.allSatisfy { $0.value == Data("x".utf8) }, "the page has later values")

        try await context.compact(revision + 1)
        try await context.expectError(
            .outOfRange, "etcdserver: mvcc: required revision has been compacted", "a page at a compacted revision"
        ) { _ = try await context.list("pods/", limit: 100, revision: revision) { $0.key = start } }
        try context.expectEqual(try await context.list("pods/", limit: 100).count, 299, "count of a new list")
    }

    private static let election: @Sendable (CaseContext) async throws -> Void = { context in
        let key = context.key("compact_rev_key")
        for round in Int64(0)..<5 {
            let revision = try await context.put("a", "\(round)")
            let winners = try await withThrowingTaskGroup(of: Bool.self) { group in
                for server in 0..<5 {
                    group.addTask {
                        var compare = Etcdserverpb_Compare()
                        compare.key = key
                        compare.target = .version
                        compare.version = round

                        var request = Etcdserverpb_TxnRequest()
                        request.compare = [compare]
                        request.success = [.put(key, "\(revision)")]
                        request.failure = [.range(key)]

                        let response = try await context.txn(request, endpoint: server)
                        guard !response.succeeded else { return true }
                        let row = response.responses.first?.responseRange.kvs.first
                        try context.expectEqual(row?.version, round + 1, "version that a loser sees")
                        return false
                    }
                }
                return try await group.reduce(0) { $0 + ($1 ? 1 : 0) }
            }
            try context.expectEqual(winners, 1, "winners of round \(round)")

            try await context.compact(revision)
            try await context.expectError(.outOfRange, nil, "a read of the past") {
                _ = try await context.get("a", revision: revision - 1)
            }
        }
    }
}
