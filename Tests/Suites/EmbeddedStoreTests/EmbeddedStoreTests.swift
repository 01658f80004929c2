import Foundation
import MartletTestSupport
import ResourceStore
import Testing

@testable import EmbeddedStore

/// Tests of the embedded server. The tests in `ResourceStoreTests` also run on embedded stores.
@Suite(.timeLimit(.minutes(5))) struct EmbeddedStoreTests {
    private let names = Resource(name: "configmaps")

    private func create(_ name: String, in store: ObjectStore) async throws -> Unstructured {
        try await store.objects(names).create(
            Unstructured(fields: [
                "apiVersion": "v1", "kind": "ConfigMap", "metadata": ["name": .string(name), "namespace": "default"],
            ]))
    }

    @Test("a store on disk keeps its objects and locks its directory")
    func disk() async throws {
        let folder = try TestDirectory("embedded")
        defer { folder.remove() }
        let options = EmbeddedOptions(storage: .directory(folder.path("data")))

        let first = try await ObjectStore.embedded(options)
        let created = try await create("a", in: first)

        let error = await #expect(throws: ObjectStoreError.self) { try await ObjectStore.embedded(options) }
        #expect(error?.code == .unavailable)
        await first.close()

        let second = try await ObjectStore.embedded(options)
        #expect(try await second.objects(names).get("a", namespace: "default") == created)
        let stats = try await second.stats()
        #expect(stats.usedBytes > 0)
        #expect(stats.fileBytes >= stats.usedBytes)
        #expect(!stats.serverVersion.isEmpty)
        await second.close()
    }

    @Test("stores in memory do not see each other")
    func memory() async throws {
        let stores = [try await ObjectStore.embedded(), try await ObjectStore.embedded()]

        _ = try await create("a", in: stores[0])

        #expect(try await stores[0].objects(names).count() == 1)
        #expect(try await stores[1].objects(names).count() == 0)
        for store in stores { await store.close() }
    }

    @Test("a server in memory removes its folder when it stops")
    func folder() async throws {
        let server = try await EmbeddedServer.start(EmbeddedOptions())
        #expect(FileManager.default.fileExists(atPath: server.directory))

        await server.stop()
        #expect(!FileManager.default.fileExists(atPath: server.directory))
    }

    @Test("other programs reach the store at its client URLs")
    func clientURLs() async throws {
        var options = EmbeddedOptions()
        options.clientURLs = ["http://127.0.0.1:0"]
        let store = try await ObjectStore.embedded(options)
        let created = try await create("a", in: store)

        let other = try ObjectStore.remote(RemoteOptions(endpoints: store.endpoints))
        #expect(try await other.objects(names).get("a", namespace: "default") == created)

        await other.close()
        await store.close()
    }

    @Test("calls and watches of a closed store end with an error")
    func closed() async throws {
        let store = try await ObjectStore.embedded()
        let maps = store.objects(names)
        let watch = Task { for try await _ in maps.watch(from: 1) {} }
        try await Task.sleep(for: .milliseconds(50))

        await store.close()

        let ofCall = await #expect(throws: ObjectStoreError.self) { try await maps.count() }
        #expect(ofCall?.code == .cancelled)
        let ofWatch = await #expect(throws: ObjectStoreError.self) { try await watch.value }
        #expect(ofWatch?.code == .cancelled)
    }
}
