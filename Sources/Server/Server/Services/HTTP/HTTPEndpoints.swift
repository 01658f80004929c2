import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
import MartletSystemIO
import MartletTransport
import NIOCore
import Synchronization

/// Health, version and metrics over plain HTTP. One for each event loop; owner: the loop.
///
/// Source: docs/internals/etcd-behaviour.md, section 4.
final class HTTPEndpoints: HTTPResponder {
    private let requests: LoopRequests
    private let member: MemberID
    private let status: MemberStatus
    private let raft: RaftStatus
    private let applied: AppliedStatus
    private let disks: DiskStatus
    private let alarms: ActiveAlarms
    private let clusterVersion: ClusterVersion
    private let metrics: ServerMetrics
    private let collector: MetricsCollector

    init(
        requests: LoopRequests, member: MemberID, status: MemberStatus, alarms: ActiveAlarms,
        clusterVersion: ClusterVersion, metrics: ServerMetrics, collector: MetricsCollector
    ) {
        self.requests = requests
        self.member = member
        self.status = status
        raft = status.raft
        applied = status.applied
        disks = status.disks
        self.alarms = alarms
        self.clusterVersion = clusterVersion
        self.metrics = metrics
        self.collector = collector
    }

    func respond(to request: HTTPRequest, reply: HTTPReply) {
        // HAProxy's default health check is `OPTIONS /`. Like etcd, accepts it on every path.
        if request.method == "OPTIONS" { return reply.send(HTTPResponse(status: 200)) }
        // As in etcd, the metrics are served for every HTTP method.
        if request.path == "/metrics" { return sendMetrics(reply) }

        guard let respond = endpoint(request.path) else {
            return reply.send(HTTPResponse(status: 404, text: "404 page not found\n"))
        }
        guard request.method == "GET" else {
            var refusal = HTTPResponse(status: 405, text: "Method Not Allowed\n")
            refusal.headers.append((name: "allow", value: "GET"))
            return reply.send(refusal)
        }

        respond(HTTPQuery(request.query), reply)
    }

    /// The function that serves GET on a path; nil for an unknown path.
    private func endpoint(_ path: String) -> ((HTTPQuery, HTTPReply) -> Void)? {
        switch path {
        case "/version": return { _, reply in reply.send(self.version()) }
        case "/debug/vars": return { _, reply in reply.send(self.variables()) }
        case "/health": return health
        case "/livez", "/readyz": return { self.probe(String(path.dropFirst()), only: nil, $0, $1) }
        default:
            let parts = path.split(atByte: "/", omittingEmptySubsequences: false).map(String.init)
            guard parts.count == 3, parts[0].isEmpty, ProbeCheck.names[parts[1]]?.contains(parts[2]) == true else {
                return nil
            }
            return { self.probe(parts[1], only: parts[2], $0, $1) }
        }
    }

    private func version() -> HTTPResponse {
        var json = JSONText()
        json.object { json in
            json.field("etcdserver", ProductVersion.api)
            json.field("etcdcluster", clusterVersion.current.full)
            json.field("storage", clusterVersion.current.full)
            json.field("martlet", ProductVersion.product)
        }
        return HTTPResponse(status: 200, contentType: "application/json", text: json.text)
    }

    /// Responds to `/debug/vars` with the state of Raft. The command line is left out, because it can contain a
    /// password.
    private func variables() -> HTTPResponse {
        let leader = MemberID(raft.leader.load(ordering: .relaxed))
        let matches = leader == member ? raft.matchIndexes.withLock { $0 } : [:]

        var json = JSONText()
        json.object { json in
            json.field("file_descriptor_limit", DescriptorLimit.current)
            json.name("raft.status")
            json.object { json in
                json.field("id", "\(member)")
                json.field("term", raft.term.load(ordering: .relaxed))
                json.field("commit", raft.commitIndex.load(ordering: .relaxed))
                json.field("lead", "\(leader)")
                json.field("applied", applied.appliedIndex.load(ordering: .relaxed))
                json.name("progress")
                json.object { json in
                    for (id, match) in matches.sorted(by: { $0.key < $1.key }) {
                        json.field("\(id)", object: { $0.field("match", match.rawValue) })
                    }
                }
            }
        }
        return HTTPResponse(status: 200, contentType: "application/json; charset=utf-8", text: json.text + "\n")
    }

    private func sendMetrics(_ reply: HTTPReply) {
        collector.collect { page in
            reply.eventLoop.execute {
                let headers = [(name: "content-type", value: "text/plain; version=0.0.4; charset=utf-8")]
                reply.send(HTTPResponse(status: 200, headers: headers, body: page))
            }
        }
    }

