import EmbeddedStore
import MartletTestSupport
import Testing

@testable import RemoteStore

/// The kind of store for a test. The shared tests run on all of them.
enum Backing: String, CaseIterable, Sendable, CustomTestStringConvertible {
    /// In this process, in memory.
    case memory
    /// In this process, on disk.
    case disk
    /// Over TCP. The store has two endpoints, and the first one does not respond.
    case remote
    /// A real etcd.
    case etcd

    /// The stores that can run here. A real etcd needs `MARTLET_REFERENCE`, which `make test-servers` sets.
    static var available: [Backing] {
        allCases.filter { $0 != .etcd || Binaries.environment("MARTLET_REFERENCE") != nil }
    }

    var testDescription: String { rawValue }
}

/// Runs `body` on a fresh store.
func withStore<T: Sendable>(
    _ backing: Backing, isolation: isolated (any Actor)? = #isolation, _ body: (ObjectStore) async throws -> T
) async throws -> T {
    switch backing {
    case .memory: return try await using(ObjectStore.embedded(), body)
    case .disk:
        let folder = try TestDirectory("store")
        defer { folder.remove() }
        return try await using(
            ObjectStore.embedded(EmbeddedOptions(storage: .directory(folder.path("data")))), body)
    case .remote:
        var options = EmbeddedOptions()
        options.clientURLs = ["http://127.0.0.1:0"]
        return try await using(ObjectStore.embedded(options)) { server in
            let remote = try ObjectStore.patient(["http://127.0.0.1:1"] + server.endpoints)
            return try await using(remote, body)
        }
    case .etcd:
        return try await withServer(.etcd) { server in
            try await using(ObjectStore.patient([server.endpoint]), body)
        }
    }
}

extension ObjectStore {
    /// A remote store with a long time limit, for a busy machine.
    static func patient(_ endpoints: [String], tls: RemoteOptions.TLSOptions? = nil) throws -> ObjectStore {
        var options = RemoteOptions(endpoints: endpoints, tls: tls)
        options.requestTimeout = .seconds(60)
        return try remote(options)
    }
}

/// Runs `body` with a store and closes the store afterwards, also after an error.
func using<T: Sendable>(
    _ store: ObjectStore, isolation: isolated (any Actor)? = #isolation, _ body: (ObjectStore) async throws -> T
) async throws -> T {
    do {
        let result = try await body(store)
        await store.close()
        return result
    } catch {
        await store.close()
        throw error
    }
}

/// The error that `body` throws; nil if it succeeds.
func storeError(
    isolation: isolated (any Actor)? = #isolation, of body: () async throws -> Void
) async -> ObjectStoreError? {
    do {
        try await body()
    } catch {
        return error as? ObjectStoreError ?? ObjectStoreError(.other, "\(error)")
    }
    return nil
}
