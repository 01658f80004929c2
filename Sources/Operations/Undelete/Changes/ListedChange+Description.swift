import MartletBackups
import RemoteStore

/// Finds what a change did, who made it, and whether it is routine. In doubt, a change is not routine.
extension ListedChange {
    mutating func describeCreation(_ new: ReadVersion) {
        action = .created
        noteWriter(of: new, after: nil)
        // An `undelete` writes the old entries of `managedFields` again, so their time does not date a creation.
        seconds = new.record.seconds

        // A kubelet registers its Node, but somebody has added that machine.
        if location.builtInName != "nodes" { judgeWrite(of: new.object, after: nil) }
    }

    mutating func describeModification(from old: ReadVersion, to new: ReadVersion) {
        let object = new.object
        noteWriter(of: new, after: old)
        wasTerminating = old.object.isTerminating

        if let content = new.parsed.content, let before = old.parsed.content {
            let difference = content.difference(since: before, in: location.resource)
            fields = difference.paths.map(\.description)
            omittedFieldCount = difference.omittedCount
            manager =
                manager
                ?? FieldManager.owner(of: difference.paths, in: new.parsed, after: old.parsed, at: new.record.seconds)
        } else {
            let forms = [object.form, old.object.form]
            unreadable = forms.first { $0 != .plain }?.description ?? "damaged, or of an unknown kind"
        }

        if object.isTerminating, !wasTerminating || fields.contains("metadata.deletionTimestamp") {
            action = .terminating
            fields = []
            omittedFieldCount = 0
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

    mutating func noteWriter(of new: ReadVersion, after old: ReadVersion?) {
        let earlier = old?.parsed.managers ?? []
        let entries = new.parsed.managers
        guard let writer = FieldManager.writer(among: entries, after: earlier) else { return }

        // `undelete` and `revert` write old entries again. An API server creates an object with a single one.
        let isStale = Int(writer.seconds) < (new.record.seconds ?? 0) - FieldManager.skewSecondsMax
        guard !isStale, old != nil || entries.count == 1 else { return }

        manager = writer.name
        // In a gap, a later write may have left no entry.
        if !isInGap { seconds = seconds ?? Int(writer.seconds) }
    }

    private mutating func judgeWrite(of object: StoredObject, after old: ReadVersion?) {
        let isByUser = manager.map { $0.hasPrefix("kubectl") || $0 == "helm" || $0 == "martletctl" } ?? false
        guard !isByUser else { return }

        // In a gap, the last writer need not be the only one.
        let isByKubernetes = !isInGap && manager.map(FieldManager.isKubernetes) == true
        let isGenerated = action == .created && isDisposable(object)
        if isByKubernetes || isGenerated || isByController(object, after: old) { routine = .derived }
    }

    /// People also edit objects that have a controller, with any tool.
    private func isByController(_ object: StoredObject, after old: ReadVersion?) -> Bool {
        let hasController = object.relations?.hasController == true
        guard let old else { return hasController }

        switch location.builtInName {
        // Their controllers often only remove fields, which records no manager.
        case "pods", "replicasets", "endpointslices": return hasController
        case "endpoints": return old.parsed.managers.contains { FieldManager.isKubernetes($0.name) }
        // A new password or volume matters, even if an operator chose it.
        case "secrets", "persistentvolumeclaims": return false
        default: return hasController && old.parsed.managers.contains { $0.name == manager }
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
