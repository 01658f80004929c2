import ArgumentParser
import MartletDataTransfer
import MartletIOInterfaces
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletToolSupport

enum SnapshotFormatName: String, CaseIterable, ExpressibleByArgument {
    case martlet, etcd
}

struct SnapshotConvertCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "convert", abstract: "Convert a snapshot between Martlet's format and etcd's",
        discussion: """
            etcd 3.4 to 3.7 can restore the result in etcd's format. The conversion needs space for a temporary copy \
            of the store beside the new file.
            """)

    @Argument(help: "The snapshot to read.", completion: .file())
    var file: String

    @Argument(help: "The snapshot to write.", completion: .file())
    var newFile: String

    @Option(help: "The format to write; by default, the one that the snapshot does not have.")
    var format: SnapshotFormatName?

    @Flag(help: "Do not check the snapshot's hash.")
    var skipHashCheck = false

    @OptionGroup var global: GlobalOptions

    func run() throws {
        let progress = ProgressDisplay(global)
        defer { progress.end() }

        try failingCommand {
            let saved = try SavedSnapshot(path: file, checksHash: !skipHashCheck, progress: progress.transfer)
            let format = format ?? (saved.hasEtcdFormat ? .martlet : .etcd)
            let target = try SnapshotFile(partOf: newFile)

            try saved.withStore(in: parentDirectory(of: newFile)) { store in
                let martletFormat = SnapshotStream.Format.martlet(
                    clusterID: saved.image.clusterID, memberID: saved.image.memberID)
                let stream = try SnapshotStream(
                    format == .etcd ? .etcd(storageVersion: nil) : martletFormat, reader: try store.makeImageReader())

                var doneBytes = 0
                while let chunk = try stream.nextChunk() {
                    try chunk.withUnsafeBytes(target.append)
                    doneBytes += chunk.count
                    let rest = stream.isFinished ? 0 : stream.remainingBytes
                    progress.update(
                        "writing", done: doneBytes, total: rest.map { doneBytes + Int($0) })
                }
            }

            try target.finish()
            progress.print("Snapshot saved at \(newFile) in the format \(format.rawValue)\n")
        }
    }
}

struct FileHashCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "hashkv",
        abstract: "Print the hash of the keys in a snapshot, as endpoint hashkv does for a member",
        discussion: "The command needs space for a temporary copy of the store in TMPDIR.")

    @Argument(help: "A snapshot in either format, or the store's file of a stopped member.", completion: .file())
    var file: String

    @Option(help: "The last revision to hash; 0 for the latest.")
    var rev: Int64 = 0

    @OptionGroup var global: GlobalOptions

    func run() throws {
        let printer = try global.printer()
        let hash = try failingCommand {
            try SavedSnapshot(path: file, checksHash: false).withStore(in: nil) {
                try $0.makeReader().hashKV(revision: rev)
            }
        }
        Output.write(try printer.fileHash(hash))
    }
}
