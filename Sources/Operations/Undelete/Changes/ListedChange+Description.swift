import MartletBackups
import MartletPrimitives
import RemoteStore

/// Finds what a change did, who made it, and whether it is routine. In doubt, a change is not routine.
extension ListedChange {
    mutating func describeCreation(_ record: KeyRecord, in registry: Registry) {
        action = .created
        noteWriter(of: record, after: nil)
        // An `undelete` writes the old entries of `managedFields` again, so their time does not date a creation.
        seconds = record.seconds

        // A kubelet registers its Node, but somebody has added that machine.
        if location.builtInName != "nodes" { judgeWrite(of: StoredObject(record, in: registry), after: nil) }
    }

    mutating func describeModification(
        from old: KeyRecord, to new: KeyRecord, _ content: ObjectContent?, in registry: Registry
    ) {
        let object = StoredObject(new, in: registry)
        noteWriter(of: new, after: old)

        if let content, let before = old.content {
            let paths = content.changes(since: before, in: location.resource)
            fields = paths.map(\.description)
            manager = manager ?? FieldManager.owner(of: paths, in: new.bytes, after: old.bytes, at: new.seconds)
        } else {
            let forms = [object.form, StoredForm(old.bytes)]
            unreadable = forms.first { $0 != .plain }?.description ?? "damaged, or of an unknown kind"
        }

        if fields.contains("metadata.deletionTimestamp") {
            action = .terminating
            fields = []
            describeDeletion(of: object)
        } else if object.isTerminating, fields.allSatisfy({ $0.hasSuffix(".finalizers") }) {
            routine = .derived
        } else {
            judgeWrite(of: object, after: old)
        }
    }

    /// A deletion records no manager, so it is routine if `deleted` would leave it out.
    mutating func describeDeletion(of object: StoredObject) {
        if isDisposable(object) { routine = .derived }
    }

    mutating func noteWriter(of record: KeyRecord, after old: KeyRecord?) {
        let earlier = old.map { FieldManager.all(in: $0.bytes) } ?? []
        let entries = FieldManager.all(in: record.bytes)
        guard let writer = FieldManager.writer(among: entries, after: earlier) else { return }

        // `undelete` and `revert` write old entries again. An API server creates an object with a single one.
        let isStale = Int(writer.seconds) < (record.seconds ?? 0) - FieldManager.skewSecondsMax
        guard !isStale, old != nil || entries.count == 1 else { return }

        manager = writer.name
        // In a gap, a later write may have left no entry.
        if !isInGap { seconds = seconds ?? Int(writer.seconds) }
    }

    private mutating func judgeWrite(of object: StoredObject, after old: KeyRecord?) {
        let isByUser = manager.map { $0.hasPrefix("kubectl") || $0 == "helm" } ?? false
        guard !isByUser else { return }

        // In a gap, the last writer need not be the only one.
        let isByKubernetes = !isInGap && manager.map(FieldManager.isKubernetes) == true
        let isGenerated = action == .created && isDisposable(object)
        if isByKubernetes || isGenerated || isByController(object, after: old) { routine = .derived }
    }

    /// People also edit objects that have a controller, with any tool.
    private func isByController(_ object: StoredObject, after old: KeyRecord?) -> Bool {
        let hasController = object.relations?.hasController == true
        guard let old else { return hasController }

        switch location.builtInName {
        // Their controllers often only remove fields, which records no manager.
        case "pods", "replicasets", "endpointslices": return hasController
        case "endpoints": return FieldManager.all(in: old.bytes).contains { FieldManager.isKubernetes($0.name) }
        // A new password or volume matters, even if an operator chose it.
        case "secrets", "persistentvolumeclaims": return false
        default: return hasController && FieldManager.all(in: old.bytes).contains { $0.name == manager }
        }
    }

    private func isDisposable(_ object: StoredObject) -> Bool {
        var lifetime = ObjectLifetime(.init(key: key, createRevision: object.createRevision))
        lifetime.update(object, at: location)

        if location.builtInName == "pods" { return lifetime.isRoutine || object.transience != nil }
        return lifetime.isRoutine || object.isMadeByControllers
    }
}

extension ObjectLocation {
    /// The reason why all changes of this key are routine; nil if that depends on the change.
    var routine: ListedChange.Routine? {
        switch builtInName {
        case "leases", "leasecandidates", "masterleases", "peerserverleases": .leases
        case "events": .events
        case "ranges": .derived
        default: ReleaseRecord(self).map { _ in .derived }
        }
    }
}

extension KeyRecord {
    fileprivate var bytes: [UInt8] { value?.array ?? [] }

    var content: ObjectContent? { ObjectContent(bytes) }
}
