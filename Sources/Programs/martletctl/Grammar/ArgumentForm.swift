import ArgumentParser
import MartletHost
import MartletPrimitives
import MartletToolSupport

/// A command line in etcdctl's syntax, converted to the syntax that ArgumentParser accepts.
struct ArgumentForm {
    /// Options of etcdutl that tune its use of bbolt. They have no meaning here.
    private static let ignoredNames = [
        "snapshot restore": ["--timeout", "--initial-memory-map-size"], "snapshot status": ["--timeout"],
        "hashkv": ["--timeout"], "defrag": ["--timeout"],
    ]

    /// Arguments with which the parser describes the commands, for shells and other programs.
    private static let parserArguments = [
        "--generate-completion-script", "---completion", "--experimental-dump-help", "--help-hidden", "-help",
    ]

    /// The converted command line: the command's names, its positional arguments, its flags, and then `--` and the
    /// rest.
    private(set) var arguments: [String]
    /// The line that follows an error in the arguments.
    let advice: String
    /// The environment variables that the host adds for the command.
    private(set) var variables: [String: String] = [:]

    /// - Parameter host: Supplies defaults for flags that neither the command line nor the environment sets. It is
    ///   ignored if the tool runs as etcdctl or etcdutl.
    /// - Parameter environment: Supplies the values of missing global flags.
    init(
        _ line: [String], tool: ToolName = .current, host: OwnHost? = nil, environment: (String) -> String?
    ) throws(CommandError) {
        let tree = try CommandTree(line, tool: tool)
        arguments = tree.path
        advice = tree.advice

        if tree.isHelp {
            arguments.insert("help", at: 0)
            return
        }
        if let first = tree.arguments.first, Self.parserArguments.contains(where: first.hasPrefix) {
            arguments = line
            return
        }

        var flags = DeclaredFlags(of: tree.command)
        let ignored = Self.ignoredNames[tree.path.joined(separator: " ")]?.filter { flags[$0] == nil } ?? []
        for name in ignored { flags.add(.init(name: name, takesValue: true), as: name) }
        flags.add(.init(name: "--version", takesValue: false), as: "--version")

        var scan: FlagScan
        if let objects = try ObjectForm.scan(tree, flags: flags, tool: tool) {
            arguments = ["resource", "get"]
            scan = objects
        } else {
            let translated = try ObjectForm.arguments(of: tree)
            do { scan = try FlagScan(translated, flags: flags, keepsUnknown: tree.path == ["bench"]) } catch {
                throw .failure(error.message + "\n" + tree.advice)
            }
        }
        scan.given.removeAll { ignored.contains($0.flag.name) }

        if tree.path == ["bench"] {
            scan.passWords()
        } else if let name = ["--help", "--version"].first(where: { scan.value($0) == "true" }) {
            arguments.append(name)
            return
        } else if tree.isGroup {
            return
        }

        // The environment applies only to commands with endpoints. In other commands, `--key` may have another meaning.
        if tool != .etcdutl, flags["--endpoints"] != nil {
            try scan.addMissing(flags, isOfEndpoint: tree.path.first == "endpoint", environment)
        }
        if tool == .martletctl, let host {
            variables = scan.addDefaults(of: host, command: tree.path, flags: flags, environment: environment)
        }

        scan.joinEndpoints()
        arguments += scan.arguments(allowsOctal: tool != .martletctl)
    }
}

extension FlagScan {
    /// Takes the global flags that the command line lacks from the `ETCDCTL_` variables. As in etcdctl, the flag
    /// `--cluster` of the `endpoint` commands has a variable too.
    fileprivate mutating func addMissing(
        _ flags: DeclaredFlags, isOfEndpoint: Bool, _ environment: (String) -> String?
    ) throws(CommandError) {
        let names = Set(DeclaredFlags.global.bySpelling.values.map(\.name)).subtracting(["--help", "--version"])
        for name in names.sorted() + (isOfEndpoint ? ["--cluster"] : []) where !name.hasPrefix("--no-") {
            let variable = "ETCDCTL_" + name.dropFirst(2).uppercased().split(separator: "-").joined(separator: "_")
            let isGiven = value(name) != nil || value("--no-" + name.dropFirst(2)) != nil
            guard !isGiven, let flag = flags[name] else { continue }
            guard let text = environment(variable), !text.isEmpty else { continue }
            try add(flag, text, source: variable)
        }
    }

    /// Merges repeated `--endpoints` flags into one. Each value is a line of CSV, whose fields may be quoted.
    fileprivate mutating func joinEndpoints() {
        let lists = given.filter { $0.flag.name == "--endpoints" }
        guard let flag = lists.first?.flag else { return }
        let endpoints = lists.flatMap { $0.value.split(separator: ",") }.map { field in
            let field = field.trimmed
            return field.hasPrefix("\"") && field.hasSuffix("\"") ? String(field.dropFirst().dropLast()) : field
        }

        given.removeAll { $0.flag.name == flag.name }
        given.append(Given(flag: flag, value: endpoints.joined(separator: ",")))
    }

    /// Moves the positional arguments and `--help` after `--`, for a command that passes them to another binary.
    fileprivate mutating func passWords() {
        tail = ["--"] + words + (value("--help") == "true" ? ["--help"] : []) + tail.dropFirst()
        words = []
        given.removeAll { $0.flag.name == "--help" }
    }
}
