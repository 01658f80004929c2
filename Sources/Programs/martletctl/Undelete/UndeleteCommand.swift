import ArgumentParser
import MartletPrimitives
import MartletToolSupport
import MartletUndelete
import RemoteStore

/// Brings back deleted keys on a running store.
struct UndeleteCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "undelete", abstract: "Bring back a deleted namespace, object or prefix, and keep everything else",
        usage: """
            martletctl undelete --deletion NUMBER [<options>]
            martletctl undelete --namespace NAME [<options>]
            martletctl undelete KIND NAME [<options>]
            martletctl undelete --prefix PREFIX [<options>]
            martletctl undelete --exact KEY [<options>]
            """,
        discussion: """
            --deletion undoes a whole deletion from the list of `martletctl deleted`. The other forms find the latest \
            deletion of what they name. The command prints a plan to write the keys as they were before it began. \
            --yes runs the plan. No existing key is overwritten. If the object was already gone or terminating at \
            --to-revision or --to-time, the deletion before that moment is undone. For a claim or a volume that is \
            still terminating because it is in use, the deletion is called off.

            The writes bypass the API server and its admission. With --from, the command needs space for a temporary \
            copy of the store in TMPDIR.
            """)

    @Argument(help: ArgumentHelp("The kind and name of an object, or KIND/NAME.", valueName: "kind"))
    var words: [String] = []

    @Option(
        help: ArgumentHelp(
            "Bring back all of the deletion with this number, which `deleted` shows.", valueName: "number"))
    var deletion: Int64?

    @Option(help: "Bring back the keys that begin with this prefix.")
    var prefix: String?

    @Option(help: ArgumentHelp("Bring back the object or value with this key.", valueName: "key"))
    var exact: String?

    @OptionGroup var objects: ResourceOptions
    @OptionGroup var origin: OriginOptions
    @OptionGroup var moment: MomentOptions
    @OptionGroup var recovery: RecoveryOptions

    @Option(help: "The server's limit for the operations of a transaction.")
    var maxTxnOps = TransactionLimits().operationsMax

    @OptionGroup var global: GlobalOptions

    func run() async throws {
        try check()
        let isJSON = try global.wantsJSON()

        var limits = TransactionLimits(operationsMax: maxTxnOps)
        if global.maxRequestBytes > 0 { limits.bytesMax = global.maxRequestBytes }

        try await recovery.run(global, objects, origin, moment, limits: limits) { undeletion, store, progress in
            var report = try await plan(undeletion, in: store)
            if !isJSON { progress.print(report.planText) }
            if recovery.yes { try await undeletion.execute(&report, settle: recovery.settle) }
            progress.print(isJSON ? report.json : report.resultText)
            if let problem = report.problem { throw CommandError.failure(problem) }
        }
    }

    private func check() throws(CommandError) {
        let hasObjects = !words.isEmpty || objects.namespace != nil
        guard [hasObjects, deletion != nil, prefix != nil, exact != nil].count(where: { $0 }) == 1 else {
            throw .badArguments(
                "name one of these: --deletion NUMBER, --namespace NAME, KIND NAME, --prefix PREFIX, --exact KEY")
        }

        // An unset variable in a script must not stand for the whole store.
        guard prefix != "", exact != "" else { throw .badArguments("the key or prefix is empty") }
        guard (deletion ?? 1) > 0 else { throw .badArguments("--deletion must be positive") }
        let namesMoment = moment.toRevision != nil || moment.toTime != nil
        guard deletion == nil || !namesMoment else {
            throw .badArguments("--deletion implies the point in time: leave out --to-revision and --to-time")
        }
        guard maxTxnOps > 0 else { throw .badArguments("--max-txn-ops must be positive") }
        try moment.check(origin)
    }

    private func plan(_ undeletion: Undeletion, in store: ObjectStore) async throws -> UndeleteReport {
        if let deletion { return try await undeletion.plan(deletion: deletion) }

        let registry = undeletion.registry
        if let text = prefix ?? exact {
            return try await undeletion.plan(
                UndeleteScope(Bytes(RawText.bytes(text)), isPrefix: prefix != nil, in: registry))
        }

        let words = words.isEmpty ? ["namespace", objects.namespace ?? ""] : words
        let key = try await objects.key(named: words, in: store, undeletion)
        return try await undeletion.plan(UndeleteScope(key, in: registry))
    }
}
