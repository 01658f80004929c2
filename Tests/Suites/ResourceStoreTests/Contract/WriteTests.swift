import Foundation
import MartletClient
import MartletEtcdAPI
import MartletTestSupport
import Testing

@testable import RemoteStore

extension ResourceStoreTests {
    /// Tests of creating, changing and deleting objects. Source: docs/internals/kubernetes-contract.md, section 2, and
    /// the API server's storage tests.
    @Suite("writes") struct Writes {
        @Test("create sets uid and version, and refuses an existing name", arguments: Backing.available)
        func create(_ backing: Backing) async throws {
            try await withStore(backing) { store in
                let widgets = store.widgets
                let before = try await store.currentResourceVersion()

                let created = try await widgets.create(Widget("a", size: 3))
                #expect(created.size == 3)
                #expect(created.metadata.resourceVersion?.rawValue == before.rawValue + 1)
                #expect(created.metadata.uid?.count == 36)
                #expect(created.metadata.generation == 1)
                #expect(created.metadata.creationTimestamp?.hasSuffix("Z") == true)
                #expect(try await widgets.get("a", namespace: "default") == created)

                let again = await storeError { try await widgets.create(Widget("a")) }
                #expect(again?.code == .alreadyExists)
                #expect(again?.key == "/registry/example.com/widgets/default/a")
                #expect(try await store.currentResourceVersion() == created.metadata.resourceVersion)

                let copy = await storeError { try await widgets.create(created) }
                #expect(copy?.code == .invalid, "an object that was read cannot be created")

                // The same name can be used in another namespace.
                try await widgets.create(Widget("a", namespace: "other"))
            }
        }

        @Test("names that would change the form of the key are refused", arguments: ["", ".", "..", "a/b", "a%2fb"])
        func names(_ name: String) async throws {
            try await withStore(.memory) { store in
                #expect(await storeError { try await store.widgets.create(Widget(name)) }?.code == .invalid)
                #expect(
                    await storeError { try await store.widgets.create(Widget("x", namespace: name)) }?.code == .invalid)
                #expect(await storeError { _ = try await store.widgets.get("x") }?.code == .invalid, "no namespace")

                let nodes = store.objects(Resource(name: "nodes"))
                #expect(await storeError { _ = try await nodes.get("x", namespace: "default") }?.code == .invalid)

                let version = try await store.currentResourceVersion()
                #expect(version == 1, "nothing was written")
            }
        }

