import MartletDiagnosis
import MartletMVCC
import MartletPrimitives
import MartletTransport
import NIOCore
import Synchronization

/// One request of the console that reads the store. Owner: the event loop.
final class KeyRequest {
    enum Kind: String { case usage, keys, versions, value }

    /// Longer values are truncated to this size.
    private static let valueBytesMax = 2 << 20
    private static let recentSeconds = 60.0
    /// A scan works for this long, and then yields its thread to other clients.
    private static let slice = TimeAmount.milliseconds(2)

    /// Carries a read to another thread, and its result back.
    private final class BackgroundRead<Value>: @unchecked Sendable {
        // The event loop does not use this object, or the scan in it, while the other thread does.
        let work: (ScannedStore) throws(StoreError) -> Value
        var result: Result<Value, StoreError>?

        init(_ work: @escaping (ScannedStore) throws(StoreError) -> Value) { self.work = work }
    }

    private let request: HTTPRequest
    private let reply: HTTPReply
    private let access: ConsoleEndpoints.KeyAccess
    private let scope: KeyScope
    private let monitor: Monitor
    private let viewer: Viewer
    private let isAdmitted: Bool

    init(
        _ request: HTTPRequest, _ reply: HTTPReply, _ access: ConsoleEndpoints.KeyAccess, _ scope: KeyScope,
        _ viewer: Viewer, _ monitor: Monitor
    ) {
        self.request = request
        self.reply = reply
        self.access = access
        self.scope = scope
        self.monitor = monitor
        self.viewer = viewer
        isAdmitted = monitor.keyRequests.withLock { $0.take(for: viewer) }
    }

    deinit {
        if isAdmitted { monitor.keyRequests.withLock { $0.giveBack(for: viewer) } }
    }

    func respond(_ kind: Kind, _ query: HTTPQuery) throws(ConsoleError) {
        guard isAdmitted else { throw ConsoleError(429, "etcdserver: too many requests") }

        switch kind {
        case .usage: try sendUsage(query)
        case .keys:
            run(ListingScan(scope: scope, prefix: try query.key("prefix") ?? "", from: try query.key("from") ?? ""))
        case .versions, .value:
            guard let key = try query.key("key") else { throw ConsoleError(400, "etcdserver: key is not provided") }
            guard scope.contains(key) else { throw .denied }
            let revision = try query.number("revision") ?? 0
            guard kind == .versions else { return readValue(key, revision) }
            run(VersionScan(of: access.store, key: key, revision: revision))
        }
    }

    private func sendUsage(_ query: HTTPQuery) throws(ConsoleError) {
        let root = try query.key("root") ?? "/registry/"
        let grouping = try query.key("prefix").map(KeyGrouping.level) ?? .resources(root: root)
        let recent =
            try query.number("since").map { (revision: $0, seconds: 0.0) }
            ?? monitor.history.withLock { $0.revision(secondsAgo: Self.recentSeconds) }

        monitor.source.watchedKeys(on: reply.eventLoop).assumeIsolated().whenSuccess { [self] watched in
            run(UsageScan(of: access.store, scope: scope, grouping: grouping, recent: recent, watched: watched))
        }
    }

    /// Runs `work` on a thread that may wait for the disk. Sends its error, or that of `then`, to the client.
    private func read<Value>(
        _ work: @escaping (ScannedStore) throws(StoreError) -> Value,
        then: @escaping (Value) throws(ConsoleError) -> Void
    ) {
        let background = BackgroundRead(work)
        let run: @Sendable (ScannedStore) -> Void = { store in
            do throws(StoreError) { background.result = .success(try background.work(store)) } catch {
                background.result = .failure(error)
            }
        }

        access.read(reply, run) { [self] in
            switch background.result {
            case .success(let value): do throws(ConsoleError) { try then(value) } catch { reply.send(error) }
            case .failure(let error): reply.send(refusal(error))
            case nil: invariantFailed("a read has finished without a result")
            }
        }
    }

    private func readValue(_ key: Bytes, _ revision: Int64) {
        read { (store) throws(StoreError) -> Bytes? in
            try store.value(of: key, revision: revision)
        } then: { [self] (value) throws(ConsoleError) in
            try send(value)
        }
    }

    private func send(_ value: Bytes?) throws(ConsoleError) {
        try confirmRights()
        guard let value else { throw ConsoleError(404, "etcdserver: key not found") }

        let headers = [
            ("content-type", "application/octet-stream"), ("content-disposition", "attachment"),
            ("x-value-bytes", "\(value.count)"),
        ]
        let body = value.withUnsafeBytes {
            ByteBuffer(bytes: UnsafeRawBufferPointer(rebasing: $0.prefix(Self.valueBytesMax)))
        }
        reply.send(HTTPResponse(status: 200, headers: headers, body: body))
    }

    private func run(_ scan: any StoreScan) {
        read { (store) throws(StoreError) -> (any Report)? in
            let end = NIODeadline.now() + Self.slice
            var report: (any Report)?
            repeat { report = try scan.step(store) } while report == nil && NIODeadline.now() < end
            return report
        } then: { [self] (report) throws(ConsoleError) in
            guard let report else { return run(scan) }
            try confirmRights()
            reply.send(report)
        }
    }

    /// Checks the viewer's permissions again. If one was revoked during the read, the read may have seen later writes.
    private func confirmRights() throws(ConsoleError) {
        if try access.identify(request).keys.get() != scope { throw .denied }
    }

    private func refusal(_ error: StoreError) -> ConsoleError {
        switch error {
        case .compacted: return ConsoleError(410, "etcdserver: mvcc: required revision has been compacted")
        case .futureRevision: return ConsoleError(400, "etcdserver: mvcc: required revision is a future revision")
        default:
            access.onDamage(error)
            return ConsoleError(500, "the store cannot be read")
        }
    }
}

/// The `KeyRequest`s that a member handles at once. Each user has a share, so that nobody can lock out the others.
struct KeyRequestSlots {
    private static let perUserMax = 4
    /// The limit for all users together, except for administrators.
    private static let ordinaryMax = 16

    private var byUser: [String: Int] = [:]
    private var ordinary = 0

    /// Returns false if the request must be refused.
    mutating func take(for viewer: Viewer) -> Bool {
        let isWithinUserLimit = byUser[viewer.name, default: 0] < Self.perUserMax
        let isWithinTotalLimit = viewer.isAdministrator || ordinary < Self.ordinaryMax
        guard isWithinUserLimit, isWithinTotalLimit else { return false }

        byUser[viewer.name, default: 0] += 1
        if !viewer.isAdministrator { ordinary += 1 }
        return true
    }

    mutating func giveBack(for viewer: Viewer) {
        byUser[viewer.name] = byUser[viewer.name].flatMap { $0 > 1 ? $0 - 1 : nil }
        if !viewer.isAdministrator { ordinary -= 1 }
    }
}
