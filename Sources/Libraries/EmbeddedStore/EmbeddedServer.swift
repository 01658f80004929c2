import FoundationEssentials
import Logging
import MartletClient
import MartletIOInterfaces
import MartletServer
import MartletSystemIO
import MartletTransport
import NIOCore
import RemoteStore

/// A server that runs in this process. The store reaches it through a unix socket in a directory that only this user
/// can open, so an embedded store behaves like a remote one.
final class EmbeddedServer: Sendable {
    /// The directory with the socket and, for a store in memory, the data. `stop` removes it.
    private let temporary: TemporaryDirectory
    var directory: String { temporary.path }
    private let server: RunningMember
    private let logs: LogQueue
    let endpoint: Endpoint
    /// The additional client URLs from the options, with the ports that were bound.
    let clientURLs: [String]

    private init(
        temporary: TemporaryDirectory, server: RunningMember, logs: LogQueue, endpoint: Endpoint, clientURLs: [String]
    ) {
        self.temporary = temporary
        self.server = server
        self.logs = logs
        self.endpoint = endpoint
        self.clientURLs = clientURLs
    }

    static func start(_ options: EmbeddedOptions) async throws(ObjectStoreError) -> EmbeddedServer {
        do {
            let temporary = try TemporaryDirectory(in: options.storage == .memory ? memoryDirectory : nil)
            let directory = temporary.path

            var configuration = MartletServer.ServerConfiguration()
            configuration.servesConsole = false
            switch options.storage {
            case .memory:
                configuration.dataDirectory = directory + "/data"
                // The data does not outlive the process, so it needs no sync.
                configuration.unsafeNoFsync = true
            case .directory(let path): configuration.dataDirectory = path
            }

            let socket = directory + "/client.sock"
            configuration.listenClientURLs = [try ServerURL("unix://\(socket)")]
            for url in options.clientURLs { configuration.listenClientURLs.append(try ServerURL(url)) }
            configuration.advertiseClientURLs = configuration.listenClientURLs
            // A single member needs no address for peers.
            configuration.listenPeerURLs = []
            if let bytes = options.quotaBytes { configuration.quotaBytes = bytes }
            try configuration.validate()

            guard let endpoint = Endpoint("unix://\(socket)") else {
                throw ObjectStoreError(.other, "no endpoint at \(socket)")
            }

            let logs = LogQueue()
            let logger = options.logger ?? Logger(label: "martlet") { _ in SwiftLogNoOpLogHandler() }
            let server = try await RunningMember.start(configuration, logger: logger, logQueue: logs)

            let bound = zip(options.clientURLs, server.addresses.dropFirst())
            return EmbeddedServer(
                temporary: temporary, server: server, logs: logs, endpoint: endpoint,
                clientURLs: bound.map { url, address in Self.url(url, boundTo: address) })
        } catch {
            throw (error as? ObjectStoreError) ?? ObjectStoreError(.unavailable, "the store failed to start: \(error)")
        }
    }

    func stop() async {
        await server.stop()
        logs.close()
        temporary.remove()
    }

    /// The URL with its port replaced by the one that was bound.
    private static func url(_ url: String, boundTo address: SocketAddress) -> String {
        guard let port = address.port, let colon = url.lastIndex(of: ":") else { return url }
        return url[...colon] + String(port)
    }

    /// The directory for data in memory; nil if the system has none.
    private static var memoryDirectory: String? {
        let memory = "/dev/shm"
        return FileManager.default.isWritableFile(atPath: memory) ? memory : nil
    }
}
