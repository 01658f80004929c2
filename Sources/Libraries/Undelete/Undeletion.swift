// Undelete: brings deleted keys back on a running store, from its history, a snapshot or backups.
//
// `DeletionSearch` chooses the source's revision, `UndeleteSelection` its objects, and `UndeletePlan` the writes. They
// have no I/O. No write of a plan replaces a key, so a run may be interrupted and repeated.
//
// Owner thread: the task of the caller.
import Backups
package import Primitives
package import RemoteStore

/// A source of old versions, and the store that gets them.
package struct Undeletion {
    /// Says why an API server cannot decode a value of a resource; nil if no reason is visible.
    package typealias Fault = (_ value: [UInt8], _ resource: Resource) -> String?

    private static let namedObjectsMax = 5

    let source: UndeleteSource
    let target: UndeleteTarget
    let hasAPIServer: Bool
    /// Nil without an API server.
    let fault: Fault?
    package var allowsUnreadable = false
    package var allowsOtherCluster = false

    package init(from source: UndeleteSource, to target: UndeleteTarget, hasAPIServer: Bool, fault: @escaping Fault) {
        self.source = source
        self.target = target
        self.hasAPIServer = hasAPIServer
        self.fault = hasAPIServer ? fault : nil
    }

    package var registry: Registry { target.registry }

    /// Writes nothing.
    package func plan(_ scope: UndeleteScope) async throws -> UndeleteReport {
        let guarded = scope.containers + (scope.isPrefix ? [] : [scope.key])
        // The search may take a while, so this is checked before it, and again after it.
        try Self.refuseTerminating(guarded, live: try await target.read(guarded), in: registry)
        let keys = try await target.keys(withPrefix: scope.area)
        var found: [StoredObject] = []
        let state = try await source.read(.init(scope: scope, areas: [scope.area], live: keys), target) { record in
            guard scope.concerns(record.key) else { return }
            var object = StoredObject(record, in: registry)
            if keys.created[record.key] != nil || object.transience != nil { object.value = nil }
            found.append(object)
        }
        let selection = UndeleteSelection(scope, objects: found)
        let live = try await target.read(selection.relatedKeys)
        try Self.refuseTerminating(guarded, live: live, in: registry)
        try refuseOtherCluster(
            source: selection.index(of: registry.systemNamespaceKey).map { selection.objects[$0] },
            live: live[registry.systemNamespaceKey])
        let plan = UndeletePlan(selection, live: live, limits: target.limits)
        let written = plan.objects(.comesBack)
        if let changed = written.first(where: { $0.value == nil }) {
            throw UndeleteError.failure(
                "\(registry.title(of: changed.key)) was deleted just now: run the command again")
        }
        let doubts = try await target.readability(of: written).doubts(live: live, fault: fault)
        try refuseUnreadable(doubts, in: registry)
        return UndeleteReport(source: state, plan: plan, doubtCount: doubts.count)
    }

    /// - Parameter settle: The time that the controllers get before the keys are read again.
    package func carryOut(_ report: inout UndeleteReport, settle: GoDuration) async throws {
        guard !report.plan.packing.transactions.isEmpty else { return }
        var writes = UndeleteWrites()
        try await writes.carryOut(report.plan.transactions, on: target)
        try await writes.review(on: target, after: hasAPIServer ? settle : .seconds(0))
        report.writes = writes
    }

    /// Throws if one of the keys is being deleted.
    static func refuseTerminating(_ keys: [Bytes], live: [Bytes: StoredObject], in registry: Registry)
        throws(UndeleteError)
    {
        guard let key = keys.first(where: { live[$0]?.isTerminating == true }) else { return }
        throw .failure(
            "\(registry.title(of: key)) is still terminating, so its controllers would delete what is written. "
                + "Wait until it is gone; `kubectl describe` shows what it waits for")
    }

    /// Compares the namespace `kube-system` of the source with that of the target.
    func refuseOtherCluster(source: StoredObject?, live: StoredObject?) throws(UndeleteError) {
        guard !allowsOtherCluster, let source, let live, !live.mayBe(source) else { return }
        throw .failure(
            "the source belongs to another cluster: its namespace kube-system has another UID. If the backup location "
                + "has the backups of several clusters, choose with --history. --allow-other-cluster writes its "
                + "objects anyway")
    }

    func refuseUnreadable(_ doubts: [(key: Bytes, reason: String)], in registry: Registry) throws(UndeleteError) {
        guard !allowsUnreadable, !doubts.isEmpty else { return }
        let examples = doubts.prefix(Self.namedObjectsMax).map { "\(registry.title(of: $0.key)) \($0.reason)" }
        throw .failure(
            "the API server may be unable to read \(counted(doubts.count, "object")), and one such object breaks "
                + "every list of its kind: \(examples.joined(separator: "; ")). If the API server's configuration "
                + "still has the encryption key or the format, use --allow-unreadable")
    }
}
