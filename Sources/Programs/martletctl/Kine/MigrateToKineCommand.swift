import ArgumentParser
import FoundationEssentials
import MartletClient
import MartletDataTransfer
import MartletEtcdAPI
import MartletKine
import MartletSystemIO
import MartletToolSupport

struct MigrateToKineCommand: AsyncParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "to-kine", abstract: "Write the store into a SQLite file for kine, the default store of k3s",
        usage: "martletctl migrate to-kine FILE [<options>]",
        discussion: """
            Stop k3s first. The keys come from the running store, unless --data-dir or --snapshot is given, and the \
            source is not changed. They keep their values and times to live, and the revision does not decrease. \
            History and users are not copied. An old file is moved into a directory beside it. After an interruption, \
            run the command again.
            """)

    @Argument(help: "kine's SQLite file, state.db.", completion: .file())
    var file: String

    @Option(help: "Read the data directory of a stopped member.", completion: .directory)
    var dataDir: String?

    @Option(help: "Read a snapshot.", completion: .file())
    var snapshot: String?

    @Option(help: "Raise kine's revision above this value if necessary.")
    var revisionAbove: Int64 = 0

    @Flag(help: "Also replace a file that has a higher revision than the store, or that cannot be read.")
    var replace: Bool = false

    @OptionGroup var global: GlobalOptions

    private var export: KineExport { KineExport(path: file, revisionAbove: revisionAbove, replacesNewer: replace) }

    func run() async throws {
        guard dataDir == nil || snapshot == nil else {
            throw CommandError.badArguments("give --data-dir or --snapshot, but not both")
        }
        guard !file.isEmpty, dataDir != "", snapshot != "" else { throw CommandError.badArguments("a path is empty") }
        guard (0...KineExport.revisionMax).contains(revisionAbove) else {
            throw CommandError.badArguments("--revision-above must be between 0 and \(KineExport.revisionMax)")
        }

        let result: KineExport.Result
        if let dataDir {
            result = try global.showingProgress { progress in
                try failingCommand { try export.run(dataDirectory: dataDir, progress: progress.kine) }
            }
        } else if let snapshot {
            result = try exportSnapshot(at: snapshot).result
        } else {
            result = try await exportRunningStore()
        }

        for warning in result.warnings { Output.error(warning) }
        for line in result.account(of: file) { Output.write(text: line + "\n") }
    }

    /// - Parameter opened: Called once the snapshot is open, after which its file may be removed.
    private func exportSnapshot(
        at path: String, opened: () -> Void = {}
    ) throws -> (result: KineExport.Result, storeRevision: Int64) {
        let progress: ProgressDisplay = ProgressDisplay(global)
        defer { progress.end() }
        return try failingCommand {
            let saved: SavedSnapshot = try SavedSnapshot(path: path, checksHash: true, progress: progress.transfer)
            opened()
            return (try export.run(saved, progress: progress.kine), saved.image.currentRevision)
        }
    }

    private func exportRunningStore() async throws -> KineExport.Result {
        let directory: TemporaryDirectory = try failingCommand { try TemporaryDirectory("to-kine") }
        defer { directory.remove() }
        let path: String = directory.path("snapshot")
        try await SnapshotSaveCommand.receive(.martlet, global) { try SnapshotFile(partOf: path) }
        let (result, storeRevision) = try exportSnapshot(at: path) { directory.remove() }

        // This looks for keys that were written during the export. A higher revision alone would not prove such a
        // write, because keys continue to expire after k3s has stopped.
        var request: Etcdserverpb_RangeRequest = Etcdserverpb_RangeRequest()
        request.key = Data([0])
        request.rangeEnd = Data([0])
        request.minModRevision = storeRevision + 1
        request.keysOnly = true
        request.limit = 1
        let later: Etcdserverpb_RangeResponse = try await global.session { try await $0.range(request) }
        guard let pair = later.kvs.first else { return result }
        throw CommandError.failure(
            "\(file) lacks a write to \(String(decoding: pair.key, as: UTF8.self)) that came during the export: stop "
                + "every k3s server and every other writer, and run this again")
    }
}
