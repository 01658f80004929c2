import FoundationEssentials
import MartletClient
import MartletEtcdAPI
import MartletPrimitives
import MartletTransport
import MartletWire
import NIOCore

/// Sequences of an API server's requests that cannot be written as YAML in `cases/kubernetes`. `ModelCases` has the
/// same requests under load. A case here sends only what an API server sends, and demands only what it reads; others
/// belong to `GuaranteeCases`. Source: docs/internals/kubernetes-contract.md;
/// staging/src/k8s.io/apiserver/pkg/storage/etcd3.
enum KubernetesCases {
    static let all: [Case] = [
        Case(
            "kubernetes", "idle-watch-progress",
            doc: "A watch without events reports the store's revision on request, so that its cache can serve a "
                + "consistent list [kine commits c40fead and 0dc5b17]", body: idleProgress),
        Case(
            "kubernetes", "long-replay",
            doc: "A watch that resumes thousands of revisions behind gets all of them [kubernetes, watcher.go]",
            timeout: .seconds(360), body: longReplay),
        Case(
            "kubernetes", "event-expires",
            doc: "A key with a lease is deleted after its TTL, and a watch gets the delete with the old value "
                + "[kubernetes, lease_manager.go]", body: expiry),
        Case(
            "kubernetes", "compaction-round",
            doc: "Of two API servers one wins a round by compact_rev_key; the other and the watch of that key learn "
                + "its revision [kubernetes, compact.go]", needs: [.private], body: compactionRound),
        Case(
            "kubernetes", "history-is-exact-or-gone",
            doc: "After a compaction, a page or a watch of an older revision is either exact or refused as compacted "
                + "[kubernetes, errors.go and watcher.go; 410 Gone]", needs: [.private], timeout: .seconds(120),
            body: compactedHistory),
    ]

    private static let idleProgress: @Sendable (CaseContext) async throws -> Void = { context in
        let watch = try await context.watch("pods/") { $0.progressNotify = true }
        let wanted = try await context.put("services/a")

        // A store may ignore a request, or report an older revision. The API server asks again every 100 ms.
        let deadline = ContinuousClock.now + Duration.seconds(3).atLeastMinimumWait
        var reported: Int64 = 0
        while reported < wanted, ContinuousClock.now < deadline {
            try await watch.requestProgress()
            try await Task.sleep(for: .milliseconds(100))
            reported = try await watch.next(within: .zero)?.header.revision ?? reported
        }
        try context.expectEqual(reported, wanted, "the revision of the progress response")
    }

    private static let longReplay: @Sendable (CaseContext) async throws -> Void = { context in
        let start = try await context.put("nodes/a") + 1
        let written = Collected<Int64>()
        try await withThrowingTaskGroup(of: Void.self) { group in
            for node in 0..<30 {
                group.addTask {
                    let key = context.key("leases/\(node)")
                    var revision: Int64 = 0
                    for number in 0..<70 {
                        let response = try await context.write(.put(key, "\(number)"), key, ifAt: revision)
                        try context.expect(response.succeeded, "a failure without a conflict")
                        revision = response.header.revision
                        written.append(revision)
                    }
                }
            }
            try await group.waitForAll()
        }

        let watch = try await context.watch("leases/", from: start)
        written.append(try await context.put("leases/live"))

        var due = written.all.sorted()[...]
        while !due.isEmpty {
            for event in try await watch.nextResponse().events {
                try context.expectEqual(event.kv.modRevision, due.popFirst(), "the revision of the next event")
            }
        }
    }

    private static let expiry: @Sendable (CaseContext) async throws -> Void = { context in
        let created = try await context.withShortLease(ttl: 3) { try await context.put("events/a", "old", lease: $0) }
        let event = try await context.watch("events/", from: created + 1).events(1)[0]
        try context.expectEqual(event.type, .delete, "the event")
        try context.expectEqual(event.prevKv.value, Data("old".utf8), "its old value")
        try context.expectEqual(try await context.list("events/").count, 0, "keys left")
    }

    private static let compactionRound: @Sendable (CaseContext) async throws -> Void = { context in
        // Stores recognize this key by its name, so it has no prefix. The case leaves it behind, as an API server does.
        let key = Data("compact_rev_key".utf8)
        let revision = try await context.put("a")
        var read = Etcdserverpb_RangeRequest()
        read.key = key
        let known: Etcdserverpb_RangeResponse = try await context.call(Method(.range), read)
        let version = known.kvs.first?.version ?? 0

        let watch = WatchReader(try await context.open(Method(.watch)))
        var create = Etcdserverpb_WatchCreateRequest()
        create.key = key
        create.startRevision = known.header.revision
        try await watch.create(create)

        var compare = Etcdserverpb_Compare()
        compare.key = key
        compare.target = .version
        compare.version = version
        var request = Etcdserverpb_TxnRequest()
        request.compare = [compare]
        request.success = [.put(key, "\(revision)")]
        request.failure = [.range(key)]
        try context.expect(try await context.txn(request).succeeded, "the first server has lost the round")

        request.success = [.put(key, "0")]
        let second = try await context.txn(request, endpoint: context.endpoint + 1)
        try context.expect(!second.succeeded, "both servers have won the round")
        let row = second.responses.first?.responseRange.kvs.first
        try context.expectEqual(row?.version, version + 1, "the version that the loser sees")
        try context.expectEqual(row?.value, Data("\(revision)".utf8), "the revision that the loser sees")
        try context.expectEqual(try await watch.events(1)[0].kv.value, row?.value, "the revision that the watch sees")

        try await context.compact(revision)
    }

    private static let compactedHistory: @Sendable (CaseContext) async throws -> Void = { context in
        for name in ["a", "b"] { try await context.put("pods/" + name, "old") }
        let listed = try await context.list("pods/", limit: 1).header.revision
        try await context.put("pods/b", "new")
        let compacted = try await context.put("pods/b", "newer")

        // An API server compacts a revision of five minutes ago. kine keeps the newest thousand revisions in any case.
        await WriteLoad(context).run(writers: 8, count: 150)
        try await context.compact(compacted)

        do {
            let page = try await context.list("pods/", limit: 1, revision: listed) { $0.key = context.key("pods/a\0") }
            try context.expectEqual(page.kvs.map(\.value), [Data("old".utf8)], "the next page")
        } catch let status as RPCStatus {
            try context.expectEqual(
                status.message, "etcdserver: mvcc: required revision has been compacted", "the error of the next page")
        }

        let watch = try await context.watch("pods/", from: listed + 1)
        let response = try await watch.nextResponse()
        try context.expect(
            response.compactRevision > 0 || response.events.first?.kv.modRevision == listed + 1,
            "the watch neither begins with revision \(listed + 1), nor is it cancelled with compact_revision")

        let current = try await context.list("pods/").kvs.map(\.value)
        try context.expectEqual(current, [Data("old".utf8), Data("newer".utf8)], "a new list")
    }
}
