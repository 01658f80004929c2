// The console: a web page and its JSON API under /console. docs/operating/console.md describes who sees what.
//
// Owner threads: an event loop owns its `ConsoleEndpoints`, its `KeyRequest`s and its `LoopActivity`. All loops share
// the member's `Monitor`.
//
// Invariants:
// - No request changes the store.
// - A caller sees only the keys in its scope. The scope is checked again after the read, before the response is sent.
// - Scans run outside the event loop, in short slices, and their number is limited (`KeyRequestSlots`).

import CMartletConsolePage
package import MartletDiagnosis
import MartletKubernetesFields
package import MartletMVCC
import MartletPrimitives
package import MartletTransport
import NIOCore
import Synchronization

/// Responds to the requests for the console on one listener. Owner: the event loop.
package final class ConsoleEndpoints: HTTPResponder {
    /// The parts of the event loop's services that give access to keys.
    package struct KeyAccess {
        /// Runs its second argument on a thread that may wait for the disk, and then the third on the event loop. If
        /// that is impossible, it responds to the request itself.
        package typealias Read = (HTTPReply, @escaping @Sendable (ScannedStore) -> Void, @escaping () -> Void) -> Void

        /// The store as the event loop sees it, for the start of a scan.
        let store: ScannedStore
        let identify: (HTTPRequest) throws(ConsoleError) -> Viewer
        let signIn: (HTTPRequest, HTTPReply) -> Void
        let read: Read
        let onDamage: (StoreError) -> Void

        package init(
            store: ScannedStore, identify: @escaping (HTTPRequest) throws(ConsoleError) -> Viewer,
            signIn: @escaping (HTTPRequest, HTTPReply) -> Void, read: @escaping Read,
            onDamage: @escaping (StoreError) -> Void
        ) {
            self.store = store
            self.identify = identify
            self.signIn = signIn
            self.read = read
            self.onDamage = onDamage
        }
    }

    private static let root = "/console"
    private static let contentTypes = [
        ".html": "text/html; charset=utf-8", ".js": "text/javascript; charset=utf-8", ".css": "text/css",
        ".svg": "image/svg+xml",
    ]

    private let monitor: Monitor
    private let policy: BrowserPolicy
    private let keys: KeyAccess?
    private let others: any HTTPResponder

    /// - Parameters:
    ///   - keys: Nil on a listener that serves no keys to clients. Its console cannot read the store.
    ///   - others: Responds to requests for other paths.
    package init(monitor: Monitor, policy: BrowserPolicy, keys: KeyAccess?, others: any HTTPResponder) {
        self.monitor = monitor
        self.policy = policy
        self.keys = keys
        self.others = others
    }

    package func respond(to request: HTTPRequest, reply: HTTPReply) {
        guard request.path == Self.root || request.path.hasPrefix(Self.root + "/") else {
            return others.respond(to: request, reply: reply)
        }

        reply.commonHeaders = BrowserPolicy.headers
        let path = String(request.path.dropFirst(Self.root.count))
        do throws(ConsoleError) {
            try policy.checkHost(request)
            let allowedMethod = path == "/api/sign-in" ? "POST" : "GET"
            guard request.method == allowedMethod else {
                throw ConsoleError(405, "Method Not Allowed")
            }
            guard path.hasPrefix("/api/") else { return reply.send(try file(path)) }

            try policy.checkOrigin(request)
            try respond(String(path.dropFirst("/api/".count)), request, reply)
        } catch { reply.send(error) }
    }

    package func readsAsItArrives(_ request: HTTPRequest) -> Bool { others.readsAsItArrives(request) }

    private func file(_ path: String) throws(ConsoleError) -> HTTPResponse {
        // The page's links are relative, so that it works behind a proxy.
        if path.isEmpty { return HTTPResponse(status: 302, headers: [("location", "console/")]) }

        if path == "/kubernetes-fields.js", let type = Self.contentTypes[".js"] {
            let module = ByteBuffer(string: "export default `\(KubernetesFields.table)`;\n")
            return HTTPResponse(status: 200, headers: [("content-type", type)], body: module)
        }

        let name = path == "/" ? "index.html" : String(path.dropFirst())
        var count = 0
        guard let start = martlet_console_file(name, &count),
            let type = Self.contentTypes.first(where: { name.hasSuffix($0.key) })?.value
        else { throw .notFound }

        let body = ByteBuffer(bytes: UnsafeRawBufferPointer(start: start, count: count))
        return HTTPResponse(status: 200, headers: [("content-type", type)], body: body)
    }

    private func respond(_ name: String, _ request: HTTPRequest, _ reply: HTTPReply) throws(ConsoleError) {
        if name == "sign-in", let keys { return keys.signIn(request, reply) }
        let viewer = try keys?.identify(request) ?? .withoutKeys
        let query = HTTPQuery(request.query)

        switch name {
        case "member":
            monitor.member().hop(to: reply.eventLoop).whenSuccess { reply.send(viewer.visiblePart(of: $0)) }
        case "cluster":
            monitor.cluster().hop(to: reply.eventLoop).whenSuccess { reply.send(Overview($0, for: viewer)) }
        case "history":
            let seconds = Double(try query.number("seconds") ?? .max)
            let history = monitor.history.withLock { $0 }
            reply.send(history.plots(seconds: seconds, wallTime: monitor.source.wallTime))
        default:
            guard let kind = KeyRequest.Kind(rawValue: name) else { throw .notFound }
            let scope = try viewer.keys.get()
            guard let keys else { throw .notFound }
            try KeyRequest(request, reply, keys, scope, viewer, monitor).respond(kind, query)
        }
    }
}

/// The response to `api/cluster`: the fields of a `ClusterReport`, with the findings and the caller's rights.
private struct Overview: Report {
    var cluster = ClusterReport()
    var findings: [Finding] = []
    var user = ""
    var isAdministrator = false

    init() {}

    init(_ report: ClusterReport, for viewer: Viewer) {
        cluster = report
        for index in cluster.members.indices {
            cluster.members[index].report = cluster.members[index].report.map(viewer.visiblePart)
        }

        // The rules see only the data that the viewer may see, so their findings cannot leak anything else.
        var examination = Examination(cluster)
        examination.checkCluster()
        findings = examination.findings
        user = viewer.name
        isAdministrator = viewer.isAdministrator
    }

    mutating func list(_ field: inout ReportFields) {
        cluster.list(&field)
        field("findings", &findings)
        field("user", &user)
        field("isAdministrator", &isAdministrator)
    }
}

extension HTTPReply {
    func send(_ report: any Report) {
        let body = report.json.withUnsafeBytes { ByteBuffer(bytes: $0) }
        send(HTTPResponse(status: 200, headers: [("content-type", "application/json")], body: body))
    }

    func send(_ refusal: ConsoleError) { send(HTTPResponse(status: refusal.status, text: refusal.message + "\n")) }
}

extension HTTPQuery {
    func number(_ name: String) throws(ConsoleError) -> Int64? {
        guard let text = values(name).first else { return nil }
        guard let number = Int64(text), number >= 0 else {
            throw ConsoleError(400, "\(name) must be a non-negative number")
        }
        return number
    }

    func key(_ name: String) throws(ConsoleError) -> Bytes? {
        guard let text = values(name).first else { return nil }
        guard let key = KeyText.decode(text) else { throw ConsoleError(400, "\(name) has a malformed escape") }
        return key
    }
}
