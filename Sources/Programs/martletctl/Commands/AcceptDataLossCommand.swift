import ArgumentParser
import MartletDataTransfer
import MartletIOInterfaces
import MartletMemberCore
import MartletSystemIO
import MartletToolSupport

struct AcceptDataLossCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "accept-data-loss",
        abstract: "Let a member vote again although it has lost its write-ahead log and cannot recover",
        discussion: """
            Run it on that member's host, whether or not the member is running. Acknowledged writes that none of the \
            running members has are lost, and a member that comes back with them stops.
            """)

    @Option(help: "The member's data directory.")
    var dataDir = ""

    @Option(help: "The member's --wal-dir, if it has that flag.")
    var walDir = ""

    @OptionGroup var global: GlobalOptions

    func run() async throws {
        guard !dataDir.isEmpty else { throw CommandError.badArguments("--data-dir is required") }

        let directory = DataDirectory(dataDir, logDirectory: walDir)
        let log = LostLog(in: directory.log, SystemFileSystem())
        guard try log.isRecovering() else {
            throw CommandError.failure("no member is recovering its log in \(directory.log)")
        }

        try DirectoryOwner(of: directory).act { try log.acceptLoss() }
        print("The member votes again. Acknowledged writes that none of the running members has are lost.")
        print("Restart k3s or the API server on every host: their caches may still contain lost writes.")

        guard try log.wasEmpty() else { return }
        Output.error(
            "Warning: this member's disk was empty, so it serves only after another member has sent it the data. If no "
                + "member has any, its log says how to create a new cluster")
    }
}