    /// Responds to `/health` with JSON. An active alarm makes the member unhealthy, unless the query excludes it.
    private func health(_ query: HTTPQuery, _ reply: HTTPReply) {
        if applied.isJoining { return sendHealth(ProbeCheck.joining, reply) }

        let excluded = query.values("exclude")
        // An alarm about another member's data or disk does not count, because this member can still serve.
        let relevantAlarms = alarms.current.filter { alarm in
            switch alarm.kind {
            case .noSpace: true
            case .corrupt: applied.isCorrupt.load(ordering: .relaxed)
            case .diskFull: alarm.member == member
            }
        }
        if let alarm = relevantAlarms.first(where: { !excluded.contains($0.kind.name) }) {
            return sendHealth("ALARM \(alarm.kind.name)", reply)
        }

        if raft.leader.load(ordering: .relaxed) == 0, !query.isTrue("serializable") {
            return sendHealth("RAFT NO LEADER", reply)
        }
        if query.isTrue("serializable") { return sendHealth(nil, reply) }
        // The read needs no disk, so it would succeed in a stall.
        if let stall = status.stalls().first { return sendHealth(stall.text, reply) }
        requests.linearize { [self] error in sendHealth(error.map { "RANGE ERROR:\(RPCStatus($0).message)" }, reply) }
    }

    private func sendHealth(_ reason: String?, _ reply: HTTPReply) {
        (reason == nil ? metrics.healthSuccess : metrics.healthFailures).add()
        reply.send(
            HTTPResponse(
                status: reason == nil ? 200 : 503, contentType: "application/json", text: Self.healthText(reason)))
    }

    /// The body of a response to `/health`.
    ///
    /// - Parameter reason: why the member is unhealthy; nil if it is healthy.
    static func healthText(_ reason: String?) -> String {
        var json = JSONText(escapesHTML: true)
        json.object { json in
            json.field("health", reason == nil ? "true" : "false")
            json.field("reason", reason ?? "")
        }
        return json.text
    }

    /// Responds to `/livez` and `/readyz` with the results of their checks. The path can select one check, and the
    /// query can exclude some.
    private func probe(_ kind: String, only: String?, _ query: HTTPQuery, _ reply: HTTPReply) {
        let excluded = query.values("exclude")
        var names = only.map { [$0] } ?? ProbeCheck.names[kind] ?? []
        names.removeAll { excluded.contains($0) }

        let isUnready = applied.isJoining && kind == "readyz"
        let needsReadIndex = names.contains("linearizable_read") && !isUnready

        let finish: (RequestError?) -> Void = { [self] error in
            var lines = ""
            var notice = ""
            var failed = isUnready
            if isUnready { lines += "[-]joining failed: \(ProbeCheck.joining)\n" }

            // A linearizable read succeeds on heartbeats alone, even if no entry reaches a majority. Stalled
            // replication therefore counts as a part of `linearizable_read`, and is excluded with it.
            if needsReadIndex, only == nil, raft.isReplicationStalled.load(ordering: .relaxed) {
                failed = true
                lines += "[-]replication failed: \(Stall.commits.text)\n"
            }

            for name in names {
                let reason = ProbeCheck.failure(of: name, applied, linearization: error)
                failed = failed || reason != nil
                metrics.healthChecks.note(kind: kind, name: name, isGood: reason == nil)
                lines += reason.map { "[-]\(name) failed: \($0)\n" } ?? "[+]\(name) ok\n"
            }

            // A full disk is not a failure. A failed probe would restart the member or cut off its clients. Either
            // would prevent the compactions that free space.
            if kind == "readyz", only == nil, disks.isFull { notice = ProbeCheck.diskFull }

            let probeName = only.map { "\(kind)/\($0)" } ?? kind
            if failed {
                reply.send(HTTPResponse(status: 503, text: lines + "\(probeName) check failed\n"))
            } else {
                reply.send(HTTPResponse(status: 200, text: notice + (query.has("verbose") ? lines + "ok\n" : "ok\n")))
            }
        }

        if needsReadIndex { requests.linearize(then: finish) } else { finish(nil) }
    }
}

/// The checks of `/livez` and `/readyz`. NOSPACE is not one of them, because a restart does not help a full store.
private enum ProbeCheck {
    static let names: [String: [String]] = [
        "livez": ["serializable_read"],
        "readyz": ["data_corruption", "serializable_read", "linearizable_read", "non_learner"],
    ]

    /// The reason why a member without a store is not ready. The query cannot exclude it.
    static let joining = "this member waits for a snapshot from the cluster"

    /// The notice of a ready member whose disk is full.
    static let diskFull = "[!]disk_space: the disk is full: writes that grow the store are refused\n"

    /// The reason why a check fails; nil if it succeeds.
    static func failure(of name: String, _ applied: AppliedStatus, linearization: RequestError?) -> String? {
        switch name {
        case "data_corruption": applied.isCorrupt.load(ordering: .relaxed) ? "alarm activated: CORRUPT" : nil
        case "non_learner":
            applied.isLearner.load(ordering: .relaxed) ? "this member is a learner: it has no vote yet" : nil
        case "linearizable_read": linearization.map { RPCStatus($0).message }
        // Serializable reads always succeed, because a damaged store ends the process.
        default: nil
        }
    }
}
