import ArgumentParser
import Glibc
import ToolSupport
import Transport

/// The client tool: etcdctl's commands with etcdctl's flags, output and exit codes, and commands on Kubernetes objects.
///
/// Owner thread: a command runs in one task; its connections belong to NIO's event loops.
struct Martletctl: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: ToolName.current.rawValue,
        abstract: "Command line client for Martlet and etcd.",
        discussion: """
            Commands that etcdctl has take etcdctl's flags and print its output. `resource get`, apply, diff, describe, \
            delete and du work on Kubernetes objects under /registry.
            """,
        version: Versions.product,
        subcommands: [
            GetCommand.self, PutCommand.self, DeleteCommand.self, TxnCommand.self, WatchCommand.self,
            LeaseCommand.self, LockCommand.self, ElectCommand.self, CompactionCommand.self, EndpointCommand.self,
            MemberCommand.self,
            MoveLeaderCommand.self, AlarmCommand.self, DefragCommand.self, SnapshotCommand.self,
            AuthCommand.self, UserCommand.self, RoleCommand.self, TopCommand.self, VersionCommand.self,
            MakeMirrorCommand.self, CheckCommand.self, DowngradeCommand.self, CompletionCommand.self,
            OptionsCommand.self, DoctorCommand.self, BackupCommand.self, BenchCommand.self,
            ResourceCommand.self, ApplyCommand.self, DiffCommand.self, ResourceDeleteCommand.self,
            DescribeCommand.self, DuCommand.self, MigrateCommand.self, FileHashCommand.self,
            TokenCommand.self, CertificateCommand.self,
        ])

    /// Runs the command of the process's arguments and returns its exit code. Prints an error as one line.
    static func runToExitCode() async -> Int32 {
        // Ignores SIGPIPE, so that a closed pipe (`martletctl get ... | head`) causes a write error and does not kill
        // the process.
        signal(SIGPIPE, SIG_IGN)
        var advice = ""
        do {
            let form = try ArgumentForm(RawText.commandLine(), environment: Environment.value)
            advice = form.advice
            var command = try parseAsRoot(form.arguments)
            if var command = command as? any AsyncParsableCommand {
                try await command.run()
            } else {
                try command.run()
            }
            return 0
        } catch let error as CommandError {
            ConnectionFailures.explain(error)
            if !error.message.isEmpty { Output.error("Error: \(error.message)") }
            return error.code.rawValue
        } catch let error as ServerURLError {
            Output.error("Error: \(error)")
            return CommandError.Code.failure.rawValue
        } catch {
            let text = fullMessage(for: error)
            if exitCode(for: error).isSuccess {
                let footer = text.contains("USAGE:") ? "\nGlobal options: see `martletctl options`.\n" : "\n"
                Output.write(Array((text + footer).utf8))
                return 0
            }
            Output.error("Error: \(message(for: error))\n\(advice)")
            return CommandError.Code.failure.rawValue
        }
    }
}
