import ArgumentParser
import MartletPrimitives
import MartletToolSupport
import MartletUndelete
import RemoteStore

/// Replaces objects with earlier versions of themselves, on a running store.
struct RevertCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "revert", abstract: "Give an object the value that it had earlier",
        usage: """
            martletctl revert KIND NAME --to-revision REVISION|--to-time TIME [<options>]
            martletctl revert --revisions FIRST-LAST --manager NAME [<options>]
            """,
        discussion: """
            The command prints a plan, and --yes runs it. The outcome is that of `kubectl replace` with the old \
            version: the object keeps its status, and its generation rises. It also keeps its finalizers. The write \
            bypasses the API server and its admission.

            The second form undoes a group from the list of `martletctl changes`, in all namespaces unless \
            --namespace is given. It skips the objects that somebody has edited since, and deletes nothing.
            """)

    @Argument(help: ArgumentHelp("The kind and name of an object, or KIND/NAME.", valueName: "kind"))
    var words: [String] = []

    @OptionGroup var objects: ResourceOptions
    @OptionGroup var origin: OriginOptions
    @OptionGroup var moment: MomentOptions
    @OptionGroup var recovery: RecoveryOptions

    @Option(help: ArgumentHelp("Undo the changes of --manager in these revisions.", valueName: "first-last"))
    var revisions: String?

    @Option(help: ArgumentHelp("The field manager of the changes in --revisions.", valueName: "name"))
    var manager: String?

    @Option(help: "Write only if the object's last change has this revision, which an earlier plan has shown.")
    var ifRevision: Int64?

    @Flag(help: "Show the change as a diff. Without this flag, no values are printed.")
    var diff = false

    @OptionGroup var secrets: SecretOptions

    @OptionGroup var global: GlobalOptions

    func run() async throws {
        if secrets.showSecrets, !diff { throw CommandError.badArguments("--show-secrets needs --diff") }
        if revisions != nil || manager != nil { return try await revertGroup() }

        // There is no default, because "the previous version" would change with every run of the command.
        guard moment.toRevision != nil || moment.toTime != nil else {
            throw CommandError.badArguments("specify the version with --to-revision or --to-time")
        }
        try moment.check(origin)
        let isJSON = try global.wantsJSON()

        try await recovery.run(global, objects, origin, moment) { undeletion, store, progress in
            let object = try await objects.object(named: words, in: store, undeletion)
            let key = Bytes(RawText.bytes(object.key))
            let (plan, state) = try await undeletion.planRevert(of: key, ifRevision: ifRevision)
            let difference = difference(plan, in: object.resource)
            if !isJSON {
                progress.print(Self.text(plan, state, title: undeletion.registry.title(of: key)) + difference)
            }

            var result: RevertResult?
            if recovery.yes, plan.isNeeded {
                let written = try await undeletion.execute(plan, followsControllers: ifRevision == nil)
                result = try await undeletion.review(plan, written: written, settle: recovery.settle)
            }
            progress.print(isJSON ? Self.json(plan, state, result, difference: difference) : Self.text(plan, result))
        }
    }

    /// The difference between the live value and the one to write; empty without `--diff`.
    func difference(_ plan: RevertPlan, in resource: Resource) -> String {
        guard diff else { return "" }
        return VersionDiff(resource: resource, showsSecrets: secrets.showSecrets).text(
            from: plan.live.value?.array, at: plan.live.revision, to: plan.new.value?.array, at: plan.old.revision)
    }

    private static func text(_ plan: RevertPlan, _ state: SourceState, title: String) -> String {
        func version(_ object: StoredObject) -> String {
            "the version of revision \(object.revision) (\(counted(object.value?.count ?? 0, "byte")))"
        }
        let change = "\(title) has \(version(plan.live)), and gets \(version(plan.new))."
        var lines = ["Source: \(state).", plan.isNeeded ? change : "\(title) has that value already."]
        if let kept = plan.keptParts { lines.append(kept) }
        return (lines + plan.notes).map { TerminalText.line($0) + "\n" }.joined()
    }

    private static func text(_ plan: RevertPlan, _ result: RevertResult?) -> String {
        guard plan.isNeeded else { return "" }
        guard let result else {
            return "Nothing was written. Add --yes --if-revision \(plan.live.revision) to run this plan.\n"
        }

        let written = "Wrote it as revision \(result.revision). "
        guard result.isKept else { return written + "It has been changed again since: check it with kubectl.\n" }
        return written + "It has not been changed since.\n"
    }

    private static func json(
        _ plan: RevertPlan, _ state: SourceState, _ result: RevertResult?, difference: String
    ) -> String {
        var json = JSONText()
        json.object { json in
            json.field("key", plan.old.key.description)
            json.field("source", state.title)
            json.field("sourceRevision", state.revision)
            json.field("oldRevision", plan.old.revision)
            json.field("currentRevision", plan.live.revision)
            json.field("differs", plan.isNeeded)
            json.field("diff", unlessEmpty: difference)
            json.field("notes", unlessEmpty: plan.notes)
            json.field("writtenRevision", unlessZero: result?.revision ?? 0)
            json.field("changedAgain", unlessFalse: result?.isWrittenAgain == true)
        }
        return json.text + "\n"
    }
}
