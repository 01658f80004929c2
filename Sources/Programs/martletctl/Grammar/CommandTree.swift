import ArgumentParser
import MartletToolSupport

/// Finds the command that a command line names, by the rules of cobra, the command parser of etcd's tools: flags may
/// appear before and between the names, and a name may be abbreviated.
struct CommandTree {
    /// The names that may be shortened, by their group. Only etcd's own names count, so that a command of Martlet never
    /// changes the meaning of a script for etcd. Names of etcd 3.5 come first, because later ones made some of its
    /// short forms ambiguous.
    private static let abbreviable: [String: [String]] = [
        "etcdctl": [
            "alarm auth check compaction defrag del elect endpoint get help lease lock make-mirror member move-leader "
                + "put role snapshot txn user version watch",
            "completion downgrade options",
        ],
        "etcdutl": ["defrag help snapshot version", "completion hashkv migrate"],
        "etcdctl alarm": ["disarm list"],
        "etcdctl auth": ["disable enable status"],
        "etcdctl check": ["datascale perf"],
        "etcdctl downgrade": ["cancel enable validate"],
        "etcdctl endpoint": ["hashkv health status"],
        "etcdctl lease": ["grant keep-alive list revoke timetolive"],
        "etcdctl member": ["add list promote remove update"],
        "etcdctl role": ["add delete get grant-permission list revoke-permission"],
        "etcdctl snapshot": ["restore save status"],
        "etcdctl user": ["add delete get grant-role list passwd revoke-role"],
        "etcdutl snapshot": ["restore status"],
    ]

    private(set) var command: any ParsableCommand.Type = Martletctl.self
    /// The full names of the command and its groups, such as `lease`, `grant`.
    private(set) var path: [String] = []
    /// The other arguments, in their order.
    private(set) var arguments: [String] = []
    /// True if the names follow the word `help`.
    private(set) var isHelp = false
    private let tool: ToolName

    var isGroup: Bool { !command.configuration.subcommands.isEmpty }

    /// The line that follows an error in the arguments.
    var advice: String { "Run '\(commandPath) --help' for usage." }

    private var commandPath: String { ([tool.rawValue] + path).joined(separator: " ") }

    /// Throws if a group of commands is followed by a word that names none of them.
    init(_ all: [String], tool: ToolName) throws(CommandError) {
        self.tool = tool
        var rest = all[...]
        while isGroup, let word = rest.first, word != "--" {
            rest.removeFirst()
            if FlagScan.isFlag(word) {
                arguments.append(word)
                if takesNextArgument(word), let value = rest.popFirst() { arguments.append(value) }
            } else if let next = subcommand(word) ?? fullName(word).flatMap(subcommand) {
                command = next
                path.append(next._commandName)
            } else if path.isEmpty, fullName(word) == "help" {
                isHelp = true
            } else if !isHelp {
                throw unknown(word)
            }
        }
        arguments += rest
    }

    private func unknown(_ word: String) -> CommandError {
        var lines = ["unknown command \(GoText.quoted(word)) for \(GoText.quoted(commandPath))"]
        let meant = CommandSuggestion.names(like: word, in: command).map { "'\(commandPath) \($0)'" }
        if !meant.isEmpty { lines.append("Did you mean \(meant.joined(separator: " or "))?") }
        return .failure((lines + [advice]).joined(separator: "\n"))
    }

    private func subcommand(_ name: String) -> (any ParsableCommand.Type)? {
        command.configuration.subcommands.first { $0._commandName == name || $0.configuration.aliases.contains(name) }
    }

    /// Expands an abbreviated command name. Returns nil if no name begins with `word`, or if several do.
    private func fullName(_ word: String) -> String? {
        let group = ([tool == .etcdutl ? "etcdutl" : "etcdctl"] + path).joined(separator: " ")
        for names in Self.abbreviable[group] ?? [] {
            let matches = names.split(separator: " ").filter { $0.hasPrefix(word) }
            if !matches.isEmpty { return matches.count == 1 ? String(matches[0]) : nil }
        }
        return nil
    }

    /// Returns whether a flag takes the next argument as its value. The command is not known yet, so the flags of all
    /// commands in the current group are consulted. An unknown flag is assumed to take a value.
    private func takesNextArgument(_ argument: String) -> Bool {
        let (spelling, attached) = FlagScan.parts(argument)
        guard attached.isEmpty else { return false }
        return (DeclaredFlags.global[spelling] ?? DeclaredFlags(of: command)[spelling])?.takesValue ?? true
    }
}
