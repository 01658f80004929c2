import MartletBackups
package import MartletPrimitives
import RemoteStore

/// Gives an existing object the value that it had at the source's moment.
extension Undeletion {
    /// - Parameter ifRevision: The mod revision that the user has seen; nil for any.
    package func planRevert(of key: Bytes, ifRevision: Int64?) async throws -> (RevertPlan, SourceState) {
        let title = registry.title(of: key)
        let guarded = registry.containers(of: registry.location(of: key)) + [key]
        let live = try await target.read(guarded + [registry.systemNamespaceKey])
        guard let current = live[key] else {
            throw UndeleteError.failure("\(title) does not exist: `martletctl undelete` brings back a deleted object")
        }
        if live.values.contains(where: \.isTerminating) {
            try refuseTerminating(guarded, live: live, precaution: try await target.warnOfVolumes())
        }

        let newest = try await target.keys(withPrefix: key).revision
        let (found, state) = try await read([key, registry.systemNamespaceKey], from: source, through: newest)
        try refuseOtherCluster(
            source: found[registry.systemNamespaceKey], live: live[registry.systemNamespaceKey])

        let plan = try RevertPlan(old: found[key], live: current, expected: ifRevision, title: title)
        let claimKeys = [plan.old.relations?.claim.map(registry.claimKey)].compactMap { $0 }
        let claim = try await target.read(claimKeys).values.first
        try plan.refuseHarm(addresses: try await target.addresses(besides: [plan.old]), claim: claim, in: registry)

        let readability = try await target.readability(of: plan.isNeeded ? [plan.old] : [])
        try refuseUnreadable(readability.doubts(live: live, fault: fault), in: registry)
        return (plan, state)
    }

    /// Returns the revision of the write.
    package func execute(_ plan: RevertPlan) async throws -> Int64 {
        switch try await target.write([plan.old], ifRevision: plan.live.revision) {
        case .written(let revision): return revision
        case .refused(let now): throw RevertPlan.change(of: registry.title(of: plan.old.key), at: now.first?.revision)
        }
    }

    /// Returns false if the object has been changed again. That is no failure, because controllers update its status.
    package func review(_ plan: RevertPlan, written: Int64?, settle: GoDuration) async throws -> Bool {
        guard let written else { return true }

        if hasAPIServer { try await target.waitForControllers(settle) }
        guard let now = try await target.read([plan.old.key])[plan.old.key], !now.isTerminating else {
            throw UndeleteError.failure(
                "the version was written as revision \(written), but the object was then deleted")
        }
        return now.revision == written
    }
}
