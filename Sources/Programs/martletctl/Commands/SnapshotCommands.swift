import ArgumentParser
import FoundationEssentials
import Glibc
import MartletBackups
import MartletClient
import MartletDataTransfer
import MartletEtcdAPI
import MartletToolSupport

struct SnapshotCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "snapshot", abstract: "Save, inspect, restore and convert snapshots",
        subcommands: [
            SnapshotSaveCommand.self, SnapshotStatusCommand.self, SnapshotRestoreCommand.self,
            SnapshotConvertCommand.self,
        ])
}

struct SnapshotSaveCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "save", abstract: "Save a snapshot of the store to a file",
        usage: "martletctl snapshot save FILE [<options>]",
        discussion: "Of several endpoints, the first that serves a linearizable read sends the snapshot.")

    @Argument(
        help: ArgumentHelp(
            "The file to write, which is replaced only by a complete snapshot; - for standard output.",
            valueName: "file"), completion: .file())
    var words: [String] = []

    @Option(help: "The format that a member of Martlet sends: its compressed one, or the one that etcd's tools read.")
    var format: SnapshotFormatName = standsInForEtcd ? .etcd : .martlet

    @OptionGroup var encryption: RecipientOptions
    @OptionGroup var global: GlobalOptions

    func run() async throws {
        guard words.count == 1 else { throw CommandError.badArguments("snapshot save expects one argument") }
        let path = words[0] == "/dev/stdout" ? "-" : words[0]
        if path == "-", isatty(1) == 1 {
            throw CommandError.badArguments(
                "a snapshot is not written to a terminal: name a file, or redirect standard output")
        }

        // As in etcdctl, a general failure from here on has the exit code 5.
        do {
            let recipients = try encryption.read()
            try await Self.receive(format, global) {
                let cipher: AgeWriter? = recipients.isEmpty ? nil : try AgeWriter(recipients)
                guard path == "-" else { return try SnapshotFile(partOf: path, cipher: cipher) }
                return SnapshotPipe(cipher: cipher) { Output.write(Array($0)) }
            }
        } catch let error as CommandError {
            throw error.code == .failure ? CommandError(.interrupted, error.message) : error
        }
        if path != "-" { Output.write(Array("Snapshot saved at \(path)\n".utf8)) }
    }

    /// Streams the snapshot of a healthy member to a target, which is created only after the member has responded.
    static func receive(
        _ format: SnapshotFormatName, _ global: GlobalOptions, into makeTarget: () throws -> any SnapshotTarget
    ) async throws {
        try await global.session(endpoints: [try await global.healthyEndpoint()]) { client in
            let stream = try await client.snapshot(isCompressed: format == .martlet)
            let file = try failingCommand(makeTarget)

            let progress = ProgressDisplay(global)
            defer { progress.end() }
            progress.update("saving")

            var doneBytes = 0
            do {
                for try await part in stream {
                    try failingCommand { try part.blob.withUnsafeBytes { try file.append($0) } }
                    doneBytes += part.blob.count
                    progress.update("saving", done: doneBytes, total: doneBytes &+ Int(clamping: part.remainingBytes))
                }
                try failingCommand(file.finish)
            } catch {
                stream.cancel()
                throw error
            }
        }
    }
}

struct SnapshotStatusCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status", abstract: "Print the hash, revision, keys and size of a snapshot",
        usage: "martletctl snapshot status FILE [<options>]")

    @Argument(
        help: ArgumentHelp("The snapshot file, or a ZIP archive with it.", valueName: "file"), completion: .file())
    var words: [String] = []

    @OptionGroup var keys: IdentityOptions
    @OptionGroup var global: GlobalOptions

    func run() throws {
        guard words.count == 1 else {
            throw CommandError.badArguments("snapshot status requires exactly one argument")
        }
        let printer = try global.printer()
        Output.write(try printer.snapshotStatus(try keys.withContent(of: words[0], SnapshotFileStatus.init(path:))))
    }
}
