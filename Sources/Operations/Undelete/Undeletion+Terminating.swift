import MartletBackups
import MartletClient
import MartletPrimitives
import MartletTransport
import RemoteStore

/// Deals with the objects whose deletion has begun, but has not finished.
extension Undeletion {
    /// Finds those of some values of the target whose deletion can be called off.
    func cancellations(among objects: some Sequence<StoredObject>) async throws -> CancelledDeletions {
        let candidates = objects.filter(CancelledDeletions.isOnlyProtected).sorted { $0.key < $1.key }
        let claims = try await target.read(candidates.compactMap { $0.relations?.claim.map(registry.claimKey) })
        let dependents = candidates + Array(claims.values)

        var keys: [Bytes] = []
        if dependents.contains(where: { $0.relations?.ownerUIDs.isEmpty == false }) {
            keys = Array(try await target.keys(withPrefix: Bytes(utf8: registry.root)).created.keys)
        }

        let holderKeys = dependents.flatMap { CancelledDeletions.holderKeys(of: $0, among: keys, in: registry) }
        let holders = try await target.read(Set(holderKeys).sorted())
        return CancelledDeletions(among: candidates, live: holders.merging(claims) { first, _ in first }, in: registry)
    }

    /// A claim and its volume, or a volume and its claim, as they would be without their deletion. Returns nothing if
    /// the deletion of the given object cannot be called off.
    func withoutDeletion(_ object: StoredObject?) async throws -> [Bytes: StoredObject] {
        guard let object, CancelledDeletions.isOnlyProtected(object) else { return [:] }

        let partner = object.relations?.volume.map(registry.volumeKey) ?? object.relations?.claim.map(registry.claimKey)
        let pair = try await target.read([object.key, partner].compactMap { $0 })
        let revived = try await cancellations(among: pair.values).applied(to: pair, in: registry)
        guard revived[object.key]?.isTerminating == false else { return [:] }
        return revived
    }

    /// Throws if a workload would come back while an object of the plan, or of its whole deletion, waits for an
    /// operator. Otherwise returns the advice for the plan's own waiting objects, if there are any.
    func refuseWaking(_ plan: UndeletePlan, beside deletion: Deletion?, precaution: String) async throws -> String? {
        var live = try await target.read(deletion?.unfinishedKeys ?? [])
        for object in plan.terminating { live[object.key] = plan.live[object.key] }
        let pending = PendingFinalizers(among: live.values)
        if !pending.objects.isEmpty,
            let refusal = pending.refusal(of: plan, precaution: precaution + (try await precautionForDependents()))
        {
            throw refusal
        }

        return try await adviceOnOperators(
            of: plan.terminating.compactMap { plan.live[$0.key] }, precaution: precaution)
    }

    /// Throws if one of the keys is being deleted.
    func refuseTerminating(_ keys: [Bytes], live: [Bytes: StoredObject], precaution: String) async throws {
        let terminating = keys.compactMap { live[$0] }.filter(\.isTerminating)
        guard let first = terminating.first else { return }

        let advice = try await adviceOnOperators(of: terminating, precaution: precaution)
        throw UndeleteError.failure(
            "\(registry.title(of: first.key)) is still terminating, so its controllers would delete what is written. "
                + (advice ?? precaution + "Wait until it is gone; `kubectl describe` shows what it waits for"))
    }

    /// The way to end some deletions without the operators that they wait for; nil if they wait for none.
    private func adviceOnOperators(of terminating: [StoredObject], precaution: String) async throws -> String? {
        var others: [StoredObject] = []
        var caution: String?
        if terminating.contains(where: PendingFinalizers.waitsForOthers) {
            do {
                try await target.forEachKey(withPrefix: Bytes(utf8: registry.root), at: 0) { record in
                    var object = StoredObject(record, in: registry)
                    object.value = nil
                    if object.relations?.finalizers.isEmpty == false { others.append(object) }
                    return true
                }
            } catch let error as ClientError where error.code == .permissionDenied {
                caution =
                    precaution + "If `kubectl describe` shows that it waits for an operator's finalizer, remove that "
                    + "finalizer, or the operator erases what its object stands for"
            }
        }

        let pending = PendingFinalizers(holdingUp: terminating, among: others, in: registry)
        guard !pending.objects.isEmpty else { return caution }
        return pending.advice(in: registry, precaution: precaution + (try await precautionForDependents()))
    }

    private func precautionForDependents() async throws -> String {
        let danger = try await target.volumeDanger()
        return danger.precautionForDependents(live: try await target.read(danger.relatedKeys))
    }
}
