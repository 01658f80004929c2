import FoundationEssentials
package import MartletTransport
import NIOCore
import Synchronization

/// The environment of a running case: the server, the case's key prefix, and the resources to remove at its end.
///
/// Any task of the case may use it.
package final class CaseContext: Sendable {
    package let target: Target
    /// The prefix of all keys of the case.
    package let prefix: String
    /// The endpoint for the case's calls. The cases use the endpoints in turn.
    package let endpoint: Int
    package let level: Level
    /// The private server that the case runs on; nil on the shared one.
    package let server: PrivateServer?
    /// Starts further servers for a case; nil without `--server-command`.
    package let launcher: ServerLauncher?
    /// True if calls take the forms that Kubernetes' API server sends; see `CaseContext+APIServer`.
    package let isAPIServer: Bool
    let model: ModelRun

    private struct Leftovers {
        var streams: [MessageStream] = []
        var channels: [Connection] = []
    }

    private let leftovers = Mutex(Leftovers())
    private let firstBackgroundFailure = Mutex<CaseFailure?>(nil)

    package init(
        target: Target, prefix: String, endpoint: Int = 0, level: Level, server: PrivateServer? = nil,
        launcher: ServerLauncher? = nil, isAPIServer: Bool = false, access: StoreAccess = .shared,
        model: ModelRun = ModelRun()
    ) {
        self.target = Target(target, guardedBy: RequestGuard(access, prefix: prefix))
        self.prefix = prefix
        self.endpoint = endpoint
        self.level = level
        self.server = server
        self.launcher = launcher
        self.isAPIServer = isAPIServer
        self.model = model
    }

    // MARK: Expectations

    var backgroundFailure: CaseFailure? { firstBackgroundFailure.withLock { $0 } }

    /// Fails the case from a task whose result it does not await.
    func fail(_ failure: CaseFailure) { firstBackgroundFailure.withLock { $0 = $0 ?? failure } }

    /// Fails the case unless `condition` holds.
    package func expect(_ condition: Bool, _ message: @autoclosure () -> String) throws {
        if !condition { throw CaseFailure(message()) }
    }

    /// Fails the case unless the values are equal.
    package func expectEqual<T: Equatable>(_ actual: T, _ expected: T, _ what: String) throws {
        if actual != expected {
            throw CaseFailure("\(what): expected \(Self.text(expected)), got \(Self.text(actual))")
        }
    }

    /// A value as a message shows it: bytes as text, and optionals and lists by their content.
    static func text(_ value: Any) -> String {
        let mirror = Mirror(reflecting: value)
        if mirror.displayStyle == .optional { return mirror.children.first.map { text($0.value) } ?? "nothing" }
        if let bytes = value as? Data { return Value.readable(Array(bytes)) }

        guard mirror.displayStyle == .collection else { return "\(value)" }
        return "[" + mirror.children.map { text($0.value) }.joined(separator: ", ") + "]"
    }

    /// Runs `body`, which must fail with this code and with this text; nil allows any text.
    package func expectError(
        _ code: RPCCode, _ message: String?, _ what: String, _ body: () async throws -> Void
    ) async throws {
        do {
            try await body()
        } catch let status as RPCStatus {
            guard status.code == code, message == nil || status.message == message else {
                throw CaseFailure("\(what): expected \(code) \(message ?? ""), got \(status)")
            }
            return
        }
        throw CaseFailure("\(what): expected \(code) \(message ?? ""), got a response")
    }

    // MARK: Streams and connections

    /// Opens a stream, which is cancelled when the case ends.
    package func open(
        _ method: Method, endpoint: Int? = nil, metadata: [(String, String)] = [], on channel: Connection? = nil
    ) async throws -> MessageStream {
        let channel = if let channel { channel } else { try await target.channel(endpoint ?? self.endpoint) }
        let stream = channel.stream(method, metadata: metadata)
        leftovers.withLock { $0.streams.append(stream) }
        return stream
    }

    /// Opens another connection, which is closed when the case ends.
    package func connect(_ number: Int? = nil) async throws -> Connection {
        let channel = try await target.connect(number ?? endpoint)
        leftovers.withLock { $0.channels.append(channel) }
        return channel
    }

    // MARK: Cleaning up

    /// Closes the streams and connections of the case, and refuses its further requests.
    func disconnect() async {
        target.requestGuard.close()

        let remaining = leftovers.withLock { $0 }
        for stream in remaining.streams { stream.cancel() }
        for channel in remaining.channels { await channel.close() }
    }
}
