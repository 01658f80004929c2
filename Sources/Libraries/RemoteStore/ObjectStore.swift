// RemoteStore: stores Kubernetes-shaped objects (kind, name, metadata, version) in Martlet, or in any other server
// with etcd's v3 API. The semantics are those of the Kubernetes API server's storage layer.
//
// Owner thread: none. All types may be used from any task.
//
// Invariants
// - Every write is a transaction on the version that was read.
// - A read is never older than requested.
// - A watch delivers each change once and in order, also across reconnections.

package import MartletClient
import MartletEtcdAPI
import MartletTransportSecurity
import NIOCore
import NIOPosix
import Synchronization

/// A store of objects. `remote` connects to a server. `embedded`, from the module `EmbeddedStore`, runs a server in
/// this process.
///
/// ```swift
/// let store = try ObjectStore.remote("https://store.example.com:2379")
/// let pods = try await store.objects(Resource(name: "pods"), codec: OpaqueCodec()).list()
/// ```
public final class ObjectStore: Sendable {
    package let storage: StorageClient
    let layout: KeyLayout
    let leases: LeasePool
    /// The endpoints of a remote store; the client URLs of an embedded one, with the ports that were bound.
    public let endpoints: [String]
    /// The client URLs of an embedded store, with the ports that were bound. A remote store has none.
    public let clientURLs: [String]
    private let onClose: @Sendable () async -> Void
    private let closed = Atomic<Bool>(false)

    /// Makes a store that uses an existing client.
    ///
    /// - Parameter onClose: runs when the store is closed; closes the client if nothing else uses it.
    package init(
        client: EtcdClient, prefix: String, endpoints: [String] = [], clientURLs: [String] = [],
        onClose: @escaping @Sendable () async -> Void = {}
    ) {
        storage = StorageClient(client)
        layout = KeyLayout(prefix: prefix)
        leases = LeasePool(storage)
        self.endpoints = endpoints
        self.clientURLs = clientURLs
        self.onClose = onClose
    }

    /// A store at one or more endpoints: a Martlet or an etcd of version 3.4 or later. The first call connects.
    ///
    /// - Throws: `invalid` if there is no valid endpoint or a TLS file cannot be used.
    public static func remote(_ options: RemoteOptions) throws(ObjectStoreError) -> ObjectStore {
        let client = EtcdClient(try options.configuration(), group: MultiThreadedEventLoopGroup.singleton)
        return ObjectStore(
            client: client, prefix: options.prefix, endpoints: options.endpoints, onClose: { await client.close() })
    }

    /// A store at one endpoint, such as `https://store.example.com:2379`.
    public static func remote(_ endpoint: String) throws(ObjectStoreError) -> ObjectStore {
        try remote(RemoteOptions(endpoints: [endpoint]))
    }

    /// Ends all calls and watches. The store cannot be used afterwards.
    public func close() async {
        closed.store(true, ordering: .releasing)
        await onClose()
    }

    /// True after `close`: watches then end instead of reconnecting.
    var isClosed: Bool { closed.load(ordering: .acquiring) }

    /// The objects of a Swift type.
    public func objects<Object: ResourceObject>(
        of type: Object.Type, format: ObjectFormat = .json
    ) -> ObjectCollection<TypedCodec<Object>> {
        objects(Object.resource, codec: TypedCodec(type, format: format))
    }

    /// The objects of a resource as trees of fields.
    public func objects(_ resource: Resource) -> ObjectCollection<UnstructuredCodec> {
        objects(resource, codec: UnstructuredCodec())
    }

    /// The objects of a resource with a codec.
    public func objects<Codec: ObjectCodec>(_ resource: Resource, codec: Codec) -> ObjectCollection<Codec> {
        ObjectCollection(store: self, resource: resource, codec: codec)
    }

    /// The version of the store's newest write.
    public func currentResourceVersion() async throws(ObjectStoreError) -> ResourceVersion {
        ResourceVersion(rawValue: try await storage.get(layout.root).revision)
    }

    /// The key of an object. Throws `invalid` for a name that cannot be part of a key.
    package func key(_ resource: Resource, namespace: String?, name: String) throws(ObjectStoreError) -> String {
        try layout.key(resource, namespace: namespace, name: name)
    }

    /// The prefix of all keys of the store, with a slash at its end.
    package var root: String { layout.root }

    /// The endpoint's status.
    public func stats() async throws(ObjectStoreError) -> StoreStats {
        do throws(ClientError) {
            let status = try await storage.client.status()
            return StoreStats(
                serverVersion: status.version, resourceVersion: ResourceVersion(rawValue: status.header.revision),
                fileBytes: status.dbSize, usedBytes: status.dbSizeInUse)
        } catch {
            throw ObjectStoreError(error)
        }
    }
}

/// Size and state of a store, as one endpoint sees them.
public struct StoreStats: Sendable, Hashable {
    /// The version of etcd's API that the server speaks.
    public let serverVersion: String
    /// The newest write that the endpoint has applied.
    public let resourceVersion: ResourceVersion
    /// Bytes of the store's file.
    public let fileBytes: Int64
    /// Bytes of the file that hold data.
    public let usedBytes: Int64
}
