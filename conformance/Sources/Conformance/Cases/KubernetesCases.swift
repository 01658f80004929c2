import FoundationEssentials
import MartletClient
import MartletEtcdAPI
import MartletPrimitives
import MartletTransport
import MartletWire
import NIOCore

/// The requests of a Kubernetes API server, under load. `cases/kubernetes` has the same requests without load. A case
/// here sends only what an API server sends, and demands only what it reads; others belong to `GuaranteeCases`. Source:
/// docs/internals/kubernetes-contract.md; staging/src/k8s.io/apiserver/pkg/storage/etcd3.
enum KubernetesCases {
    static let all: [Case] = [
        Case(
            "kubernetes", "idle-watch-progress",
            doc: "A watch without events reports the store's revision on request, so that its cache can serve a "
                + "consistent list [kine commits c40fead and 0dc5b17]", body: idleProgress),
        Case(
            "kubernetes", "progress-every-100-ms",
            doc: "While four clients write, progress requests every 100 ms get a response, and never too early "
                + "[kubernetes, consistent reads from cache; etcd#15220]", timeout: .seconds(60), body: progress),
        Case(
            "kubernetes", "etcd-17247-no-duplicates",
            doc: "Watches that reconnect under load receive no event twice [etcd#17247]",
            timeout: .seconds(60), body: noDuplicates),
        Case(
            "kubernetes", "etcd-17529-no-starvation",
            doc: "Hundreds of watches that start in the past catch up while the store is written [etcd#17529]",
            timeout: .seconds(120), body: noStarvation),
        Case(
            "kubernetes", "guaranteed-update",
            doc: "Updates by revision with the current value on failure lose nothing under contention "
                + "[kubernetes, store.go GuaranteedUpdate]", timeout: .seconds(60), body: guaranteedUpdate),
        Case(
            "kubernetes", "list-is-what-the-watch-says",
            doc: "A cache from a list and a watch equals a list at the revision of the last progress response "
                + "[kubernetes, DetectCacheInconsistency]", timeout: .seconds(60), body: cache),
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

    private static let progress: @Sendable (CaseContext) async throws -> Void = { context in
        let watch = try await context.watch("load/") { $0.progressNotify = true }
        let load = WriteLoad(context)
        // The writes last as long as the requests. A fixed number would end too early on a fast machine, and too late
        // on a slow one.
        let writing = Task { await load.run(writers: 4) }
        defer { load.stop() }

        let asking = Task {
            defer { load.stop() }
            for _ in 0..<15 {
                try await watch.requestProgress()
                try await Task.sleep(for: .milliseconds(100))
            }
        }

        let progressCount = try await WatchCases.follow(context, watch, load, until: writing)
        asking.cancel()
        if progressCount == 0 { try await watch.progress() }
    }

    private static let noDuplicates: @Sendable (CaseContext) async throws -> Void = { context in
        let first = try await context.put("load/first", "x")
        let load = WriteLoad(context)
        let writing = Task { await load.run(writers: 4, count: 250) }
        defer { load.stop() }

        for round in 0..<20 {
            let watch = try await context.watch("load/", from: first, endpoint: round)
            var log = WatchLog(isStrict: false)
            let goal = load.newestRevision
            while log.lastRevision < goal { try log.take(try await watch.nextResponse()) }
            try log.checkComplete(load.acknowledged.filter { $0.key <= goal })
            watch.stream.cancel()
        }

        load.stop()
        await writing.value
    }

    private static let noStarvation: @Sendable (CaseContext) async throws -> Void = { context in
        let first = try await context.put("load/first", "x")
        let history = WriteLoad(context)
        await history.run(writers: 4, count: 100)

        let load = WriteLoad(context, name: "load/more-")
        let writing = Task { await load.run(writers: 2, count: 200) }
        var watches: [WatchReader] = []
        for number in 0..<200 { watches.append(try await context.watch("load/", from: first, endpoint: number)) }

        await writing.value
        let last = try await context.put("load/last", "x")
        let all = history.acknowledged.merging(load.acknowledged) { _, new in new }
        for watch in watches {
            var log = WatchLog(isStrict: false)
            while log.lastRevision < last { try log.take(try await watch.nextResponse(within: .seconds(20))) }
            try log.checkComplete(all)
        }
    }

    private static let guaranteedUpdate: @Sendable (CaseContext) async throws -> Void = { context in
        let key = context.key("configmaps/default/a")
        try await context.put("configmaps/default/a", "0")

        try await withThrowingTaskGroup(of: Void.self) { group in
            for client in 0..<6 {
                group.addTask {
                    guard var row = try await context.get("configmaps/default/a", endpoint: client).kvs.first else {
                        throw CaseFailure("the object is gone")
                    }

                    var done = 0
                    while done < 30 {
                        let value = String((Int(String(decoding: row.value, as: UTF8.self)) ?? 0) + 1)
                        let response = try await context.write(
                            .put(key, value), key, ifAt: row.modRevision, endpoint: client)
                        if response.succeeded {
                            done += 1
                            row.value = Data(value.utf8)
                            // The new revision is taken from the header, as the API server does.
                            row.modRevision = response.header.revision
                        } else {
                            guard let current = response.responses.first?.responseRange.kvs.first else {
                                throw CaseFailure("a failure without the current value")
                            }
                            try context.expect(current.modRevision != row.modRevision, "a failure without a conflict")
                            row = current
                        }
                    }
                }
            }
            try await group.waitForAll()
        }

        let row = try await context.get("configmaps/default/a").kvs.first
        try context.expectEqual(row?.value, Data("180".utf8), "the object after 180 updates")
    }

    private static let cache: @Sendable (CaseContext) async throws -> Void = { context in
        let list = try await context.list("load/")
        let watch = try await context.watch("load/", from: list.header.revision + 1) { $0.progressNotify = true }
        var rows = Dictionary(uniqueKeysWithValues: list.kvs.map { ($0.key, $0) })

        let load = WriteLoad(context)
        let writing = Task { await load.run(writers: 4) }
        defer { load.stop() }

        for _ in 0..<12 {
            // The API server serves a consistent list from its cache in the same way: it reads the store's revision,
            // and waits until the cache has reached that revision.
            let wanted = try await context.revision()
            var known: Int64 = 0
            var nextRequestTime = ContinuousClock.now
            while known < wanted {
                if ContinuousClock.now >= nextRequestTime {
                    try await watch.requestProgress()
                    nextRequestTime = ContinuousClock.now + .milliseconds(100)
                }
                guard let response = try await watch.next(within: .milliseconds(50)) else { continue }
                for event in response.events { rows[event.kv.key] = event.type == .put ? event.kv : nil }
                known = response.events.last?.kv.modRevision ?? response.header.revision
            }

            let cached = rows.values.sorted { $0.key.lexicographicallyPrecedes($1.key) }
            let read = try await context.list("load/", revision: known).kvs
            let isEqual = cached.elementsEqual(read) {
                ($0.key, $0.value, $0.modRevision) == ($1.key, $1.value, $1.modRevision)
            }
            try context.expect(isEqual, "the cache at revision \(known) is not the list of that revision")
        }

        load.stop()
        await writing.value
    }

    private static let expiry: @Sendable (CaseContext) async throws -> Void = { context in
        let created = try await context.put("events/a", "old", lease: try await context.grant(ttl: 3))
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
