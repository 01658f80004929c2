import Backups
package import Primitives
import RemoteStore

/// A key of the source or of the target, with all that the plan needs to know of its value.
package struct StoredObject {
    package let key: Bytes
    /// Nil if the value will not be written, to save memory.
    package var value: Bytes?
    package let revision: Int64
    let createRevision: Int64
    let hasLease: Bool
    let place: ObjectPlace?
    let form: StoredForm
    /// Nil if the value cannot be read, or if the key is not that of an object.
    let relations: ObjectRelations?

    init(_ record: KeyRecord, in registry: Registry) {
        key = record.key
        value = record.value
        revision = record.revision
        createRevision = record.createRevision
        hasLease = record.hasLease
        place = registry.place(of: key)
        let bytes = record.value?.array ?? []
        form = place == nil ? .plain : StoredForm(bytes)
        relations = place == nil ? nil : ObjectRelations(bytes)
    }

    var isTerminating: Bool { relations?.isTerminating == true }
    /// True for an object whose value is encrypted or in an unknown format.
    var isOpaque: Bool { form != .plain }

    /// The reason why this key never comes back; nil for most keys.
    var transience: Omission? {
        if place?.builtInName == "events" { return .event }
        if place?.builtInName == "leases" { return .lease }
        if hasLease { return .expires }
        return place?.builtInName == "pods" && relations?.hasController == true ? .controlledPod : nil
    }

    /// False only if both UIDs can be read, and differ.
    func mayBe(_ other: StoredObject) -> Bool {
        guard let own = relations?.uid, let others = other.relations?.uid else { return true }
        return own == others
    }
}
