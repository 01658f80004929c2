import MartletPrimitives
import RemoteStore

/// What a plan cannot bring back, what it could not check, and what the user should do afterwards.
extension UndeleteReport {
    static let restartAdvice =
        "Restart the controller manager: `systemctl restart k3s` on each server in turn, or with kubeadm "
        + "`crictl stop` on each container of kube-controller-manager"

    package var notes: [String] {
        let written = plan.objects(.comesBack)
        return notes(onVolumesIn: written) + notesOnReplacements + notes(onWorkIn: written) + notes(onHelmIn: written)
            + Self.notes(onServices: written) + notesOnOwners + notes(onDoubtsIn: written) + notesOnTheMoment
    }

    static func notes(onServices objects: [StoredObject]) -> [String] {
        let balanced = objects.filter { $0.relations?.isLoadBalancer == true }
        var notes = note("Load balancers do not come back. New ones may have other addresses", balanced)

        let ports = Set(objects.flatMap { $0.relations?.nodePorts ?? [] }).sorted().map(String.init)
        if !ports.isEmpty {
            notes.append(
                "Node ports are not reserved until the API server's repair loop has run, and may be given out twice: "
                    + "\(names(ports)).")
        }
        return notes
    }

    /// A note that ends with the objects' names; no note if there are no objects.
    private static func note(_ text: String, _ objects: [StoredObject]) -> [String] {
        objects.isEmpty ? [] : ["\(text): \(names(objects.map { $0.location?.fullName ?? "\($0.key)" }))."]
    }

    private func notes(onVolumesIn written: [StoredObject]) -> [String] {
        let volumes = written.filter(\.isVolume)
        return Self.note("Data that has been erased does not come back, only the objects of these volumes", volumes)
            + Self.note(
                "These volumes get the reclaim policy Retain, so that a second deletion cannot erase them. Set it back "
                    + "with `kubectl edit pv` when all is well", volumes.filter { $0.relations?.erasesData == true })
    }

    private var notesOnReplacements: [String] {
        let replaced = plan.objects(.replaced).filter { !$0.isMadeByControllers && $0.location?.isContainer != true }
        return replaced.filter(\.isClaim).map(note(onReplacedClaim:))
            + Self.note(
                "To get a replaced object back, delete the present one with `kubectl delete --cascade=orphan`, and "
                    + repetition, replaced.filter { !$0.isClaim && !$0.isVolume })
            + Self.note(
                "These objects cannot be read here, and may have been replaced by others of the same name",
                plan.opaqueSuccessors)
    }

    /// The steps to get a replaced claim back. The new claim may have data too, so they retain its volume as well.
    private func note(onReplacedClaim claim: StoredObject) -> String {
        let old = claim.relations?.volume
        let oldVolume = old.flatMap { plan.live[registry.volumeKey($0)] }
        let kept = [oldVolume?.relations?.erasesData == true ? old : nil, plan.live[claim.key]?.relations?.volume]

        var steps = kept.compactMap { $0 }.map { "run `\(VolumeDanger.retainCommand($0))`" }
        if let old, oldVolume == nil {
            steps.insert("make sure that the deleted volume \(old) still has its data", at: 0)
        }
        steps += [
            "stop the pods of the present claim and what creates it (scale a StatefulSet to 0)",
            "run `kubectl delete pvc \(shellWord(claim.location?.name ?? "")) "
                + "-n \(shellWord(claim.location?.namespace ?? ""))`",
            "and \(repetition)",
        ]

        return "The claim \(claim.location?.fullName ?? "") is a new one, without the data of the deleted claim. "
            + "To get the old one back: \(steps.joined(separator: "; "))."
    }

    private func notes(onWorkIn written: [StoredObject]) -> [String] {
        let active = written.filter { $0.relations?.isFinished != true && $0.relations?.isSuspended != true }
        return Self.note(
            "These Jobs had not finished in the source, and will run again",
            active.filter { $0.location?.builtInName == "jobs" })
            + Self.note(
                "These CronJobs may at once start the last run that was due since the source's moment",
                active.filter { $0.location?.builtInName == "cronjobs" })
    }

