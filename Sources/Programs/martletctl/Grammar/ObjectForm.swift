import MartletToolSupport
import RemoteStore

/// Translates kubectl's syntax for objects. `get KIND` with a flag that only objects have means `resource get KIND`,
/// and `-w` without an output format means `--watch`. If the tool runs as etcdctl or etcdutl, `get` always reads keys.
enum ObjectForm {
    /// The arguments for `resource get`; nil if the command does not read objects.
    static func scan(_ tree: CommandTree, flags: DeclaredFlags, tool: ToolName) throws(CommandError) -> FlagScan? {
        let arguments = spellingOutWatch(tree.arguments)
        if tree.path == ["resource", "get"] { return try? FlagScan(arguments, flags: flags) }
        guard tree.path == ["get"], tool == .martletctl else { return nil }

        // A line that is valid for keys reads keys, unless `-w` has taken another flag as its value, as in `-w -A`.
        if let keys = try? FlagScan(tree.arguments, flags: flags), !FlagScan.isFlag(keys.value("--write-out") ?? ""),
            !tree.arguments.contains("-wA")
        {
            return nil
        }

        let objectFlags = DeclaredFlags(of: ResourceGetCommand.self)
        guard let scan = try? FlagScan(arguments, flags: objectFlags.merged(with: flags)),
            scan.given.contains(where: { flags[$0.flag.name] == nil })
        else { return nil }
        if let other = scan.given.first(where: { objectFlags[$0.flag.name] == nil }) {
            throw .badArguments("flags of keys and of objects do not mix: \(other.flag.name) is for keys")
        }
        return scan
    }

    /// The arguments of a command, with kubectl's values of `--dry-run` translated for `apply`.
    static func arguments(of tree: CommandTree) throws(CommandError) -> [String] {
        let command = Array(tree.path.drop { $0 == "resource" })
        guard [["apply"], ["diff"], ["delete"]].contains(command) else { return tree.arguments }

        return try tree.arguments.map { argument throws(CommandError) in
            switch FlagScan.parts(argument) {
            case ("--dry-run", "=client"), ("--dry-run", "=server"): return "--dry-run"
            case ("--dry-run", "=none"): return "--dry-run=false"
            case ("--recursive", let value), ("-R", let value):
                let isOff = value.hasPrefix("=") && GoText.bool(String(value.dropFirst())) == false
                if isOff { throw .badArguments("subdirectories are always read: name the files with -f instead") }
                return argument
            default: return argument
            }
        }
    }

    /// Suggests `resource get` if the arguments of a `get` that found no key name a built-in kind; nil otherwise.
    static func advice(_ words: [String]) -> String? {
        guard let (kind, names) = try? ObjectWords.parse(words, resource: nil), KubernetesKinds.kind(named: kind) != nil
        else { return nil }
        return "there is no such key; for objects: "
            + (["martletctl resource get", kind] + names).joined(separator: " ")
    }

    /// Replaces kubectl's `-w` with `--watch`, because `-w` otherwise means `--write-out`.
    private static func spellingOutWatch(_ arguments: [String]) -> [String] {
        let head = arguments.prefix { $0 != "--" }
        let spelled = head.indices.flatMap { index -> [String] in
            if ["-Aw", "-wA"].contains(head[index]) { return ["-A", "--watch"] }
            let hasFormat = head.dropFirst(index + 1).first.flatMap(OutputFormat.init) != nil
            return [head[index] == "-w" && !hasFormat ? "--watch" : head[index]]
        }
        return spelled + arguments.dropFirst(head.count)
    }
}
