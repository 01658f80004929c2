import ArgumentParser
import FoundationEssentials

/// The flags of a command, as its properties declare them to the parser.
struct DeclaredFlags: Sendable {
    struct Flag: Sendable {
        /// The name with its dashes: the long one, if the flag has one.
        var name: String
        var takesValue: Bool
    }

    static let global = DeclaredFlags(of: GlobalOptions.self)

    /// The flags by each of their spellings, such as `-w` and `--write-out`.
    private(set) var bySpelling: [String: Flag] = [:]

    /// Reads the flags of a command and of all its subcommands. If a name is a switch in one command and takes a value
    /// in another, it counts as a switch.
    init(of type: any ParsableArguments.Type) {
        // ArgumentParser exposes a command's flags only through this JSON dump.
        let description = try? JSONDecoder().decode(Description.self, from: Data(type._dumpHelp().utf8))
        guard let description else { preconditionFailure("the parser's description of \(type) cannot be read") }
        add(description.command)
    }

    subscript(spelling: String) -> Flag? { bySpelling[spelling] }

    /// These flags and those of `other`.
    func merged(with other: DeclaredFlags) -> DeclaredFlags {
        var flags = self
        flags.bySpelling.merge(other.bySpelling) { own, _ in own }
        return flags
    }

    mutating func add(_ flag: Flag, as spelling: String) {
        if bySpelling[spelling]?.takesValue != false { bySpelling[spelling] = flag }
    }

    private mutating func add(_ command: Description.Command) {
        for argument in command.arguments ?? [] {
            let spellings = (argument.names ?? []).map { ($0.kind == "long" ? "--" : "-") + $0.name }
            guard let name = spellings.first(where: { $0.hasPrefix("--") }) ?? spellings.first else { continue }
            for spelling in spellings { add(Flag(name: name, takesValue: argument.kind == "option"), as: spelling) }
        }
        for command in command.subcommands ?? [] { add(command) }
    }

    private struct Description: Decodable {
        struct Command: Decodable {
            var arguments: [Argument]?
            var subcommands: [Command]?
        }

        struct Argument: Decodable {
            var kind: String
            var names: [Name]?
        }

        struct Name: Decodable {
            var kind: String
            var name: String
        }

        var command: Command
    }
}
