import MartletPrimitives
import RemoteStore

/// Decides whether an old version may replace an object, and computes the value to write. It has no I/O.
///
/// An API server's object gets the value that `ObjectReplacement` computes. Any other gets its old bytes.
package struct RevertPlan {
    /// What the plan needs to know besides the two versions.
    struct Context {
        /// The target's definition of a custom kind.
        var definition: StoredObject?
        var hasAPIServer = false
        /// The present time.
        var seconds = 0
    }

    package let old: StoredObject
    package let live: StoredObject
    /// The old version with the value to write; the live one if there is nothing to write.
    package private(set) var new: StoredObject
    /// What the user should know, such as what could not be checked.
    package private(set) var notes: [String] = []
    /// A sentence on what the written value takes from the live one; nil if the old bytes are written.
    package private(set) var keptParts: String?
    private let context: Context

    /// Throws the reason for a refusal.
    ///
    /// - Parameter expected: The mod revision that the user has seen; nil for any.
    init(old: StoredObject?, live: StoredObject, expected: Int64?, title: String, context: Context = Context())
        throws(UndeleteError)
    {
        guard let old else { throw .failure("\(title) did not exist at that moment") }
        self.old = old
        self.live = live
        self.context = context
        new = old

        if old.isTerminating { throw .failure("\(title) was being deleted at that moment: choose an earlier one") }
        guard live.mayBe(old) else {
            throw .failure(
                "\(title) had another UID at that moment, so it was another object. `martletctl undelete` with the "
                    + "same moment says how to get that one back")
        }

        guard !old.hasLease, !live.hasLease else { throw .failure("\(title) has a lease, which cannot be reverted") }
        if isNeeded { try splice() }
        guard isNeeded else { return }

        if let expected, expected != live.revision { throw Self.change(of: title, at: live.revision) }
        notes = notesOnRelations + notes
    }

    package var isNeeded: Bool { new.value != live.value }

    /// The same plan for a later value of the object; nil unless only controllers have written it since.
    func following(_ now: StoredObject, title: String) throws(UndeleteError) -> RevertPlan? {
        guard keptParts != nil, now.continues(live), !now.isEdited(since: live) else { return nil }
        return try RevertPlan(old: old, live: now, expected: nil, title: title, context: context)
    }

    /// Throws if the old version would take an address in use, or would let Kubernetes erase a volume.
    ///
    /// - Parameter claim: The target's value of the claim that the old version of a volume names.
    func refuseHarm(addresses: AddressBook, claim: StoredObject?, in registry: Registry) throws(UndeleteError) {
        guard isNeeded else { return }

        if let conflict = addresses.conflict(with: old) {
            throw .failure(
                "that version has the \(conflict.address), which \(registry.title(of: conflict.holder)) has now. Free it first"
            )
        }

        guard old.relations?.erasesData == true, let uid = old.relations?.claimUID else { return }
        guard let claim, claim.mayHave(uid: uid), !claim.isTerminating else {
            throw .failure(
                "that version's claim is gone, and its reclaim policy would make Kubernetes erase the data. Undelete "
                    + "the claim first")
        }
    }

    static func change(of title: String, at revision: Int64?) -> UndeleteError {
        .failure(
            "\(title) was \(revision.map { "changed at revision \($0)" } ?? "deleted"), after the plan. Nothing was "
                + "written: check the object, and run the command without --yes and --if-revision for a new plan")
    }

    private mutating func splice() throws(UndeleteError) {
        guard let resource = old.location?.resource else { return }
        let kind = ReplacedKind(resource, definition: context.definition?.value?.array)

        guard
            let replacement = ObjectReplacement(old: old.value?.array ?? [], live: live.value?.array ?? [], kind: kind)
        else {
            if old.isOpaque || live.isOpaque { noteOpaqueValue(hasStatus: kind.hasSeparateStatus(in: nil)) }
            return
        }
        guard context.hasAPIServer || replacement.isOfAPIServer else { return }

        switch replacement.outcome(at: context.seconds) {
        case .unchanged: new = live
        case .refused(let reason): throw .failure(reason)
        case .replaced(let value, let keepsStatus, let generation):
            new.value = Bytes(value)

            var text = "It keeps its present finalizers"
            if keepsStatus { text += " and status" }
            if let generation { text += ", and its generation rises to \(generation)" }
            keptParts = text + "."
        }
    }

    private mutating func noteOpaqueValue(hasStatus: Bool?) {
        notes.append("The old bytes are written as they are, with their finalizers.")
        guard hasStatus != false else { return }
        notes.append(
            "That rewinds the object's status and generation, so its controller may repeat old work, or ignore the "
                + "revert. If you can, use `kubectl edit` instead.")
    }

    private var notesOnRelations: [String] {
        guard let earlier = old.relations, let current = live.relations else {
            return [
                "Not checked, because a version cannot be read here: whether both have the same UID, and whether "
                    + "the API server would accept the change."
            ]
        }

        var notes: [String] = []
        if earlier.nodePorts != current.nodePorts { notes += UndeleteReport.notes(onServices: [old]) }
        if !earlier.ownerUIDs.isEmpty, Set(earlier.ownerUIDs).isDisjoint(with: current.ownerUIDs) {
            notes.append(
                "That version has another owner (\(UndeleteReport.names(earlier.ownerKinds))). If that owner is gone, "
                    + "Kubernetes deletes the object.")
        }
        return notes
    }
}

extension StoredObject {
    /// True if this version differs from an earlier one by more than the routine writes of controllers.
    func isEdited(since earlier: StoredObject) -> Bool {
        guard let resource = location?.resource else { return value != earlier.value }
        return LaterEdits.exist(from: earlier.value?.array ?? [], to: value?.array ?? [], in: resource)
    }
}
