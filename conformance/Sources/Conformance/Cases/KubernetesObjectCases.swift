import FoundationEssentials
import MartletEtcdAPI
import MartletTransport

/// Cases of the area `kubernetes` about single objects that cannot be written as YAML in conformance/cases. The rules
/// of `KubernetesCases` apply.
enum KubernetesObjectCases {
    static let all: [Case] = [
        Case(
            "kubernetes", "binary-values",
            doc: "Objects are protobuf or ciphertext, and every byte comes back from a get, a list, a conflict and a "
                + "watch [kubernetes, protobuf serializer]"
        ) { try await roundTrip($0, valueBytes: 300) },
        Case(
            "kubernetes", "large-values",
            doc: "A Secret with 1 MiB of data comes back whole from a get, a list, a conflict and a watch "
                + "[kubernetes, MaxSecretSize]"
        ) { try await roundTrip($0, valueBytes: 1_100_000) },
        Case(
            "kubernetes", "update-replaces-expiring-lease",
            doc: "An object that is updated with a new lease, or without one, outlives its old lease "
                + "[kubernetes, lease_manager.go and the endpoint reconciler]", body: replacedLease),
        Case(
            "kubernetes", "etcd-19179-deletion-is-not-dropped",
            doc: "A watch from the compacted revision gets the deletion of that revision, or is cancelled as compacted "
                + "[etcd#19179]", needs: [.private], timeout: .seconds(120), body: deletionAtCompaction),
    ]

    /// A value with the prefix of Kubernetes' protobuf encoding, and all 256 bytes. It ends in a zero byte and a space,
    /// which some column types trim.
    private static func object(bytes count: Int, seed: UInt8) -> Data {
        let block = Data((0...256).map { UInt8(truncatingIfNeeded: $0) &+ seed })
        var value = Data("k8s\0".utf8)
        while value.count < count { value.append(block) }
        value.append(contentsOf: "\0 ".utf8)
        return value
    }

    private static func roundTrip(_ context: CaseContext, valueBytes: Int) async throws {
        let name = "secrets/default/a"
        let old = object(bytes: valueBytes, seed: 0x70)
        let new = object(bytes: valueBytes, seed: 0xf0)
        let watch = try await context.watch("secrets/")

        let created = try await context.put(name, old)
        try context.expectEqual(try await context.get(name).kvs.map(\.value), [old], "the value of a get")
        try await context.put(name, new)
        try context.expectEqual(try await context.list("secrets/").kvs.map(\.value), [new], "the value in a list")

        let conflict = try await context.write(.delete(context.key(name)), context.key(name), ifAt: created)
        try context.expectEqual(
            conflict.responses.first?.responseRange.kvs.first?.value, new, "the value in a conflict")

        let events = try await watch.events(2)
        try context.expectEqual(events.map(\.kv.value), [old, new], "the values of the events")
        try context.expectEqual(events[1].prevKv.value, old, "the previous value of the update")
    }

    private static let replacedLease: @Sendable (CaseContext) async throws -> Void = { context in
        let long = try await context.grant(ttl: 300)
        let created = try await context.withShortLease(ttl: 4) { short in
            for name in ["events/a", "events/b"] { try await context.put(name, "old", lease: short) }
            return try await context.put("masterleases/a", lease: short)
        }
        try await context.put("events/a", "new", lease: long)
        try await context.put("events/b", "new")

        // The deletion of the one key that still has the old lease shows that this lease has expired.
        _ = try await context.watch("masterleases/", from: created + 1).events(1)
        try context.expectEqual(
            try await context.list("events/").kvs.map(\.key), [context.key("events/a"), context.key("events/b")],
            "the updated keys after their old lease has expired")
    }

    private static let deletionAtCompaction: @Sendable (CaseContext) async throws -> Void = { context in
        try await context.put("pods/a")
        let deleted = try await context.delete("pods/a").revision
        try await context.put("pods/b")

        // kine keeps the newest thousand revisions in any case.
        await WriteLoad(context).run(writers: 8, count: 150)
        try await context.compact(deleted)
        // A store removes the history in the background, and an API server has no request that waits for that.
        try await Task.sleep(for: .milliseconds(500))

        let response = try await context.watch("pods/", from: deleted).nextResponse()
        if response.compactRevision > 0 { return }
        try context.expectEqual(response.events.first?.kv.modRevision, deleted, "the revision of the first event")
        try context.expectEqual(response.events.first?.type, .delete, "the type of the first event")
    }
}
