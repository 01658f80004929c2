import FoundationEssentials
import MartletClient
import MartletEtcdAPI
package import MartletTransport
import MartletWire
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
    /// The calls of this context take the forms that Kubernetes' API server sends: see `CaseContext+APIServer`.
    package let isAPIServer: Bool

    private struct Leftovers {
        var leases: Set<Int64> = []
        var streams: [MessageStream] = []
        var channels: [RPCChannel] = []
    }

    private let leftovers = Mutex(Leftovers())

    package init(
        target: Target, prefix: String, endpoint: Int = 0, level: Level, server: PrivateServer? = nil,
        launcher: ServerLauncher? = nil, isAPIServer: Bool = false
    ) {
        self.target = target
        self.prefix = prefix
        self.endpoint = endpoint
        self.level = level
        self.server = server
        self.launcher = launcher
        self.isAPIServer = isAPIServer
    }

    // MARK: Expectations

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
        _ path: RPCPath, endpoint: Int? = nil, metadata: [(String, String)] = [], on channel: RPCChannel? = nil
    ) async throws -> MessageStream {
        let channel = if let channel { channel } else { try await target.channel(endpoint ?? self.endpoint) }
        let stream = MessageStream(channel.stream(path, metadata: metadata.map { (name: $0.0, value: $0.1) }))
        leftovers.withLock { $0.streams.append(stream) }
        return stream
    }

    /// Opens another connection, which is closed when the case ends.
    package func connect(_ number: Int? = nil) async throws -> RPCChannel {
        let channel = try await target.connect(number ?? endpoint)
        leftovers.withLock { $0.channels.append(channel) }
        return channel
    }

    // MARK: Cleaning up

    /// Records a lease, which is revoked when the case ends.
    package func granted(_ lease: Int64) { leftovers.withLock { _ = $0.leases.insert(lease) } }

    /// Removes the keys, leases and streams of the case. Ignores errors, because the server may be gone.
    ///
    /// This runs in a new task, because a cancelled task cannot create calls.
    func cleanUp() async { await Task { await removeLeftovers() }.value }

    private func removeLeftovers() async {
        let left = leftovers.withLock { leftovers in
            defer { leftovers = Leftovers() }
            return leftovers
        }
        for stream in left.streams { stream.cancel() }
        for channel in left.channels { await channel.close() }
        // An API server revokes no lease and deletes no range. The leases expire.
        if isAPIServer { return await deleteObjects() }
        for lease in left.leases {
            var request = Etcdserverpb_LeaseRevokeRequest()
            request.id = lease
            let _: Etcdserverpb_LeaseRevokeResponse? = try? await target.call(
                RPCPath(.leaseRevoke), request, endpoint: endpoint, timeout: .seconds(5))
        }
        await Self.remove(prefix, from: target, endpoint: endpoint)
    }

    /// Clears all alarms that a failed case may have left. Ignores errors.
    func disarm() async {
        await Task {
            var request = Etcdserverpb_AlarmRequest()
            request.action = .get
            let raised: Etcdserverpb_AlarmResponse? = try? await target.call(
                RPCPath(.alarm), request, endpoint: endpoint)
            for alarm in raised?.alarms ?? [] {
                request.action = .deactivate
                request.memberID = alarm.memberID
                request.alarm = alarm.alarm
                let _: Etcdserverpb_AlarmResponse? = try? await target.call(
                    RPCPath(.alarm), request, endpoint: endpoint, timeout: .seconds(5))
            }
        }.value
    }

    /// Deletes all keys that begin with `prefix`. Ignores errors, and works even in a cancelled task.
    private static func remove(_ prefix: String, from target: Target, endpoint: Int = 0) async {
        await Task {
            var request = Etcdserverpb_DeleteRangeRequest()
            request.key = Data(prefix.utf8)
            request.rangeEnd = Data(prefixEnd(prefix))
            let _: Etcdserverpb_DeleteRangeResponse? = try? await target.call(
                RPCPath(.deleteRange), request, endpoint: endpoint, timeout: .seconds(10))
        }.value
    }
}
