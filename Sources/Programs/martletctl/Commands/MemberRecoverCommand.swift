import ArgumentParser
import Glibc
import MartletDataTransfer
import MartletIOInterfaces
import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
import MartletSystemIO
import MartletToolSupport

struct MemberRecoverCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "recover",
        abstract: "Make a member on an old image of its disk catch up before it votes",
        discussion: """
            Run it before the member starts on the image. It deletes nothing. It is for one member beside a working \
            quorum of the others. Do not run it if most members come back from images, because they would wait for \
            each other until you run `martletctl member accept-data-loss`.
            """)

    @Option(help: "The member's data directory.", completion: .directory)
    var dataDir = ""

    @Option(help: "The member's --wal-dir, if it has that flag.", completion: .directory)
    var walDir = ""

    @OptionGroup var global: GlobalOptions

    func run() async throws {
        guard !dataDir.isEmpty else { throw CommandError.badArguments("--data-dir is required") }

        let directory = DataDirectory(dataDir, logDirectory: walDir)
        try failingCommand { try DirectoryOwner(of: directory).act { try beginRecovery(in: directory) } }
        print("Start the member. It votes again once it has caught up from a quorum of the other members.")
    }

    private func beginRecovery(in directory: DataDirectory) throws {
        guard try directory.content() == .martlet else {
            throw CommandError.failure("\(dataDir) is not a data directory of Martlet 0.3 or later")
        }

        let lock: DirectoryLock
        do {
            lock = try directory.lock()
        } catch {
            guard error.errno == EWOULDBLOCK else { throw error }
            throw CommandError.failure("a member is running in \(dataDir): stop it first")
        }
        defer { lock.release() }

        try checkPeers(of: directory)
        try LostLog(in: directory.log, SystemFileSystem()).beginRecovery()
    }

    /// Throws unless another voter could lead the recovery.
    private func checkPeers(of directory: DataDirectory) throws(CommandError) {
        guard let members = StoredMembers(directory) else {
            throw .failure("the store cannot be read: `martletctl doctor --data-dir \(shellWord(dataDir))` says why")
        }
        guard members.ownID != .none else {
            throw .failure("\(directory.log) contains no log: if the member has --wal-dir, give that flag here too")
        }
        guard members.all.contains(where: { $0.id != members.ownID && !$0.isLearner }) else {
            throw .failure(
                "this image knows no other voter to catch up from. If its cluster has grown since, replace the "
                    + "member. Otherwise only a backup can have newer data")
        }
    }
}