    private func notes(onHelmIn written: [StoredObject]) -> [String] {
        let records = written.filter { ReleaseRecord($0.location) != nil }
        var notes = Self.note(
            "Helm had begun to uninstall these releases, and the source has no earlier version. `helm rollback` makes "
                + "them deployed", records.filter(\.isUninstalled))

        let opaque = Set(records.filter(\.isOpaque).compactMap { ReleaseRecord($0.location)?.release }).sorted()
        if !opaque.isEmpty {
            notes.append(
                "Helm's records cannot be read here. If `helm status` shows a release as uninstalling, run "
                    + "`helm rollback` with its revision: \(Self.names(opaque)).")
        }

        for record in plan.objects(.exists) where !record.isUninstalled && plan.live[record.key]?.isUninstalled == true
        {
            guard let location = record.location, let release = ReleaseRecord(location)?.release,
                let words = objectWords(
                    kind: location.resource.name, name: location.name, namespace: location.namespace)
            else { continue }
            notes.append(
                "Helm has kept its record of \(release), as uninstalled. Afterwards run `martletctl revert "
                    + "\(words)\(source.flags) --to-revision \(source.revision) --yes`.")
        }
        return notes
    }

    private var notesOnOwners: [String] {
        func objects(_ indices: [Int]) -> [StoredObject] { indices.map { plan.selection.objects[$0] } }
        var notes = Self.note(
            "These objects and their dependents exceed one transaction, so controllers may replace some dependents",
            objects(plan.packing.splitOwners))

        if !plan.awaitingOwners.isEmpty {
            notes.append(
                "These objects get their owner references a few seconds later. If the command is interrupted, repeat "
                    + "it: \(Self.names(objects(plan.awaitingOwners).map { registry.title(of: $0.key) })).")
        }

        if !plan.returningOwners.isEmpty {
            notes.append(
                "Owners come back, which the garbage collector remembers as deleted, so it may delete their dependents "
                    + "later. A restart afterwards is advised. \(Self.restartAdvice).")
        }
        return notes
    }

    private func notes(onDoubtsIn written: [StoredObject]) -> [String] {
        var notes = Self.note(
            "These objects exist, but are terminating. Repeat the command when they are gone", plan.terminating)
        if let adviceOnOperators {
            notes = Self.note("These objects exist, but are terminating", plan.terminating)
            notes += adviceOnOperators.split(atByte: "\n").map { String($0) }
        }

        notes += Self.note(
            "Not checked, because they cannot be read here: the owners of these objects, and "
                + "whether they were terminating",
            written.filter(\.isOpaque))

        if !scope.isPrefix, !scope.isNamespace {
            notes += Self.note("These missing objects cannot be read here, and may be dependents", plan.opaqueOthers)
        }
        if doubtCount > 0 { notes.append("The API server may be unable to read \(counted(doubtCount, "object")).") }
        return notes
    }

    private var notesOnTheMoment: [String] {
        var notes: [String] = []
        let choice = source.choice
        if choice.earlierCount > 0 {
            let remedy =
                choice.earlierRevision > 0 ? " --to-revision \(choice.earlierRevision) goes one step back." : ""
            notes.append(
                "\(counted(choice.earlierCount, "more key")) under the prefix had been deleted earlier.\(remedy)")
        }

        if scope.isContainer, choice.reason != .named {
            notes.append(
                "Objects that were deleted before \(scope.title) are not in this plan. `martletctl deleted` lists them."
            )
        }
        if choice.mayBeginEarlier { notes.append("Deletions before the source's oldest revision are unknown.") }

        guard let deletion = scope.deletion else { return notes }
        if !deletion.isSeen {
            notes.append(
                "The plan contains everything that was deleted in those changes, even on purpose. To bring back "
                    + "less, name the objects.")
        }
        if !deletion.lateKeys.isEmpty {
            notes.append(
                "These objects were created or changed after the deletion began. For their last versions, "
                    + "undelete them by name first: \(Self.names(deletion.lateKeys.map(registry.title))).")
        }
        return notes
    }
}
