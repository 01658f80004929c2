import ArgumentParser
import ToolSupport

struct CompletionCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "completion", abstract: "Print a script that completes commands and flags in a shell",
        discussion: "For the current bash: source <(martletctl completion bash)")

    @Argument(help: "bash, zsh or fish.", completion: .list(["bash", "zsh", "fish"]))
    var shell: String

    @OptionGroup var global: GlobalOptions

    func run() throws {
        guard let known = CompletionShell(rawValue: shell) else {
            throw CommandError.failure("invalid argument \(GoText.quoted(shell)): the shell must be bash, zsh or fish")
        }
        Output.write(Array((Martletctl.completionScript(for: known) + "\n").utf8))
    }
}
