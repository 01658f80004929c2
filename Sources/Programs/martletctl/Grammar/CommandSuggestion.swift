import ArgumentParser
import MartletPrimitives

/// Finds the commands that a user may have meant by an unknown command name.
enum CommandSuggestion {
    /// The commands of `group` that begin with `word` or are closest to it, and those one level deeper that have
    /// exactly this name, such as `snapshot restore` for `restore`. Empty if nothing is close.
    static func names(like word: String, in group: any ParsableCommand.Type) -> [String] {
        let word = word.lowercased()
        let commands = group.configuration.subcommands.filter { $0.configuration.shouldDisplay }
        let nested = commands.filter { $0.configuration.subcommands.contains { $0._commandName == word } }
        if !nested.isEmpty { return nested.map { "\($0._commandName) \(word)" } }

        let names = commands.map { $0._commandName }
        let completions = names.filter { word.count >= 2 && $0.hasPrefix(word) }
        if !completions.isEmpty { return completions }

        // Two edits turn most short words into some command. A short word is therefore allowed only one edit, unless it
        // has the same letters as the command.
        let close = names.filter { name in
            editDistance(name, word) <= (word.count > 4 || name.sorted() == word.sorted() ? 2 : 1)
        }
        let least = close.map { editDistance($0, word) }.min()
        return close.filter { editDistance($0, word) == least }
    }
}
