import ArgumentParser
import MartletToolSupport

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

        var script = Martletctl.completionScript(for: known) + "\n"
        // Where bash has nothing else to offer, as in `--cacert=FILE`, it completes file names.
        if known == .bash { script += "compopt -o default \(ToolName.current)\n" }
        Output.write(Array(script.utf8))
    }
}
