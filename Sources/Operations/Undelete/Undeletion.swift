// Undelete: brings deleted keys back on a running store, from its history, a snapshot or backups.
//
// Purpose: the *source* has the old versions, and the *target* is the store that gets them. `DeletionSearch` chooses
// the source's revision, `UndeleteSelection` its objects, and `UndeletePlan` the writes. `DeletionLog` and
// `DeletionGrouping` find the deletions that belong together. None of these five types has I/O. The commands that
// only read use `StoreHistory` instead.
//
// Terms: a *container* is a namespace or a CustomResourceDefinition. An object is *opaque* if its value is encrypted or
// in an unknown format. *Live* values are the target's current ones.
//
// Owner thread: the task of the caller.
//
// Invariants:
// - Planning writes nothing.
// - An undelete never replaces an object, so a run may be interrupted and repeated. It creates only missing keys, and
//   changes an existing key only to restore its owner references, or to call its deletion off.
// - A revert replaces an object only if nobody has edited it since the plan.

import MartletBackups
package import MartletPrimitives
import MartletTransport
package import RemoteStore

/// A source of old versions, and the store that gets them.
package struct Undeletion {
    /// Says why an API server cannot decode a value of a resource; nil if no reason is visible.
    package typealias Fault = (_ value: [UInt8], _ resource: Resource) -> String?

    private static let namedObjectsMax = 5

    package let history: StoreHistory
    let hasAPIServer: Bool
    /// The check for values that the API server cannot decode; nil without an API server.
    let fault: Fault?
    package var allowsUnreadable = false
    package var allowsOtherCluster = false

    package init(_ history: StoreHistory, hasAPIServer: Bool, fault: @escaping Fault) {
        self.history = history
        self.hasAPIServer = hasAPIServer
        self.fault = hasAPIServer ? fault : nil
    }

    package var registry: Registry { history.registry }
    package var source: UndeleteSource { history.source }
    var target: UndeleteTarget { history.store }

    /// Plans to undo the latest deletion of a scope, or to restore its missing keys from the moment that the user has
    /// named. Writes nothing.
    package func plan(_ scope: UndeleteScope) async throws -> UndeleteReport {
        let precaution = try await scope.isInRegistry ? target.warnOfVolumes() : ""

        let guarded = scope.containers + (scope.isPrefix ? [] : [scope.key])
        // The search may take a while, so terminating objects are checked for both before and after it.
        let live = try await target.read(guarded)
        let revived = try await withoutDeletion(live[scope.key])
        try await refuseTerminating(guarded, live: live.merging(revived) { _, new in new }, precaution: precaution)

        // Calling a deletion off needs no history, in which a deletion of long ago would be missing.
        if let object = revived[scope.key], source.toRevision == nil, source.toSeconds == nil {
            let choice = SourceChoice(revision: object.revision, reason: .named)
            let state = SourceState(title: "the store", flags: source.flags, choice: choice)
            let report = try await plan(scope, Array(revived.values), from: state, plannedAt: object.revision)
            try await refuseTerminating(guarded, live: report.plan.live, precaution: precaution)
            return report
        }

        let keys = try await target.keys(withPrefix: scope.area)
        var found: [StoredObject] = []
        let (reader, state) = try await source.read(
            target, through: keys.revision, areas: [scope.area],
            reader: { ScopeReader(scope, limit: $0, live: keys.created) }
        ) { record in
            if scope.concerns(record.key) { found.append(object(record, live: keys.created)) }
        }
        guard let state else { throw UndeleteError.failure("\(source.title) has no state of \(scope.title)") }

        var report = try await plan(scope, found, from: state, plannedAt: keys.revision)
        try await refuseTerminating(guarded, live: report.plan.live, precaution: precaution)

        let list = reader.log.map { DeletionList($0, live: keys.created) }
        report.adviceOnOperators = try await refuseWaking(
            report.plan, beside: list.flatMap(report.deletion(in:)), precaution: precaution)
        if let list { report.noteSurroundings(in: list) }
        return report
    }

    /// Plans to undo the deletion that began with a revision. Writes nothing.
    package func plan(deletion number: Int64) async throws -> UndeleteReport {
        let precaution = try await target.warnOfVolumes()

        let root = Bytes(utf8: registry.root)
        let keys = try await target.keys(withPrefix: root)
        var found: [StoredObject] = []
        let (reader, read) = try await source.read(
            target, through: keys.revision, areas: [root],
            reader: { _ in LogReader(goal: .number(number), log: DeletionLog(registry, live: keys.created)) }
        ) { found.append(object($0, live: keys.created)) }

        let list = DeletionList(reader.log, live: keys.created, boundary: number)
        guard var state = read, let deletion = list.all.first(where: { $0.number == number }) else {
            throw UndeleteError.failure(
                "no deletion begins with revision \(number) in \(source.title). `martletctl deleted\(source.flags)` "
                    + "lists those that do")
        }
        state.choice.reason = deletion.isSeen ? .deletion(seconds: deletion.seconds) : .unseenDeletion

        var report = try await plan(UndeleteScope(deletion, in: registry), found, from: state, plannedAt: keys.revision)
        report.adviceOnOperators = try await refuseWaking(report.plan, beside: deletion, precaution: precaution)

        // A workload that came back while its claim is terminating would create a new claim.
        let claims = report.plan.terminating.filter(\.isClaim).map(\.key)
        try await refuseTerminating(claims, live: report.plan.live, precaution: precaution)

        report.neighbours = list.neighbours(of: deletion)
        return report
    }

    /// Writes the report's plan, and records the result in the report.
    ///
    /// - Parameter settle: The time that the controllers get before the keys are read again.
    package func execute(_ report: inout UndeleteReport, settle: GoDuration) async throws {
        guard report.hasWork else { return }

        var writes = UndeleteWrites()
        if let cancellations = report.cancellations { try await writes.execute(cancellations, on: target) }
        try await writes.execute(report.plan.transactions, on: target, plannedAt: report.targetRevision)
        try await writes.attachOwners(of: report.plan, on: target, after: settle)
        try await writes.review(report.plan, on: target, after: hasAPIServer ? settle : .seconds(0))
        report.writes = writes
    }

    /// Converts a record of the source. To save memory, drops its value if no plan can need it.
    private func object(_ record: KeyRecord, live: [Bytes: Int64]) -> StoredObject {
        var object = StoredObject(record, in: registry)
        object.isInTarget = live[record.key] != nil

        // The value of a recreated key is needed to compare opaque objects, and to restore owner references.
        let isCompared =
            live[record.key] != record.createRevision
            && (object.isOpaque || object.relations?.ownerUIDs.isEmpty == false)
        let isValueUnused = object.transience != nil || object.isInTarget && !isCompared
        if isValueUnused { object.value = nil }
        return object
    }

    private func plan(
        _ scope: UndeleteScope, _ found: [StoredObject], from state: SourceState, plannedAt revision: Int64
    ) async throws -> UndeleteReport {
        var objects = found
        for (index, object) in found.enumerated()
        where object.isUninstalled && !object.isInTarget && scope.contains(object.key, at: object.location) {
            objects[index] = await beforeUninstall(object, through: revision)
        }

        let selection = UndeleteSelection(scope, objects: objects)
        let stored = try await target.read(selection.relatedKeys)
        let present = selection.chosen.map { selection.objects[$0] }.compactMap { object -> StoredObject? in
            guard !object.isTerminating, let now = stored[object.key], now.mayBe(object) else { return nil }
            return now
        }
        let cancellations = try await cancellations(among: present)
        let live = cancellations.applied(to: stored, in: registry)
        try refuseOtherCluster(
            source: selection.index(of: registry.systemNamespaceKey).map { selection.objects[$0] },
            live: live[registry.systemNamespaceKey])

        let missing = selection.chosen.map { selection.objects[$0] }.filter { live[$0.key] == nil }
        let circumstances = UndeletePlan.TargetFacts(
            addresses: try await target.addresses(besides: missing), hasGarbageCollector: hasAPIServer,
            allowsUnreadable: allowsUnreadable)
        let plan = UndeletePlan(selection, live: live, limits: target.limits, circumstances: circumstances)

        let written = plan.objects(.comesBack)
        if let changed = written.first(where: \.isInTarget) {
            throw UndeleteError.failure(
                "\(registry.title(of: changed.key)) was deleted just now: run the command again")
        }

        let doubts = try await target.readability(of: written).doubts(live: live, fault: fault)
        try refuseUnreadable(doubts, in: registry)
        return UndeleteReport(
            source: state, plan: plan, cancellations: cancellations, doubtCount: doubts.count, targetRevision: revision)
    }

    /// The version of a Helm release record from before `helm uninstall`; the record itself if the source has none.
    ///
    /// Helm marks the record as "uninstalling" before it deletes anything, and cannot upgrade a release with that mark.
    private func beforeUninstall(_ record: StoredObject, through newest: Int64) async -> StoredObject {
        // A release that was uninstalled on purpose, with its history kept, stays uninstalled.
        guard record.relations?.helmStatus == "uninstalling" else { return record }

        var version = record
        while version.isUninstalled, version.revision > version.createRevision {
            let earlier = try? await read([record.key], from: source.at(version.revision - 1), through: newest)
            guard let found = earlier?.objects[record.key], found.revision < version.revision else { return record }
            version = found
        }
        return version
    }

    /// The values that some keys had at a moment. The source must name that moment by a revision or a time.
    func read(_ keys: [Bytes], from source: UndeleteSource, through newest: Int64) async throws -> (
        objects: [Bytes: StoredObject], state: SourceState
    ) {
        // With a prefix scope, the search accepts the named moment as it is, and looks for no deletion.
        let scope = UndeleteScope(keys[0], isPrefix: true, in: registry)
        var found: [Bytes: StoredObject] = [:]
        let (_, state) = try await source.read(
            target, through: newest, areas: keys, reader: { ScopeReader(scope, limit: $0, live: [:]) }
        ) { record in
            if keys.contains(record.key) { found[record.key] = StoredObject(record, in: registry) }
        }

        guard let state else { throw UndeleteError.failure("\(source.title) lacks that moment") }
        return (found, state)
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
