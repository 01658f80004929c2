import ArgumentParser
import MartletPrimitives
import MartletToolSupport
import MartletUndelete
import RemoteStore

/// Writes objects as manifest files. `ObjectStore.export` does the work.
struct ExportCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "export", abstract: "Write objects into a directory, as one manifest each",
        usage: "martletctl resource export DIRECTORY [<options>]",
        discussion: """
            The files lack the status and the metadata that a store assigns, so `apply` accepts them in any store. \
            Only you can read the files with Secrets. If an object cannot be decoded, the command writes all \
            others, names that object, and fails. Of an API server's built-in kinds, it leaves out what a cluster \
            creates by itself, and removes owners and allocated addresses. With --from, it needs no running store.
            """)

    @Argument(help: "A new or empty directory.", completion: .directory)
    var directory = ""

    @Option(name: [.customShort("n", allowingJoined: true), .long], help: "Export only the objects in this namespace.")
    var namespace: String?

    @Flag(name: [.customShort("A"), .long], help: "Export all namespaces and cluster-scoped objects (the default).")
    var allNamespaces = false

    @Option(name: [.customShort("l", allowingJoined: true), .long], help: "Export only the objects with these labels.")
    var selector: String?

    // Errors about backups advise `--to-revision`, which is the flag of `restore` and `undelete`.
    @Option(
        name: [.long, .customLong("to-revision")],
        help: "Export the state right after this revision, and not the newest.")
    var rev: Int64?

    @Option(help: ArgumentHelp("Export the state of backups at this time, such as \(GivenTime.examples)."))
    var toTime: String?

    @Flag(help: "Also export what a cluster creates by itself, such as Events and the Pods of a Deployment.")
    var includeGenerated = false

    @Option(help: ResourceOptions.prefixHelp)
    var storagePrefix: String?

    @OptionGroup var origin: OriginOptions
    @OptionGroup var global: GlobalOptions

    func run() async throws {
        let options = try exportOptions()
        let isJSON = try global.wantsJSON()

        try await global.history(prefix: storagePrefix, from: openSource) { history, store, progress in
            progress.update("exporting")
            do {
                let report = try await export(options, history, store)
                if report.objectCount == 0 { try await history.refuseOtherPrefix(store) }
                show(report, isJSON: isJSON, progress)
            } catch let error as IncompleteExport {
                show(error.report, isJSON: isJSON, progress)
                throw CommandError.failure(error.description)
            } catch let error as ObjectStoreError where error.code == .expired {
                throw CommandError.failure(
                    "the store has compacted that revision: read it from backups or a snapshot, with --from and --rev")
            }
        }
    }

    private func exportOptions() throws(CommandError) -> ExportOptions {
        guard !directory.isEmpty else { throw .badArguments("name a new or empty directory") }
        guard namespace == nil || !allNamespaces else { throw .badArguments("-n and -A exclude each other") }
        guard (rev ?? 1) > 0 else { throw .badArguments("--rev must be at least 1") }
        guard rev == nil || toTime == nil else { throw .badArguments("--rev and --to-time exclude each other") }
        try origin.check(needsTimes: toTime != nil)

        var options = ExportOptions(namespace: namespace, resourceVersion: rev.map(ResourceVersion.init(rawValue:)))
        do { options.selector = try LabelSelector(selector ?? "") } catch { throw .badArguments(error.message) }
        options.includesGenerated = includeGenerated
        return options
    }

    private func openSource(_ progress: ProgressDisplay) throws -> UndeleteSource {
        let seconds = try toTime.map { try LocationOptions.time($0, flag: "--to-time") }

        var source = try origin.open(progress, relativeTime: toTime)
        source.toRevision = rev
        source.toSeconds = seconds
        return source
    }

    private func export(_ options: ExportOptions, _ history: StoreHistory, _ store: ObjectStore) async throws
        -> ExportReport
    {
        guard origin.from != nil else { return try await store.export(to: directory, options: options) }

        var exporter = try Exporter(to: directory, root: store.root, options: options)
        let revision = try await history.forEachKey(withPrefix: store.root) { key, value, _ in
            try exporter.add(key: String(decoding: key.array, as: UTF8.self), value: value.array)
        }
        return try exporter.finish(at: revision)
    }

    private func show(_ report: ExportReport, isJSON: Bool, _ progress: ProgressDisplay) {
        for warning in report.warnings { Output.error("Warning: " + TerminalText.line(warning)) }

        let omitted = report.omittedCounts.sorted { $0.key < $1.key }
        guard isJSON else {
            let objects = counted(report.objectCount, "object")
            progress.print("Exported \(objects) at revision \(report.resourceVersion) to \(directory).\n")
            if report.secretCount > 0 {
                Output.error("The files contain \(counted(report.secretCount, "Secret")), without encryption.")
            }

            guard !omitted.isEmpty else { return }
            let counts = TerminalText.line(omitted.map { "\($0.value) \($0.key)" }.joined(separator: ", "))
            return Output.error("Left out what a cluster creates by itself: \(counts). --include-generated adds them.")
        }

        var json = JSONText()
        json.object { json in
            json.field("revision", report.resourceVersion.rawValue)
            json.field("objects", report.objectCount)
            json.field("secrets", unlessZero: report.secretCount)
            guard !omitted.isEmpty else { return }
            json.field("omitted", object: { json in for (name, count) in omitted { json.field(name, count) } })
        }
        progress.print(json.text + "\n")
    }
}
