import MartletPrimitives
import RemoteStore

/// Decides whether an old version may replace an object. It has no I/O.
package struct RevertPlan {
    package let old: StoredObject
    package let live: StoredObject

    /// Throws the reason for a refusal.
    ///
    /// - Parameter expected: The mod revision that the user has seen; nil for any.
    init(old: StoredObject?, live: StoredObject, expected: Int64?, title: String) throws(UndeleteError) {
        guard let old else { throw .failure("\(title) did not exist at that moment") }
        self.old = old
        self.live = live

        if old.isTerminating { throw .failure("\(title) was being deleted at that moment: choose an earlier one") }
        guard live.mayBe(old) else {
            throw .failure(
                "\(title) had another UID at that moment, so it was another object. `martletctl undelete` with the "
                    + "same moment says how to get that one back")
        }

        guard !old.hasLease, !live.hasLease else { throw .failure("\(title) has a lease, which cannot be reverted") }
        if let expected, expected != live.revision, isNeeded { throw Self.change(of: title, at: live.revision) }
    }

    /// Throws if the old version would take an address in use, or would let Kubernetes erase a volume.
    ///
    /// - Parameter claim: The target's value of the claim that the old version of a volume names.
    func refuseHarm(addresses: AddressBook, claim: StoredObject?, in registry: Registry) throws(UndeleteError) {
        guard isNeeded else { return }

        if let conflict = addresses.conflict(with: old) {
            throw .failure(
                "that version has the \(conflict.address), which \(registry.title(of: conflict.holder)) has now")
        }

        guard old.relations?.erasesData == true, let uid = old.relations?.claimUID else { return }
        guard let claim, claim.mayHave(uid: uid), !claim.isTerminating else {
            throw .failure(
                "that version's claim is gone, and its reclaim policy would make Kubernetes erase the data. Undelete "
                    + "the claim first")
        }
    }

    package var isNeeded: Bool { old.value != live.value }

    package var notes: [String] {
        guard isNeeded else { return [] }
        guard old.relations != nil, live.relations != nil else {
            return ["Not checked, because a version cannot be read here: whether both have the same UID."]
        }
        return old.relations?.nodePorts == live.relations?.nodePorts ? [] : UndeleteReport.notes(onServices: [old])
    }

    static func change(of title: String, at revision: Int64?) -> UndeleteError {
        .failure(
            "\(title) was \(revision.map { "changed at revision \($0)" } ?? "deleted"), after the plan. Nothing was "
                + "written: check the object, and run the command without --yes and --if-revision for a new plan")
    }
}
