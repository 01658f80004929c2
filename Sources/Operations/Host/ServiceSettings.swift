import Glibc
import MartletHostPlans

/// The settings of a systemd service, read from its unit, the unit's drop-ins and its environment files.
///
/// It reads files and does not ask systemd, so that it also works in a rescue system, and starts no process.
package struct ServiceSettings {
    /// In the order of precedence. Source: systemd.unit(5).
    private static let unitDirectories = [
        "/etc/systemd/system", "/run/systemd/system", "/usr/local/lib/systemd/system", "/usr/lib/systemd/system",
        "/lib/systemd/system",
    ]

    /// True if the unit is installed and not masked.
    package let hasUnit: Bool
    /// The variables of the unit and its drop-ins.
    private(set) var environment = Settings()
    /// The names of the unit's variables that a file other than `HostFile.k3sDropIn` sets.
    private(set) var usersNames: [String] = []
    /// The environment files that exist, in the order in which they override the unit and each other.
    private(set) var files: [(file: String, settings: Settings)] = []
    /// The words of `ExecStart`, with the variables' values.
    private(set) var command: [String] = []
    /// A file that exists, and that this user cannot read.
    private(set) var unreadable: String?

    var variables: [String: String] { files.reduce(environment) { $0.overridden(by: $1.settings) }.values }

    /// - Parameters:
    ///   - root: A prefix for every path; empty except in tests.
    ///   - defaultFiles: The environment files that are read if the unit is not installed.
    init(_ unit: String, root: String, defaultFiles: [String] = []) {
        let main = Self.file(of: unit, root: root)
        hasUnit = main != nil

        let ownDropIns = [HostFile.k3sDropIn.rawValue, HostFile.k3sDropIn.fallbackPath]
        var paths = hasUnit ? [] : defaultFiles
        for path in [main].compactMap({ $0 }) + Self.dropIns(of: unit, root: root) {
            for (name, text) in Settings.assignments(in: read(path) ?? "", prefixes: ["Environment", "ExecStart"]) {
                let value = Self.expandingSpecifiers(text, of: unit)
                switch name {
                case "Environment" where value.isEmpty: environment = Settings()
                case "Environment":
                    adopt(Settings.words(value[...]), isUsers: !ownDropIns.contains(String(path.dropFirst(root.count))))
                case "EnvironmentFile" where value.isEmpty: paths = []
                case "EnvironmentFile": paths.append(String(value.drop { $0 == "-" }))
                case "ExecStart": command = Settings.words(value.drop { "-+!:".contains($0) })
                default: break
                }
            }
        }

        for path in paths {
            if let text = read(root + path) { files.append((path, Settings(text: text))) }
        }
        command = command.flatMap(expandingVariables)
    }

    /// The values of a flag in `ExecStart`, such as `--name`.
    func values(of flag: String) -> [String] {
        command.indices.compactMap { index -> String? in
            if command[index] == flag { return command.dropFirst(index + 1).first }
            return command[index].hasPrefix(flag + "=") ? String(command[index].dropFirst(flag.count + 1)) : nil
        }
    }

    /// Like `hasUnit`, without reading the unit.
    package static func isInstalled(_ unit: String, root: String) -> Bool { file(of: unit, root: root) != nil }

    /// The unit's main file; nil if the unit is missing or masked.
    private static func file(of unit: String, root: String) -> String? {
        let candidates: [String] = unitDirectories.map { "\(root)\($0)/\(unit)" }
        guard let main = candidates.first(where: HostFiles.exists), HostFiles.resolved(main) != "/dev/null" else {
            return nil
        }
        return main
    }

    /// True if a target or another unit pulls the unit in at boot.
    package static func isEnabled(_ unit: String, root: String) -> Bool {
        let directory = root + unitDirectories[0]
        return HostFiles.names(in: directory).contains { name in
            var status = stat()
            return (name.hasSuffix(".wants") || name.hasSuffix(".requires"))
                && lstat("\(directory)/\(name)/\(unit)", &status) == 0
        }
    }

    /// Returns the drop-ins in the order of their names. A drop-in hides those with the same name in directories of
    /// lower precedence.
    private static func dropIns(of unit: String, root: String) -> [String] {
        var paths: [String: String] = [:]
        for directory in unitDirectories.reversed().map({ "\(root)\($0)/\(unit).d" }) {
            for name in HostFiles.names(in: directory) where name.hasSuffix(".conf") {
                paths[name] = "\(directory)/\(name)"
            }
        }
        return paths.sorted { $0.key < $1.key }.map(\.value)
    }

    private mutating func adopt(_ words: [String], isUsers: Bool) {
        for word in words {
            if let name = Settings.name(inLine: word[...]) {
                environment[name] = String(word.unicodeScalars.drop { $0 != "=" }.dropFirst())
                if isUsers { usersNames.append(name) }
            }
        }
    }

    /// Nil for a file that is missing or cannot be read.
    private mutating func read(_ path: String) -> String? {
        do { return try HostFiles.read(path) } catch {
            unreadable = path
            return nil
        }
    }

    /// Expands systemd's specifiers. The unit that k3s' installer writes uses `%N` for its own name.
    private static func expandingSpecifiers(_ text: String, of unit: String) -> String {
        guard text.utf8.contains(UInt8(ascii: "%")) else { return text }

        let name = String(unit.prefix { $0 != "." })
        let values: [Character: String] = ["N": name, "p": name, "n": unit, "H": HostNetwork.fullHostName, "%": "%"]

        var result = ""
        var rest = text[...]
        while let character = rest.popFirst() {
            let value = character == "%" ? rest.first.flatMap { values[$0] } : nil
            if value != nil { rest.removeFirst() }
            result += value ?? String(character)
        }
        return result
    }

    /// A word `$NAME` stands for the words of a variable, and `${NAME}` for its text. Source: systemd.service(5).
    private func expandingVariables(_ word: String) -> [String] {
        guard word.utf8.contains(UInt8(ascii: "$")) else { return [word] }
        let variables = self.variables
        if word.hasPrefix("$"), word.dropFirst().allSatisfy({ $0.isLetter || $0.isNumber || $0 == "_" }) {
            return Settings.words((variables[String(word.dropFirst())] ?? "")[...])
        }

        var result = ""
        var rest = word[...]
        while let character = rest.popFirst() {
            if character == "$", rest.first == "{", let end = rest.firstIndex(of: "}") {
                result += variables[String(rest[..<end].dropFirst())] ?? ""
                rest = rest[end...].dropFirst()
            } else {
                if character == "$", rest.first == "$" { rest.removeFirst() }
                result.append(character)
            }
        }
        return [result]
    }
}
