import MartletClient
package import MartletPrimitives
import RemoteStore

/// The plan to undo all changes of one manager in a range of revisions, and its result.
///
/// Each object has a write of its own. A repeated run finds the objects that are back already, and writes the rest.
package struct GroupRevert {
    package enum Fate: String, CaseIterable {
        case planned
        case written
        /// The object has its earlier content already.
        case unchanged
        /// The group has created the object, which stays.
        case created
        /// Somebody has edited, deleted or replaced the object since.
        case skipped
        /// The revert would do harm.
        case refused
        /// The object was written, but has been edited or deleted again.
        case overwritten
    }

    package struct Item {
        package let key: Bytes
        package var fate: Fate
        /// The reason for a skip or a refusal.
        package var reason = ""
        /// The command that reverts a skipped object together with its later edits.
        package var command: String?
        package var plan: RevertPlan?
        package var writtenRevision: Int64?
    }

    package let source: SourceState
    /// In the order of the writes.
    package fileprivate(set) var items: [Item]

    package func items(_ fate: Fate) -> [Item] { items.filter { $0.fate == fate } }

    /// The reason why the command fails; nil if it succeeds, or has a plan to run.
    package var problem: String? {
        let count = items(.refused).count + items(.overwritten).count
        guard count > 0, items(.planned).isEmpty else { return nil }
        return "\(counted(count, "object")) could not be reverted. The list says why, and what to do"
    }
}

extension Undeletion {
    /// Checks all objects of the group. Writes nothing.
    package func planRevert(revisions: ClosedRange<Int64>, manager: String, namespace: String?) async throws
        -> GroupRevert
    {
        let group = try await history.group(revisions: revisions, manager: manager, namespace: namespace)
        let keys = group.objects.flatMap { registry.containers(of: $0.after.location) + [$0.key] }
        let live = try await target.read(Set(keys + [registry.systemNamespaceKey]).sorted())
        try refuseOtherCluster(source: group.systemNamespace, live: live[registry.systemNamespaceKey])

        // Workloads come last, so that their new pods start with the reverted configuration.
        let workloads = group.objects.filter { PendingFinalizers.isWorkload($0.after.location) }
        let others = group.objects.filter { !PendingFinalizers.isWorkload($0.after.location) }

        var items: [GroupRevert.Item] = []
        for object in others + workloads { items.append(try await item(for: object, live: live, from: group.state)) }
        return GroupRevert(source: group.state, items: items)
    }

    /// Writes the planned objects, and records what has become of each.
    package func execute(_ group: inout GroupRevert, settle: GoDuration) async throws {
        for (index, item) in group.items.enumerated() {
            guard let plan = item.plan else { continue }
            target.progress.update("writing", done: index, total: group.items.count, unit: "objects")

            do {
                group.items[index].writtenRevision = try await execute(plan, followsControllers: true)
                group.items[index].fate = .written
            } catch is UndeleteError {
                group.items[index].fate = .refused
                group.items[index].reason = "it was changed after the plan. Repeat the command for a new plan"
            } catch let error as ClientError {
                throw UndeleteError.failure(
                    "\(error), after \(counted(group.items(.written).count, "object")). The same command writes the rest"
                )
            }
        }

        let written = group.items(.written).map(\.key)
        if hasAPIServer, !written.isEmpty { try await target.waitForControllers(settle) }
        let now = try await target.read(written)
        for (index, item) in group.items.enumerated() where item.fate == .written {
            guard let new = item.plan?.new else { continue }
            let isKept = now[item.key].map { $0.continues(new) && !$0.isEdited(since: new) } ?? false
            if !isKept { group.items[index].fate = .overwritten }
        }
    }

    private func item(for object: ChangedObject, live: [Bytes: StoredObject], from state: SourceState) async throws
        -> GroupRevert.Item
    {
        let key = object.key
        guard let before = object.before else { return .init(key: key, fate: .created) }

        let containers = registry.containers(of: before.location).compactMap { live[$0] }
        guard let current = live[key], current.continues(before), !containers.contains(where: \.isTerminating) else {
            return .init(key: key, fate: .skipped, reason: "deleted since; see `martletctl deleted`")
        }

        if current.isEdited(since: object.after) {
            guard current.isEdited(since: before) else { return .init(key: key, fate: .unchanged) }

            let words = before.location.flatMap {
                objectWords(kind: $0.kindName, name: $0.name, namespace: $0.namespace)
            }
            let revision = max(before.revision, state.revision)
            let command = words.map { "martletctl revert \($0) --to-revision \(revision)\(state.flags)" }
            return .init(key: key, fate: .skipped, reason: "edited since", command: command)
        }

        do {
            let plan = try await planRevert(of: current, to: before, containers: live, ifRevision: nil)
            guard plan.isNeeded else { return .init(key: key, fate: .unchanged) }
            return .init(key: key, fate: .planned, plan: plan)
        } catch let error as UndeleteError {
            return .init(key: key, fate: .refused, reason: error.message)
        }
    }
}
