import Glibc
import IOInterfaces
import Primitives
import SystemIO
import TransportSecurity

/// The settings of a systemd service, read from its unit, the unit's drop-ins and its environment files.
///
/// It reads files and does not ask systemd, so that it also works in a rescue system, and starts no process.
package struct ServiceSettings {
    /// In the order of precedence. Source: systemd.unit(5).
    private static let unitFolders = [
        "/etc/systemd/system", "/run/systemd/system", "/usr/local/lib/systemd/system", "/usr/lib/systemd/system",
        "/lib/systemd/system",
    ]

    package let hasUnit: Bool
    package private(set) var variables: [String: String] = [:]
    /// The words of `ExecStart`.
    package private(set) var command: [String] = []
    /// False if a file exists that this user cannot read.
    package private(set) var isComplete = true

    /// - Parameters:
    ///   - root: stands before every path; empty for this host.
    ///   - defaultFiles: the environment files that are read if the unit is not installed.
    package init(_ unit: String, root: String, defaultFiles: [String] = []) {
        let candidates: [String] = Self.unitFolders.map { "\(root)\($0)/\(unit)" }
        let main: String? = candidates.first { (path: String) in access(path, F_OK) == 0 }
        hasUnit = main != nil
        var files = hasUnit ? [] : defaultFiles
        for path in (main.map { [$0] } ?? []) + Self.dropIns(of: unit, root: root) {
            for (name, value) in SettingsFile.assignments(in: read(path)) {
                switch name {
                case "Environment" where value.isEmpty: variables = [:]
                case "Environment": adopt(SettingsFile.words(value).compactMap(SettingsFile.assignment))
                case "EnvironmentFile" where value.isEmpty: files = []
                case "EnvironmentFile": files.append(String(value.drop { $0 == "-" }))
                case "ExecStart": command = SettingsFile.words(value)
                default: break
                }
            }
        }
        for file in files { adopt(SettingsFile.variables(in: read(root + file))) }
    }

    /// The values of a flag in `ExecStart`, such as `--name`.
    package func values(of flag: String) -> [String] {
        command.indices.compactMap { index -> String? in
            if command[index] == flag { return command.dropFirst(index + 1).first }
            return command[index].hasPrefix(flag + "=") ? String(command[index].dropFirst(flag.count + 1)) : nil
        }
    }

    /// True if a target or another unit pulls the unit in at boot.
    package static func isEnabled(_ unit: String, root: String) -> Bool {
        let folder = root + unitFolders[0]
        return SettingsFile.names(in: folder).contains { name in
            var status = stat()
            return (name.hasSuffix(".wants") || name.hasSuffix(".requires"))
                && lstat("\(folder)/\(name)/\(unit)", &status) == 0
        }
    }

    /// Drop-ins apply in the order of their names. One hides those of its name in the later folders.
    private static func dropIns(of unit: String, root: String) -> [String] {
        var paths: [String: String] = [:]
        for folder in unitFolders.reversed().map({ "\(root)\($0)/\(unit).d" }) {
            for name in SettingsFile.names(in: folder) where name.hasSuffix(".conf") {
                paths[name] = "\(folder)/\(name)"
            }
        }
        return paths.sorted { $0.key < $1.key }.map(\.value)
    }

    private mutating func adopt(_ assignments: [(name: String, value: String)]) {
        for (name, value) in assignments { variables[name] = value }
    }

    private mutating func read(_ path: String) -> String {
        guard let text = SettingsFile.text(at: path) else {
            isComplete = false
            return ""
        }
        return text
    }
}

/// Reads files with lines of the form `NAME=value`. Source: systemd.syntax(7), and systemd.exec(5) on `EnvironmentFile`.
package enum SettingsFile {
    /// Empty for a missing file, and nil for one that cannot be read.
    package static func text(at path: String) -> String? {
        if access(path, F_OK) != 0, errno == ENOENT { return "" }
        return (try? SecretFile.read(path)).map { String(decoding: $0, as: UTF8.self) }
    }

    /// The sorted names in a folder; none if it cannot be read.
    package static func names(in folder: String) -> [String] { ((try? SystemFileSystem().list(folder)) ?? []).sorted() }

    /// The assignments with their values as they are written. A backslash at the end of a line continues it.
    package static func assignments(in text: String) -> [(name: String, value: String)] {
        var lines: [String] = []
        var continues = false
        for line in text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline).map(\.trimmed) {
            if line.hasPrefix("#") || line.hasPrefix(";") { continue }
            let start = continues ? lines.removeLast() + " " : ""
            continues = line.hasSuffix("\\")
            lines.append(start + String(line.dropLast(continues ? 1 : 0)))
        }
        return lines.compactMap(assignment)
    }

    /// The assignments of an environment file, without the quotes around their values.
    package static func variables(in text: String) -> [(name: String, value: String)] {
        assignments(in: text).map { name, value in
            let isQuoted = value.hasPrefix("\"") || value.hasPrefix("'")
            return (name, isQuoted ? words(value).joined() : value)
        }
    }

    package static func assignment(_ text: String) -> (name: String, value: String)? {
        guard let equals = text.firstIndex(of: "=") else { return nil }
        return (text[..<equals].trimmed, text[equals...].dropFirst().trimmed)
    }

    /// Splits a text at the blanks outside of quotes, and drops the quotes.
    package static func words(_ text: String) -> [String] {
        var words = [""]
        var quote: Character?
        for character in text {
            if character == quote {
                quote = nil
            } else if quote == nil, character == "\"" || character == "'" {
                quote = character
            } else if quote == nil, character.isWhitespace {
                words.append("")
            } else {
                words[words.count - 1].append(character)
            }
        }
        return words.filter { !$0.isEmpty }
    }
}
