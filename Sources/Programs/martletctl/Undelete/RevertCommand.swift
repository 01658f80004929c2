import ArgumentParser
import MartletPrimitives
import MartletToolSupport
import MartletUndelete
import RemoteStore

/// Replaces an object with an earlier version of itself, on a running store.
struct RevertCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "revert", abstract: "Give an object the value that it had earlier",
        usage: "martletctl revert KIND NAME --to-revision REVISION|--to-time TIME [<options>]",
        discussion: """
            The command prints a plan, and --yes runs it. It writes only if the object is unchanged since the \
            plan, and refuses a version with another UID. The write bypasses the API server and its admission.
            """)

    @Argument(help: ArgumentHelp("The kind and name of an object, or KIND/NAME.", valueName: "kind"))
    var words: [String] = []

    @OptionGroup var objects: ResourceOptions
    @OptionGroup var origin: OriginOptions
    @OptionGroup var moment: MomentOptions
    @OptionGroup var recovery: RecoveryOptions

    @Option(help: "Write only if the object's last change has this revision, which an earlier plan has shown.")
    var ifRevision: Int64?

    @Flag(help: "Show the change as a diff. Without this flag, no values are printed.")
    var diff = false

    @OptionGroup var secrets: SecretOptions

    @OptionGroup var global: GlobalOptions

    func run() async throws {
        // There is no default, because "the previous version" would change with every run of the command.
        guard moment.toRevision != nil || moment.toTime != nil else {
            throw CommandError.badArguments("specify the version with --to-revision or --to-time")
        }
        if secrets.showSecrets, !diff { throw CommandError.badArguments("--show-secrets needs --diff") }
        try moment.check(origin)
        let isJSON = try global.wantsJSON()

        try await recovery.run(global, objects, origin, moment) { undeletion, store, progress in
            let object = try await objects.object(named: words, in: store, undeletion)
            let key = Bytes(RawText.bytes(object.key))
            let (plan, state) = try await undeletion.planRevert(of: key, ifRevision: ifRevision)
            let difference = diff ? difference(plan, in: object.resource) : ""
            if !isJSON {
                progress.print(Self.text(plan, state, title: undeletion.registry.title(of: key)) + difference)
            }

            let shouldWrite = recovery.yes && plan.isNeeded
            let written = shouldWrite ? try await undeletion.execute(plan) : nil
            let isKept = try await undeletion.review(plan, written: written, settle: recovery.settle)
            progress.print(
                isJSON
                    ? Self.json(plan, state, written, isKept: isKept, difference: difference)
                    : Self.result(plan, written, isKept: isKept))
        }
    }

    private func difference(_ plan: RevertPlan, in resource: Resource) -> String {
        VersionDiff(resource: resource, showsSecrets: secrets.showSecrets).text(
            from: plan.live.value?.array, at: plan.live.revision, to: plan.old.value?.array, at: plan.old.revision)
    }

    private static func text(_ plan: RevertPlan, _ state: SourceState, title: String) -> String {
        func version(_ object: StoredObject) -> String {
            "the version of revision \(object.revision) (\(counted(object.value?.count ?? 0, "byte")))"
        }
        let change = "\(title) has \(version(plan.live)), and gets \(version(plan.old))."
        let lines = ["Source: \(state).", plan.isNeeded ? change : "\(title) has that value already."] + plan.notes
        return lines.map { TerminalText.line($0) + "\n" }.joined()
    }

    private static func result(_ plan: RevertPlan, _ written: Int64?, isKept: Bool) -> String {
        guard plan.isNeeded else { return "" }
        guard let written else {
            return "Nothing was written. Add --yes --if-revision \(plan.live.revision) to run this plan.\n"
        }
        return "Wrote it as revision \(written). "
            + (isKept
                ? "It has not been changed since.\n" : "It has been changed again since: check it with kubectl.\n")
    }

    private static func json(
        _ plan: RevertPlan, _ state: SourceState, _ written: Int64?, isKept: Bool, difference: String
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
            json.field("writtenRevision", unlessZero: written ?? 0)
            json.field("changedAgain", unlessFalse: !isKept)
        }
        return json.text + "\n"
    }
}
