import ArgumentParser
import MartletDataTransfer
import MartletToolSupport

struct MigrateCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "migrate", abstract: "Move data to etcd, or from and to kine",
        discussion: "The move from etcd needs no command: martlet converts etcd's data directory when it starts.",
        subcommands: [MigrateToEtcdCommand.self, MigrateFromKineCommand.self, MigrateToKineCommand.self])
}

struct MigrateToEtcdCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "to-etcd", abstract: "Convert the data directory of a stopped member for etcd 3.4 to 3.7",
        discussion: """
            The member keeps its identity, revisions, leases, users and log. Martlet's files stay in a subdirectory of \
            the data directory. After an interruption, run the command again.
            """)

    @Option(help: "Path to the member's data directory.", completion: .directory)
    var dataDir: String

    @Option(help: "Path to the member's WAL directory, if it has a separate one.", completion: .directory)
    var walDir = ""

    @OptionGroup var global: GlobalOptions

    func run() throws {
        let result = try global.showingProgress { progress in
            try failingCommand {
                try EtcdExport.run(directory: dataDir, logDirectory: walDir, progress: progress.transfer)
            }
        }

        var text = "\(dataDir) is ready for etcd"
        if let result {
            text += " at revision \(result.revision). Martlet's files are in \(result.keptDirectory)"
            if result.memberCount > 1 {
                text += ".\nThe cluster has \(result.memberCount) members: convert all of them"
            }
        }
        Output.write(Array((text + ".\nStart etcd with --data-dir \(dataDir)\n").utf8))
    }
}
