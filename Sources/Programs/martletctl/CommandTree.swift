import ArgumentParser
import ToolSupport

/// Finds commands by name before the parser runs. The parser cannot distinguish an unknown command from a misplaced
/// argument.
enum CommandTree {
    /// Advice for commands that this tool lacks.
    private static let missing = ["bench": "use the command martlet-bench"]

    /// The command that `words` name, its path, and the remaining words.
    private static func walk(_ words: [String]) -> (command: any ParsableCommand.Type, path: [String], rest: [String]) {
        var command: any ParsableCommand.Type = Martletctl.self
        var path = [Martletctl._commandName]
        var rest = words[...]
        while let word = rest.first {
            let next = command.configuration.subcommands.first {
                $0._commandName == word || $0.configuration.aliases.contains(word)
            }
            guard let next else { break }
            command = next
            path.append(word)
            rest.removeFirst()
        }
        return (command, path, Array(rest))
    }

    /// True if the words name the tool itself or a group of commands, so that the name of a command must follow.
    static func isGroup(_ words: [String]) -> Bool {
        let (command, _, rest) = walk(words)
        return rest.isEmpty && !command.configuration.subcommands.isEmpty
    }

    /// True if the arguments (without global flags) ask for a help text or name a group of commands.
    static func asksForHelp(_ arguments: [String]) -> Bool {
        let words = arguments.filter { !$0.hasPrefix("-") }
        if words.isEmpty || words[0] == "help" { return true }
        if arguments.contains(where: { ["-h", "--help", "-help"].contains($0) }) { return true }
        return !walk(words).command.configuration.subcommands.isEmpty
    }

    /// The path of the command that the arguments name, such as `martletctl lease grant`.
    static func path(_ arguments: [String]) -> String {
        walk(Array(arguments.prefix { !$0.hasPrefix("-") })).path.joined(separator: " ")
    }

    /// The error for an unknown command; nil for known commands and requests for help.
    static func problem(_ arguments: [String]) -> CommandError? {
        let words = Array(arguments.prefix { !$0.hasPrefix("-") })
        if words.isEmpty || words[0] == "help" { return nil }
        let (command, path, rest) = walk(words)
        guard !command.configuration.subcommands.isEmpty, let unknown = rest.first else { return nil }
        let place = path.joined(separator: " ")
        let advice = path.count == 1 ? missing[unknown] : nil
        return .failure(
            "unknown command \(GoText.quoted(unknown)) for \(GoText.quoted(place))"
                + (advice.map { ": \($0)" } ?? "\nRun '\(place) --help' for usage."))
    }
}
