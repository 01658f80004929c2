// EmbeddedStore: an `ObjectStore` (see `RemoteStore`) whose server runs in the same process.
//
// Owner thread: none. All types may be used from any task.
//
// Invariants:
// - The store reaches its server through the same client and API as a remote store, over a private unix socket.
// - Closing the store stops the server. Only data in `Storage.directory` outlives the store.

public import Logging
import MartletClient
import NIOPosix
public import RemoteStore

extension ObjectStore {
    /// Starts a Martlet in this process, in memory unless the options name a directory. Closing the store stops it.
    ///
    /// A failed write or sync of the disk ends the whole process, because the store could lose acknowledged writes.
    ///
    /// - Throws: `unavailable` when the server does not start, for instance because another process uses the directory.
    public static func embedded(
        _ options: EmbeddedOptions = EmbeddedOptions()
    ) async throws(ObjectStoreError) -> ObjectStore {
        let server = try await EmbeddedServer.start(options)
        let client = EtcdClient(
            EtcdClient.Configuration(endpoints: [server.endpoint]), group: MultiThreadedEventLoopGroup.singleton)
        return ObjectStore(
            client: client, prefix: options.prefix, endpoints: server.clientURLs, clientURLs: server.clientURLs,
            onClose: {
                await client.close()
                await server.stop()
            })
    }
}

/// The settings of a store in this process.
public struct EmbeddedOptions: Sendable {
    /// Where the store keeps its data.
    public enum Storage: Sendable, Hashable {
        /// In memory, until the store is closed.
        case memory
        /// In a directory, which is created if it is missing. Only one process at a time can use it.
        case directory(String)
    }

    public var storage: Storage
    /// The prefix of all keys, like the API server's `--etcd-prefix`.
    public var prefix = "/registry"
    /// Addresses at which other programs reach the store, such as `http://127.0.0.1:2379`; port 0 takes a free one.
    /// There is neither TLS nor authentication: use loopback only.
    public var clientURLs: [String] = []
    /// The quota of live data, in bytes; nil for the server's default, 2 GiB.
    public var quotaBytes: Int64?
    /// The logger of the server; nil for no log.
    public var logger: Logger?

    public init(storage: Storage = .memory) { self.storage = storage }
}
