import Backups
package import Primitives
import RemoteStore

/// What the user must know of a plan and of its result.
package struct UndeleteReport {
    /// A list names this many objects.
    private static let namesMax = 6

    package let source: SourceState
    let plan: UndeletePlan
    /// The number of values that are written although the API server may be unable to read them.
    let doubtCount: Int
    /// Nil if the plan has not been carried out.
    package internal(set) var writes: UndeleteWrites?

    package var scope: UndeleteScope { plan.selection.scope }
    package var registry: Registry { scope.registry }
    package var transactions: [[Bytes]] { plan.transactions.map { $0.map(\.key) } }
    package var comingBack: [Bytes] { plan.objects(.comesBack).map(\.key) }
    package var existing: [Bytes] { plan.objects(.exists).map(\.key) }

    package var leftOut: [(reason: String, keys: [Bytes])] {
        plan.omissions.map { (text(of: $0.reason), $0.objects.map(\.key)) }
    }

    /// Nil if the source does not show it.
    package var deletionSeconds: Int? { if case .deletion(let seconds) = source.choice.reason { seconds } else { nil } }

    /// The reason why the command fails; nil if it succeeds.
    package var problem: String? {
        if !scope.isPrefix, case .leftOut(let reason) = plan.fate(of: scope.key) {
            return "\(scope.title) does not come back. \(text(of: reason))"
        }
        if plan.packing.transactions.isEmpty, plan.objects(.exists).isEmpty {
            return "none of the \(scope.title) at revision \(source.choice.revision) can come back"
        }
        if plan.packing.transactions.isEmpty, plan.hasBlockedKeys {
            return "none of the missing keys can come back. The plan says why they are left out"
        }
        // Their controllers replace these as a matter of course.
        let lost = writes?.removed.count {
            !["endpoints", "endpointslices"].contains(registry.place(of: $0)?.builtInName)
        }
        guard let lost, lost > 0 else { return nil }
        return
            "\(counted(lost, "key")) did not stay. An owner may be missing, or a GitOps tool may have deleted again. "
            + "When the cause is gone, repeat the command with --to-revision \(source.choice.revision)"
    }

    package var origin: String {
        let revision = source.choice.revision
        switch source.choice.reason {
        case .deletion(let seconds):
            let time = seconds.map { "at \(UTCTime.text($0)), " } ?? ""
            return "The deletion of \(scope.title) began \(time)with revision \(revision + 1)."
        case .unseenDeletion:
            return
                "The deletion of \(scope.title) began after revision \(revision). The source lacks the changes in between."
        case .named:
            return "What is missing of \(scope.title) comes from the moment that you named."
        }
    }

    private func text(of reason: Omission) -> String {
        func remedy(_ key: Bytes) -> String {
            guard let place = registry.place(of: key) else { return "" }
            return "martletctl undelete " + (place.isNamespace ? "--namespace " : "crd ") + place.name
        }
        switch reason {
        case .controlledPod: return "Pods that have a controller, which makes new ones."
        case .opaquePod:
            return "Pods that cannot be read, and may have a controller. Undelete those without one by name."
        case .event: return "Events."
        case .lease: return "Leases, which their holders make again."
        case .expires: return "Keys with a lease, which would never expire without it."
        case .terminating: return "Objects that were already being deleted."
        case .ownerIsGone: return "Objects whose owner is gone or was replaced. Kubernetes would delete them again."
        case .containerIsGone(let key):
            return "Objects of the missing \(registry.title(of: key)). Run `\(remedy(key))` first, then this command."
        case .containerIsTerminating(let key): return "Objects of the terminating \(registry.title(of: key))."
        case .addressIsTaken(let key):
            return "A Service whose address \(registry.place(of: key)?.name ?? "") is in use. Create it with kubectl."
        }
    }

    /// What the plan cannot bring back, and what it could not check.
    package var notes: [String] {
        let written = plan.objects(.comesBack)
        var notes = Self.notes(onServices: written)
        func note(_ text: String, _ objects: [StoredObject]) {
            if !objects.isEmpty {
                notes.append("\(text): \(Self.names(objects.map { $0.place?.fullName ?? "\($0.key)" })).")
            }
        }
        note(
            "The data of deleted volumes does not come back, only their objects",
            written.filter { $0.place?.builtInName == "persistentvolumes" })
        note(
            "These objects exist, but are terminating. Repeat the command when they are gone",
            plan.objects(.exists).filter { plan.live[$0.key]?.isTerminating == true })
        note("These volumes no longer belong to the claims that come back", plan.reassignedVolumes)
        note(
            "These objects and their dependents exceed one transaction, so controllers may replace some dependents",
            plan.packing.splitOwners.map { plan.selection.objects[$0] })
        note(
            "Not checked, because they cannot be read here: the owners of these objects, and whether they were terminating",
            written.filter(\.isOpaque))
        if !scope.isPrefix, !scope.isContainer {
            note("These missing objects cannot be read here, and may be dependents", plan.opaqueOthers)
        }
        if doubtCount > 0 { notes.append("The API server may be unable to read \(counted(doubtCount, "object")).") }
        let choice = source.choice
        if choice.earlierCount > 0 {
            let remedy =
                choice.earlierRevision > 0 ? " --to-revision \(choice.earlierRevision) goes one step back." : ""
            notes.append("\(counted(choice.earlierCount, "more key")) under the prefix went earlier.\(remedy)")
        }
        if scope.isContainer, choice.reason != .named {
            notes.append(
                "Objects that were deleted before \(scope.title) are not in this plan. For those, name an earlier moment "
                    + "with --to-revision or --to-time.")
        }
        if choice.mayBeginEarlier { notes.append("Keys that went before the source's oldest revision are not known.") }
        return notes
    }

    static func notes(onServices objects: [StoredObject]) -> [String] {
        var notes: [String] = []
        let balanced = objects.filter { $0.relations?.isLoadBalancer == true }.compactMap { $0.place?.fullName }
        if !balanced.isEmpty {
            notes.append("Load balancers do not come back. New ones may have other addresses: \(names(balanced)).")
        }
        let ports = Set(objects.flatMap { $0.relations?.nodePorts ?? [] }).sorted().map(String.init)
        if !ports.isEmpty {
            notes.append(
                "Node ports are not reserved until the API server's repair loop has run, and may be given out twice: "
                    + "\(names(ports)).")
        }
        return notes
    }

    package static func names(_ all: [String]) -> String {
        all.prefix(namesMax).joined(separator: ", ")
            + (all.count > namesMax ? ", and \(all.count - namesMax) more" : "")
    }
}

extension SourceState: CustomStringConvertible {
    package var description: String {
        "revision \(choice.revision)" + (seconds.map { " of \(UTCTime.text($0))" } ?? "") + ", in \(title)"
    }
}
