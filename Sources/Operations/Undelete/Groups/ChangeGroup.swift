import MartletPrimitives

/// One entry of the list: the changes that one command probably made, and the way to undo them.
package struct ChangeGroup {
    package enum Kind: String {
        /// One change of an object, or repeated edits of it.
        case object
        case manager
        case helm
        case tool
        case deletion
        case restore
    }

    package let kind: Kind
    package var summary: String
    package let revisions: ClosedRange<Int64>
    /// The time at which it began; for repeated edits, that of the last.
    package var seconds: Int?
    package var objectCount = 1
    /// The indices of its changes in the list.
    package var members: [Int] = []
    package var command: String?
    /// For repeated edits, the command that goes back to the version before the first.
    package var commandForAll: String?
    /// What to know before running the command, or what to do without one.
    package var notes: [String] = []
    /// The number of earlier changes of its objects that no entry shows.
    package var earlierCount = 0

    /// The revision that orders the entry, and that stands for an unknown time.
    package var revision: Int64 { if kind == .object { revisions.upperBound } else { revisions.lowerBound } }
}

extension ChangeGroup {
    /// - Parameter changes: One change, or successive modifications of one object, the newest first.
    init(edits changes: [ListedChange], sources: ChangeSources) {
        let newest = changes[0]
        var oldest = newest
        var count = changes.count
        if newest.action == .modified {
            oldest.undoRevision = changes.reduce(.max) { min($0, $1.undoRevision, $1.earlierEdits.undoRevision) }
            count += changes.reduce(0) { $0 + $1.earlierEdits.count }
        }

        let first = min(oldest.undoRevision + 1, newest.revision)
        self.init(kind: .object, summary: newest.summary, revisions: first...newest.revision, seconds: newest.seconds)
        command = sources.command(undoing: newest)
        earlierCount = changes.reduce(0) { $0 + 1 + $1.earlierCount } - count
        guard count > 1 else { return }

        let managers = Set(changes.compactMap(\.manager)).sorted()
        summary = "\(newest.title) modified \(count) times"
        if !managers.isEmpty { summary += " by " + managers.joined(separator: ", ") }
        summary += ListedChange.details(of: changes)
        commandForAll = sources.command(undoing: oldest)
    }

    init(_ deletion: Deletion, changes: [ListedChange], sources: ChangeSources) {
        self.init(
            kind: .deletion, summary: deletion.summary + " deleted", revisions: deletion.number...deletion.lastRevision,
            seconds: deletion.seconds, objectCount: deletion.keys.count)
        command = deletion.command(flags: sources.flags(for: revisions))
        if command == nil { notes.append("It began before the oldest revision that was read.") }

        if sources.hasStore {
            if let state = deletion.state { summary += " (\(state))" }
        } else if changes.contains(where: \.location.holdsData) {
            notes.append("`martletctl deleted` checks whether a volume is about to be erased.")
        }
    }

    /// - Parameter changes: The listed changes of the run, and the encrypted objects that it has adopted.
    init(_ run: ChangeRun, changes: [ListedChange], _ reader: ChangeReader, sources: ChangeSources) {
        let adopted = changes.filter { !run.keys.contains($0.key) }
        let count = run.keys.count + Set(adopted.map(\.key)).count
        let objects = counted(count, "object")
        let revisions = run.first.revision...run.last.revision
        var names = listed(run.titles, of: count)
        if count == 1 { names += ListedChange.details(of: changes) }

        switch run.author {
        case .manager(let manager):
            let createdCount = run.createdCount + adopted.count { $0.action == .created }
            var text = "\(objects) modified"
            if createdCount > 0 {
                text = "\(counted(count - createdCount, "object")) modified and \(createdCount) created"
            }
            if createdCount >= count { text = "\(objects) created" }
            if manager != ChangeAuthor.unknownManager { text += " by \(manager)" }

            self.init(kind: .manager, summary: "\(text): \(names)", revisions: revisions)
            if createdCount < count { adviseRevert(by: manager, in: reader.query.namespace, sources) }
        case .tool(let tool):
            let origin = tool.application(files: reader.tools.files).map { " from \($0)" } ?? ""
            self.init(kind: .tool, summary: "\(tool.name) applied \(objects)\(origin): \(names)", revisions: revisions)
            notes = [tool.advice]
        case .helm(let operation):
            let content = if count == 1 { names } else { objects }
            self.init(kind: .helm, summary: "\(operation.summary): \(content)", revisions: revisions)
            adviseRollback(of: operation, reader.tools.helm)
        }

        seconds = run.first.seconds ?? run.last.seconds
        objectCount = count
        earlierCount = changes.reduce(0) { $0 + $1.earlierCount }
    }

    private mutating func adviseRevert(by manager: String, in namespace: String?, _ sources: ChangeSources) {
        var words = ["martletctl", "revert", "--revisions", "\(revisions.lowerBound)-\(revisions.upperBound)"]
        if manager.utf8.first == UInt8(ascii: "-") {
            words.append("--manager=" + manager)
        } else {
            words += ["--manager", manager]
        }
        if let namespace { words += ["-n", namespace] }

        let flags = sources.flags(for: revisions)
        command = shellCommand(words).map { $0 + flags }
        if command == nil { notes.append("--all lists a command for each object.") }
    }

    private mutating func adviseRollback(of operation: HelmOperation, _ log: HelmLog) {
        guard !operation.isInstall else { return }

        if let version = operation.deployedVersion {
            guard !log.hasPruned(version, of: operation.release) else {
                return notes.append("Helm no longer has revision \(version). --all lists a command for each object.")
            }
            command = operation.command("rollback", "\(version)")
        } else {
            notes.append("Look up the revision that was deployed before it, and give that to `helm rollback`:")
            command = operation.command("history")
        }

        let doomed = log.holders(of: operation.release, since: operation.firstUndone ?? revisions.lowerBound)
        guard !doomed.isEmpty else { return }
        notes.insert(
            "Warning: a rollback deletes \(doomed.joined(separator: ", ")), with the contents. The annotation "
                + "helm.sh/resource-policy=keep prevents that.", at: 0)
    }
}

extension HelmOperation {
    fileprivate var isInstall: Bool { status == "pending-install" || version == 1 }

    fileprivate var summary: String {
        let subject = "Helm release \(release)"
        guard let version else { return "\(subject) changed" }
        if isInstall { return "\(subject) installed" }

        switch status {
        case "pending-upgrade": return "\(subject) upgraded to revision \(version)"
        case "pending-rollback": return "\(subject) rolled back as revision \(version)"
        default: return "\(subject) changed to revision \(version)"
        }
    }

    /// Returns nil for a name that Helm would take for a flag. Anybody can write the annotation that names a release.
    fileprivate func command(_ verb: String, _ arguments: String...) -> String? {
        let names = release.split(atByte: "/").map { String($0) }
        guard names.count == 2, !names.contains(where: { $0.isEmpty || $0.utf8.first == UInt8(ascii: "-") }),
            let line = shellCommand(["helm", verb, names[1]] + arguments + ["-n", names[0]])
        else { return nil }

        if usesConfigMaps { return "HELM_DRIVER=configmap " + line }
        return line
    }
}
