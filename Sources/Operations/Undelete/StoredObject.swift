import MartletBackups
package import MartletPrimitives
import RemoteStore

/// A key of the source or of the target, with all that the plan needs to know of its value.
package struct StoredObject {
    package let key: Bytes
    /// Nil if the value will not be written, to save memory.
    package var value: Bytes?
    package let revision: Int64
    let createRevision: Int64
    let hasLease: Bool
    let location: ObjectLocation?
    let form: StoredForm
    /// Nil if the value cannot be read, or if the key is not that of an object.
    let relations: ObjectRelations?
    /// True if this object is from the source, and the target has its key.
    var isInTarget = false
    /// True for Endpoints that somebody wrote for a Service without a selector.
    private var isUsersEndpoints = false

    /// - Parameter parsed: The record's value, if the caller needs other parts of it too.
    init(_ record: KeyRecord, in registry: Registry, parsed: ParsedObject? = nil) {
        key = record.key
        value = record.value
        revision = record.revision
        createRevision = record.createRevision
        hasLease = record.hasLease
        location = registry.location(of: key)

        let bytes = record.value?.array ?? []
        form = location == nil ? .plain : StoredForm(bytes)
        let parsed = parsed ?? ParsedObject(bytes)
        relations = location.flatMap { _ in parsed.relations }

        guard location?.builtInName == "endpoints", !parsed.managers.isEmpty else { return }
        isUsersEndpoints = !parsed.managers.contains { FieldManager.isKubernetes($0.name) }
    }

    var isTerminating: Bool { relations?.isTerminating == true }
    /// True for an object whose value is encrypted or in an unknown format.
    var isOpaque: Bool { form != .plain }
    var isVolume: Bool { location?.builtInName == "persistentvolumes" }
    var isClaim: Bool { location?.builtInName == "persistentvolumeclaims" }
    /// True for Helm's record of a release that it is removing, or has removed.
    var isUninstalled: Bool { relations?.helmStatus == "uninstalling" || relations?.helmStatus == "uninstalled" }

    /// True if a controller makes an equivalent object under the same name.
    var isMadeByControllers: Bool {
        switch (location?.builtInName ?? "", location?.name ?? "") {
        case ("serviceaccounts", "default"), ("configmaps", "kube-root-ca.crt"): true
        case ("endpoints", _): !isUsersEndpoints
        case ("ipaddresses", _), ("pods", _): true
        case ("replicasets", _), ("controllerrevisions", _): relations?.hasController == true
        default: false
        }
    }

    /// The reason why this key never comes back; nil for most keys.
    var transience: Omission? {
        if location?.builtInName == "events" { return .event }
        if location?.builtInName == "leases" { return .lease }
        if hasLease { return .expires }
        return location?.builtInName == "pods" && relations?.hasController == true ? .controlledPod : nil
    }

    /// A hash of the UID, or of the whole value if that cannot be read.
    var identity: Int { relations?.uid.hashValue ?? value.hashValue }

    /// False only if both UIDs can be read, and differ.
    func mayBe(_ other: StoredObject) -> Bool { mayHave(uid: other.relations?.uid) }

    func mayHave(uid: String?) -> Bool { uid == nil || relations == nil || relations?.uid == uid }

    /// True if this object of the target may be that of the source, and is not being deleted. A UID that cannot be read
    /// counts as a match.
    func continues(_ old: StoredObject) -> Bool { mayBe(old) && !isTerminating }

    /// The key of the ServiceAccount, for a Secret with a token.
    func accountKey(in registry: Registry) -> Bytes? {
        guard let name = relations?.account, let namespace = location?.namespace else { return nil }
        return Bytes(utf8: registry.root + "serviceaccounts/\(namespace)/\(name)")
    }

    /// The object with a changed value, and with the relations of the unchanged one. Nil if the value cannot be read.
    func edited(_ edit: ObjectEdit) -> StoredObject? {
        guard let value, let bytes = edit.applied(to: value.array) else { return nil }
        var changed = self
        changed.value = Bytes(bytes)
        return changed
    }
}
