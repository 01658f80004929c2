import MartletBackups
package import MartletPrimitives
import RemoteStore

/// Gives an existing object the content that it had at the source's moment.
extension Undeletion {
    /// - Parameter ifRevision: The mod revision that the user has seen; nil for any.
    package func planRevert(of key: Bytes, ifRevision: Int64?) async throws -> (RevertPlan, SourceState) {
        let guarded = registry.containers(of: registry.location(of: key)) + [key]
        let live = try await target.read(guarded + [registry.systemNamespaceKey])
        guard let current = live[key] else {
            throw UndeleteError.failure(
                "\(registry.title(of: key)) does not exist: `martletctl undelete` brings back a deleted object")
        }
        if live.values.contains(where: \.isTerminating) {
            let precaution = try await target.warnOfVolumes()
            guard try await withoutDeletion(current).isEmpty else {
                throw UndeleteError.failure(
                    "\(registry.title(of: key)) is terminating: `martletctl undelete` calls its deletion off")
            }
            try await refuseTerminating(guarded, live: live, precaution: precaution)
        }

        let newest = try await target.keys(withPrefix: key).revision
        let (found, state) = try await read([key, registry.systemNamespaceKey], from: source, through: newest)
        try refuseOtherCluster(source: found[registry.systemNamespaceKey], live: live[registry.systemNamespaceKey])

        let plan = try await planRevert(of: current, to: found[key], containers: live, ifRevision: ifRevision)
        return (plan, state)
    }

    /// Runs all checks on one object. Throws an `UndeleteError` with the reason for a refusal.
    ///
    /// - Parameter containers: Values of the target, which must include the object's definition.
    func planRevert(
        of current: StoredObject, to old: StoredObject?, containers: [Bytes: StoredObject], ifRevision: Int64?
    ) async throws -> RevertPlan {
        let definition = current.location.flatMap(registry.definition(of:)).flatMap { containers[$0] }
        let plan = try RevertPlan(
            old: old, live: current, expected: ifRevision, title: registry.title(of: current.key),
            context: .init(definition: definition, hasAPIServer: hasAPIServer, seconds: UTCTime.now))
        guard plan.isNeeded else { return plan }

        let claimKeys = [plan.old.relations?.claim.map(registry.claimKey)].compactMap { $0 }
        let claim = try await target.read(claimKeys).values.first
        try plan.refuseHarm(addresses: try await target.addresses(besides: [plan.old]), claim: claim, in: registry)

        let readability = try await target.readability(of: [plan.old])
        try refuseUnreadable(readability.doubts(live: containers, fault: fault), in: registry)
        return plan
    }

    /// Returns the revision of the write. Throws an `UndeleteError` if the object has changed since the plan.
    ///
    /// - Parameter followsControllers: True to write even if controllers have updated the object since the plan.
    package func execute(_ planned: RevertPlan, followsControllers: Bool) async throws -> Int64 {
        let title = registry.title(of: planned.old.key)
        var plan = planned
        for _ in 0..<UndeleteWrites.attemptsMax {
            switch try await target.write([plan.new], ifRevision: plan.live.revision) {
            case .written(let revision): return revision
            case .refused(let values):
                guard followsControllers, let now = values.first, let next = try plan.following(now, title: title)
                else { throw RevertPlan.change(of: title, at: values.first?.revision) }
                plan = next
            }
        }
        throw RevertPlan.change(of: title, at: plan.live.revision)
    }

    /// Reads the object again, after the controllers have had time to act on the write.
    package func review(_ plan: RevertPlan, written: Int64, settle: GoDuration) async throws -> RevertResult {
        if hasAPIServer { try await target.waitForControllers(settle) }
        guard let now = try await target.read([plan.old.key])[plan.old.key], !now.isTerminating else {
            throw UndeleteError.failure(
                "the version was written as revision \(written), but the object was then deleted")
        }
        return RevertResult(
            revision: written, isWrittenAgain: now.revision != written, isKept: now.hasContent(of: plan.new))
    }
}

/// What has become of a reverted object.
package struct RevertResult {
    /// The revision of the revert's write.
    package let revision: Int64
    /// A later write is no failure, because controllers update the status.
    package let isWrittenAgain: Bool
    /// True if the object still has the reverted content.
    package let isKept: Bool
}

extension StoredObject {
    /// True if both versions differ at most in their status and bookkeeping.
    func hasContent(of other: StoredObject) -> Bool {
        guard let own = ObjectContent(value?.array ?? []), let others = ObjectContent(other.value?.array ?? []) else {
            return value == other.value
        }
        return own.fingerprint == others.fingerprint
    }
}
