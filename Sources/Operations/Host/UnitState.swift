package import HostPlans
import ToolSupport
import YAML

/// What systemd says about a unit.
package struct UnitState {
    private static let names = "LoadState,ActiveState,SubState,UnitFileState,Environment,EnvironmentFiles,ExecStart"

    private let lines: [Substring]

    package init(_ unit: Unit) throws {
        lines = try Program.run(["systemctl", "show", "--property", Self.names, unit.rawValue]).split(separator: "\n")
    }

    package var isInstalled: Bool { values("LoadState") == ["loaded"] }
    package var isEnabled: Bool { values("UnitFileState") == ["enabled"] }
    package var isActive: Bool { values("ActiveState") == ["active"] }
    package var isRunning: Bool { values("ActiveState") != ["inactive"] && values("ActiveState") != ["failed"] }
    package var hasEnded: Bool {
        values("ActiveState") == ["failed"] || values("SubState").contains { $0.hasPrefix("auto-restart") }
    }

    package var environment: Settings {
        var settings = Settings()
        for word in values("Environment").flatMap(Settings.words) {
            guard let name = Settings.name(inLine: word[...]) else { continue }
            settings[name] = String(word.dropFirst(name.count + 1))
        }
        return settings
    }

    /// Each is followed by a remark such as `(ignore_errors=yes)`.
    package var environmentFiles: [String] {
        values("EnvironmentFiles").map { $0.split(separator: " ").dropLast().joined(separator: " ") }.filter {
            !$0.isEmpty
        }
    }

    /// The program and its arguments, from `{ path=... ; argv[]=PROGRAM ARGUMENT... ; ... }`.
    package var command: [String] {
        let words = (values("ExecStart").last ?? "").split(separator: " ").drop { !$0.hasPrefix("argv[]=") }
        return words.prefix { $0 != ";" }.map { String($0.hasPrefix("argv[]=") ? $0.dropFirst(7) : $0) }
    }

    /// The last lines that the unit's server has logged since a time.
    package static func log(of unit: Unit, since seconds: Int, count: Int) throws -> String {
        _ = try Program.attempt(["journalctl", "--sync"])
        let choice = ["--unit", unit.rawValue, "--identifier", "martlet", "--since", "@\(seconds)"]
        let output = try Program.attempt(["journalctl", "--quiet", "--output", "cat"] + choice).output
        return output.split(separator: "\n").suffix(count).map(message).joined(separator: "\n")
    }

    /// The message of a line of JSON, with its cause. Any other line stays as it is.
    private static func message(of line: Substring) -> String {
        let fields = (line.hasPrefix("{") ? try? YAMLNode.documents(in: String(line)).first?.members() : nil) ?? []
        let texts = ["msg", "error", "reason"].compactMap { name in fields.first { $0.name == name }?.value.text }
        return texts.isEmpty ? String(line) : texts.joined(separator: ": ")
    }

    private func values(_ name: String) -> [Substring] {
        lines.filter { $0.hasPrefix(name + "=") }.map { $0.dropFirst(name.count + 1) }
    }
}
