import MartletBackups
package import MartletPrimitives
import RemoteStore

/// What the user must know of a plan and of its result.
package struct UndeleteReport {
    /// A list names this many objects.
    private static let namesMax = 6

    package let source: SourceState
    let plan: UndeletePlan
    /// These deletions are called off before the plan's writes. The plan sees their objects as not terminating.
    var cancellations: CancelledDeletions?
    /// The number of values that are written although the API server may be unable to read them.
    let doubtCount: Int
    /// A revision of the target from before the plan.
    let targetRevision: Int64
    /// The missing keys of the same deletion that the plan does not cover, and the command that undoes the whole
    /// deletion.
    package internal(set) var rest: (keys: [Bytes], command: String?)?
    /// Other deletions, shortly before or after the plan's.
    package internal(set) var neighbours: [Deletion] = []
    /// The way to end the deletions that wait for an operator; nil if none does.
    var adviceOnOperators: String?
    /// The result of the writes; nil if the plan has not been run.
    package internal(set) var writes: UndeleteWrites?

    package var scope: UndeleteScope { plan.selection.scope }
    package var registry: Registry { scope.registry }
    package var transactions: [[Bytes]] { plan.packing.transactions.map { $0.map { plan.selection.objects[$0].key } } }
    package var hasWork: Bool { plan.hasWork || !calledOff.isEmpty }
    package var calledOff: [Bytes] { cancellations?.objects.map(\.key) ?? [] }
    package var comingBack: [Bytes] { plan.objects(.comesBack).map(\.key) }
    package var existing: [Bytes] { plan.objects(.exists).map(\.key) }
    package var replaced: [Bytes] { plan.objects(.replaced).map(\.key) }

    package var leftOut: [(reason: String, keys: [Bytes])] {
        plan.omissions.map { (text(of: $0.reason), $0.objects.map(\.key)) }
    }

    /// The time at which the deletion began; nil if the source does not show it.
    package var deletionSeconds: Int? { if case .deletion(let seconds) = source.choice.reason { seconds } else { nil } }

    /// The reason why the command fails; nil if it succeeds.
    package var problem: String? {
        if !scope.isPrefix, case .leftOut(let reason) = plan.fate(of: scope.key) {
            return "\(scope.title) does not come back. \(text(of: reason))"
        }
        if !scope.isPrefix, !scope.isContainer, plan.fate(of: scope.key) == .replaced {
            return
                "\(scope.title) has been replaced by another object, with another UID, so the "
                + "old one does not come back"
        }

        if !hasWork, existing.isEmpty, replaced.isEmpty {
            let keys = scope.deletion == nil ? scope.title : "keys"
            return "none of the \(keys) at revision \(source.revision) can come back"
        }
        if !hasWork, plan.hasBlockedKeys {
            return "none of the missing keys can come back. The plan says why they are left out"
        }

        guard let writes else { return hasWork ? nil : incompleteness }
        if !writes.lost.isEmpty {
            let groups = Dictionary(grouping: writes.removals.filter { $0.cause != .ordinary }, by: { $0.cause })
            let causes = groups.sorted { $0.key < $1.key }.prefix(Self.namesMax).map { cause, removals in
                "\(registry.title(of: removals[0].key))\(removals.count > 1 ? " and \(removals.count - 1) more" : ""): "
                    + text(of: cause)
            }
            return "\(counted(writes.lost.count, "key")) got deleted again. \(causes.joined(separator: " ")) "
                + "When the cause is fixed, \(repetition)"
        }

        if !writes.unattached.isEmpty {
            let objects = Self.names(writes.unattached.map(registry.title))
            return "these objects are back without their owner references: \(objects). To add them, \(repetition)"
        }
        return incompleteness
    }

    /// The advice on how to get the same plan again, even after another deletion of its objects.
    var repetition: String {
        "repeat the command" + (scope.deletion == nil ? " with --to-revision \(source.revision)" : "")
    }

    /// The failure to report if the user asked to undo a whole deletion, and a part of it is not back.
    private var incompleteness: String? {
        let hasReplacedClaim = plan.objects(.replaced).contains(where: \.isClaim)
        guard scope.deletion != nil else { return nil }

        let isIncomplete = plan.hasBlockedKeys || hasReplacedClaim || !plan.terminating.isEmpty
        guard isIncomplete else { return nil }
        return "a part of the deletion is not back. The plan says why, and what to do"
    }

    /// The deletion that removed the plan's objects.
    func deletion(in list: DeletionList) -> Deletion? {
        list.all.last { $0.number <= source.revision + 1 && $0.keys.contains(where: scope.names) }
    }

    /// Records the keys of the same deletion that the plan does not cover, and the deletions shortly before and after
    /// it.
    mutating func noteSurroundings(in list: DeletionList) {
        guard let own = deletion(in: list) else { return }
        neighbours = list.neighbours(of: own).filter { $0.missingKeys.contains { plan.fate(of: $0) == nil } }

        let keys = own.missingKeys.filter { plan.fate(of: $0) == nil }
        if !keys.isEmpty { rest = (keys, own.command(flags: source.flags)) }
    }

    package var origin: String {
        if calledOff.contains(scope.key) { return "The deletion of \(scope.title) has not finished." }

        let revision = source.choice.revision
        switch source.choice.reason {
        case .deletion(let seconds):
            let time = seconds.map { "at \(UTCTime.text($0)), " } ?? ""
            return "The deletion of \(scope.title) began \(time)with revision \(revision + 1)."
        case .unseenDeletion:
            return
                "The deletion of \(scope.title) began after revision \(revision). The source "
                + "lacks the changes in between."
        case .named:
            return "Missing objects of \(scope.title) return as they were at the moment that you named."
        }
    }

    private func text(of reason: Omission) -> String {
        func remedy(_ key: Bytes) -> String {
            guard let location = registry.location(of: key) else { return "" }

            let kind: String
            if location.isNamespace {
                kind = "--namespace"
            } else if location.isDefinition {
                kind = "crd"
            } else {
                kind = "pvc"
            }
            return
                "martletctl undelete \(kind) \(shellWord(location.name))"
                + "\(location.namespace.map { " -n " + shellWord($0) } ?? "")\(source.flags)"
        }

        switch reason {
        case .controlledPod: return "Pods that have a controller, which makes new ones."
        case .opaquePod:
            return "Pods that cannot be read, and may have a controller. Undelete those without one by name."
        case .event: return "Events."
        case .lease: return "Leases. Most holders make a new one."
        case .expires: return "Keys with a lease, which would never expire without it."
        case .terminating: return "Objects that were already being deleted."
        case .ownerIsGone: return "Objects whose owner is gone or was replaced. Kubernetes would delete them again."
        case .containerIsGone(let key):
            return "Objects of the missing \(registry.title(of: key)). Run `\(remedy(key))` first, then this command."
        case .containerIsTerminating(let key): return "Objects of the terminating \(registry.title(of: key))."
        case .addressIsTaken(let key):
            return
                "A Service whose address \(registry.location(of: key)?.name ?? "") is in use. Create it with kubectl."
        case .addressIsInUse(let address, let holder):
            return
                "Its \(address) is in use by \(registry.title(of: holder)). Free it, or create the object with kubectl."
        case .volumeIsGone(let key):
            return
                "A claim whose volume \(registry.location(of: key)?.name ?? "") is missing, and cannot come back from "
                + "this moment. The claim would be lost."
        case .volumeIsTaken(let key):
            return
                "A claim whose volume \(registry.location(of: key)?.name ?? "") is terminating, or belongs to "
                + "another claim."
        case .claimIsGone(let key):
            let isAdvised = !key.isEmpty && [nil, .leftOut(.terminating)].contains(plan.fate(of: key))
            return "A volume whose claim is gone or was replaced. Kubernetes would release it."
                + (isAdvised ? " `\(remedy(key))` brings back both." : "")
        case .opaqueVolume:
            return
                "Volumes that cannot be read here. Kubernetes may erase one whose claim is missing. When the claims "
                + "are back, add --allow-unreadable."
        }
    }

    private func text(of cause: RemovalCause) -> String {
        switch cause {
        case .ordinary: ""
        case .container(let key): "\(registry.title(of: key)) was deleted again."
        case .holder(let key): "\(registry.title(of: key)), on which it depends, was deleted or replaced."
        case .collector:
            "its owner is back, but the garbage collector remembers that owner as deleted. \(Self.restartAdvice)."
        case .addressWasSwept:
            "the API server saw the address before its Service, and removed it as stale. Compare the two "
                + "machines' clocks."
        case .account(let key): "Kubernetes deletes a token without its account, \(registry.title(of: key))."
        case .request: "a GitOps tool, an operator or a person deleted it through the API server."
        }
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