        @Test("concurrent guaranteed updates lose no change", arguments: Backing.available)
        func counter(_ backing: Backing) async throws {
            try await withStore(backing) { store in
                let widgets = store.widgets
                let start = try await widgets.create(Widget("counter"))

                try await withThrowingTaskGroup(of: Void.self) { group in
                    for _ in 0..<8 {
                        group.addTask {
                            for _ in 0..<25 {
                                try await widgets.guaranteedUpdate("counter", namespace: "default") { $0.size += 1 }
                            }
                        }
                    }
                    try await group.waitForAll()
                }

                let end = try await widgets.get("counter", namespace: "default")
                #expect(end.size == 200)
                #expect(
                    end.metadata.resourceVersion?.rawValue == (start.metadata.resourceVersion?.rawValue ?? 0) + 200)
                #expect(end.metadata.uid == start.metadata.uid)
            }
        }

        @Test("an update without a change is not written", arguments: Backing.available)
        func unchanged(_ backing: Backing) async throws {
            try await withStore(backing) { store in
                let created = try await store.widgets.create(Widget("a", size: 1))

                let same = try await store.widgets.guaranteedUpdate("a", namespace: "default") { $0.size = 1 }

                #expect(same == created)
                #expect(try await store.currentResourceVersion() == created.metadata.resourceVersion)
            }
        }

        @Test("an update keeps the uid and the creation time", arguments: Backing.available)
        func identity(_ backing: Backing) async throws {
            try await withStore(backing) { store in
                let created = try await store.widgets.create(Widget("a")).metadata

                // The program creates a new value, or copies it from another object.
                let made = try await store.widgets.createOrUpdate("a", namespace: "default") { _ in
                    var widget = Widget("a", size: 1)
                    widget.metadata.uid = "copied"
                    widget.metadata.creationTimestamp = "1970-01-01T00:00:00Z"
                    return widget
                }
                #expect(made.size == 1)
                #expect(made.metadata.uid == created.uid)
                #expect(made.metadata.creationTimestamp == created.creationTimestamp)
                #expect(made.metadata.generation == 1)

                // An empty version means no version. Other clients write objects in this form.
                let bytes =
                    Array(
                        #"{"metadata":{"name":"b","namespace":"default","resourceVersion":"","creationTimestamp":null},"#
                            .utf8) + Array(#""apiVersion":"example.com/v1","kind":"Widget","size":3}"#.utf8)
                try await store.objects(Widget.resource, codec: OpaqueCodec()).create(
                    OpaqueObject(name: "b", namespace: "default", bytes: bytes))
                #expect(try await store.widgets.get("b", namespace: "default").size == 3)
            }
        }

        @Test("an update fails for its preconditions and for errors of the change", arguments: Backing.available)
        func preconditions(_ backing: Backing) async throws {
            try await withStore(backing) { store in
                let widgets = store.widgets
                let first = try await widgets.create(Widget("a"))

                let second = try await widgets.guaranteedUpdate(
                    "a", namespace: "default",
                    preconditions: Preconditions(
                        uid: first.metadata.uid, resourceVersion: first.metadata.resourceVersion)
                ) { $0.size = 7 }
                #expect(second.size == 7)

                let stale = await storeError {
                    try await widgets.guaranteedUpdate(
                        "a", namespace: "default",
                        preconditions: Preconditions(resourceVersion: first.metadata.resourceVersion)
                    ) { $0.size = 8 }
                }
                #expect(stale?.code == .conflict)
                #expect(stale?.currentResourceVersion == second.metadata.resourceVersion)

                let other = await storeError {
                    try await widgets.guaranteedUpdate(
                        "a", namespace: "default", preconditions: Preconditions(uid: "another")
                    ) { $0.size = 8 }
                }
                #expect(other?.code == .conflict)

                let missing = await storeError {
                    try await widgets.guaranteedUpdate("b", namespace: "default") { $0.size = 8 }
                }
                #expect(missing?.code == .notFound)

                let renamed = await storeError {
                    try await widgets.guaranteedUpdate("a", namespace: "default") { $0.metadata.name = "b" }
                }
                #expect(renamed?.code == .invalid)

                await #expect(throws: TestFailure.self) {
                    try await widgets.guaranteedUpdate("a", namespace: "default") { _ in throw TestFailure("no") }
                }
                #expect(try await widgets.get("a", namespace: "default") == second)
            }
        }

        @Test("an update by version is a compare and swap", arguments: Backing.available)
        func update(_ backing: Backing) async throws {
            try await withStore(backing) { store in
                let widgets = store.widgets
                var mine = try await widgets.create(Widget("a"))
                var yours = mine
                mine.size = 1
                yours.size = 2

                mine = try await widgets.update(mine)
                let stale = yours
                let current = mine
                let conflict = await storeError { try await widgets.update(stale) }
                #expect(conflict?.code == .conflict)
                #expect(conflict?.currentResourceVersion == current.metadata.resourceVersion)

                // Without a version the update replaces any state of the object, and keeps its uid.
                let forced = try await widgets.update(Widget("a", size: 9))
                #expect(forced.size == 9)
                #expect(forced.metadata.uid == current.metadata.uid)

                #expect(await storeError { try await widgets.update(Widget("b")) }?.code == .notFound)
            }
        }

        @Test("createOrUpdate first gets nil, and later the created object", arguments: Backing.available)
        func createOrUpdate(_ backing: Backing) async throws {
            try await withStore(backing) { store in
                for round in 0..<3 {
                    let stored = try await store.widgets.createOrUpdate("a", namespace: "default") { existing in
                        #expect((existing == nil) == (round == 0))
                        var widget = existing ?? Widget("a")
                        widget.size = round
                        return widget
                    }
                    #expect(stored.size == round)
                }

                let missing = await storeError {
                    try await store.widgets.createOrUpdate(
                        "b", namespace: "default", preconditions: Preconditions(uid: "x")
                    ) { _ in Widget("b") }
                }
                #expect(missing?.code == .notFound)
            }
        }

        @Test("delete returns the last state and checks its preconditions", arguments: Backing.available)
        func delete(_ backing: Backing) async throws {
            try await withStore(backing) { store in
                let widgets = store.widgets
                let created = try await widgets.create(Widget("a", size: 5))

                for preconditions in [
                    Preconditions(uid: "another"), Preconditions(resourceVersion: 1),
                ] {
                    let error = await storeError {
                        try await widgets.delete("a", namespace: "default", preconditions: preconditions)
                    }
                    #expect(error?.code == .conflict)
                }

                await #expect(throws: TestFailure.self) {
                    try await widgets.delete("a", namespace: "default") { _ in throw TestFailure("keep it") }
                }

                let deleted = try await widgets.delete(
                    "a", namespace: "default", preconditions: Preconditions(uid: created.metadata.uid))
                #expect(deleted.size == 5)
                #expect(deleted.metadata.uid == created.metadata.uid)
                #expect(try await store.currentResourceVersion() == deleted.metadata.resourceVersion)
                #expect(await storeError { try await widgets.delete("a", namespace: "default") }?.code == .notFound)
                #expect(await storeError { _ = try await widgets.get("a", namespace: "default") }?.code == .notFound)

                // A new object with the same name has another uid.
                let again = try await widgets.create(Widget("a"))
                #expect(again.metadata.uid != created.metadata.uid)
                let late = await storeError {
                    try await widgets.delete(
                        "a", namespace: "default", preconditions: Preconditions(uid: created.metadata.uid))
                }
                #expect(late?.code == .conflict)
            }
        }

        @Test("a deletion that races with updates gets the newest state", arguments: Backing.available)
        func racingDelete(_ backing: Backing) async throws {
            try await withStore(backing) { store in
                let widgets = store.widgets
                try await widgets.create(Widget("a"))

                let (running, onRunning) = AsyncStream<Void>.makeStream()
                let changes = Task {
                    defer { onRunning.finish() }
                    var count = 0
                    do {
                        while true {
                            try await widgets.guaranteedUpdate("a", namespace: "default") { $0.size += 1 }
                            count += 1
                            if count == 10 { onRunning.finish() }
                        }
                    } catch let error as ObjectStoreError where error.code == .notFound {
                        return count
                    }
                }

                for await _ in running {}
                let last = try await widgets.delete("a", namespace: "default")

                #expect(last.size >= 10)
                #expect(try await changes.value == last.size, "every change that was acknowledged is in the last state")
            }
        }

        @Test("the generation stops at the largest number", arguments: [Int64.max - 1, Int64.max])
        func largestGeneration(_ generation: Int64) {
            var stored = Unstructured(fields: ["spec": "old"])
            stored.generation = generation
            var changed = Unstructured(fields: ["spec": "new"])

            UnstructuredCodec().prepareForUpdate(&changed, from: stored)
            #expect(changed.generation == Int64.max)
        }

        @Test("objects with a time to live are deleted automatically", arguments: Backing.available)
        func timeToLive(_ backing: Backing) async throws {
            try await withStore(backing) { store in
                let widgets = store.widgets

                // After an update without a time to live, the object stays when its old lease is revoked.
                let keeps = try await widgets.create(Widget("keeps"), timeToLive: .seconds(3600))
                try await widgets.guaranteedUpdate("keeps", namespace: "default") { $0.size = 1 }
                for id in try await store.storage.client.leaseLeases().leases.map(\.id) {
                    var request = Etcdserverpb_LeaseRevokeRequest()
                    request.id = id
                    _ = try await store.storage.client.leaseRevoke(request)
                }

                try await widgets.create(Widget("goes"), timeToLive: .seconds(1))
                var events: [String] = []
                for try await event in widgets.watch(from: keeps.metadata.resourceVersion) {
                    guard case .deleted(let widget) = event else { continue }
                    events.append(widget.metadata.name)
                    break
                }
                #expect(events == ["goes"])
                #expect(try await widgets.get("keeps", namespace: "default").size == 1)

                // Setting a time to live restarts the countdown, even if the object does not change.
                let short = try await widgets.create(Widget("renewed"), timeToLive: .seconds(1800))
                let renewed = try await widgets.guaranteedUpdate(
                    "renewed", namespace: "default", timeToLive: .seconds(3600)
                ) { _ in }
                #expect(renewed.metadata.resourceVersion ?? 0 > short.metadata.resourceVersion ?? 0)

                // Without a time to live, an unchanged object is not written, and so keeps its lease.
                #expect(try await widgets.guaranteedUpdate("renewed", namespace: "default") { _ in } == renewed)
                #expect(await storeError { try await widgets.create(Widget("x"), timeToLive: .zero) }?.code == .invalid)
            }
        }

        @Test("objects get a new lease after another client revoked theirs", arguments: Backing.available)
        func revokedLease(_ backing: Backing) async throws {
            try await withStore(backing) { store in
                try await store.widgets.create(Widget("a"), timeToLive: .seconds(3600))
                let known = try await store.storage.client.leaseLeases().leases.map(\.id)
                #expect(known.count == 1)

                for id in known {
                    var request = Etcdserverpb_LeaseRevokeRequest()
                    request.id = id
                    _ = try await store.storage.client.leaseRevoke(request)
                }
                #expect(try await store.widgets.count() == 0)

                try await store.widgets.create(Widget("b"), timeToLive: .seconds(3600))
                try await store.widgets.guaranteedUpdate("b", namespace: "default", timeToLive: .seconds(3600)) {
                    $0.size = 1
                }
                let now = try await store.storage.client.leaseLeases().leases.map(\.id)
                #expect(now.count == 1)
                #expect(now != known)
            }
        }
    }
}
