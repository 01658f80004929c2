import ArgumentParser
import Glibc
import MartletHost
import MartletToolSupport
import MartletTransport

/// The client tool: etcdctl's commands with etcdctl's flags, output and exit codes, and commands on Kubernetes objects.
///
/// `ArgumentForm` first converts the command line from etcdctl's syntax and adds the defaults of the environment and
/// the host. ArgumentParser then runs one of the commands in `commandGroups`.
///
/// Owner thread: a command runs in one task; its connections belong to NIO's event loops.
///
/// Invariants:
/// - Released commands, flags, exit codes and machine-readable output do not change.
/// - A flag takes precedence over its environment variable, and the variable over the host's default.
/// - A `CommandError` with an empty message means that the command has already printed the reason.
struct Martletctl: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: ToolName.current.rawValue,
        abstract: "Sets up, inspects and restores Martlet, and is a client for any etcd v3 endpoint.",
        discussion: """
            For example, `martletctl setup` puts this host's k3s on Martlet, and `martletctl get --prefix /pets/` \
            reads keys.

            If something is wrong, start with `martletctl doctor`. Commands that also exist in etcdctl have the same \
            flags and output.
            """,
        version: Versions.product,
        groupedSubcommands: commandGroups)

    /// Runs the command of the process's arguments and returns its exit code. Prints an error as one line.
    static func runToExitCode() async -> Int32 {
        // Ignores SIGPIPE, so that a closed pipe (`martletctl get ... | head`) causes a write error and does not kill
        // the process.
        signal(SIGPIPE, SIG_IGN)

        var advice = ""
        let line = RawText.commandLine()
        // `diff` reserves the exit code 1 for a difference, so its failures exit with 2.
        if DiffCommand.isRequested(by: line) { Output.failureCode = 2 }

        do {
            let form = try ArgumentForm(line, host: OwnHost(), environment: Environment.value)
            advice = form.advice
            for (name, value) in form.variables { setenv(name, value, 0) }

            var command = try parseAsRoot(form.arguments)
            if var command = command as? any AsyncParsableCommand {
                try await command.run()
            } else {
                try command.run()
            }
            return 0
        } catch is DiffCommand.Difference {
            return 1
        } catch let error as CommandError {
            ConnectionFailures.explain(error)
            if !error.message.isEmpty { Output.error("Error: \(error.message)") }
            return error.code == .failure ? Output.failureCode : error.code.rawValue
        } catch let error as ServerURLError {
            Output.error("Error: \(error)")
            return Output.failureCode
        } catch {
            // ArgumentParser throws not only for wrong arguments, but also for `--help` and `--version`.
            let text = fullMessage(for: error)
            if exitCode(for: error).isSuccess {
                let footer = text.contains("USAGE:") ? "\nGlobal options: see `martletctl options`.\n" : "\n"
                Output.write(Array((text + footer).utf8))
                return 0
            }
            Output.error("Error: \(message(for: error))\n\(advice)")
            return Output.failureCode
        }
    }
}
