package import MartletHostPlans
import MartletYAML

/// What systemd says about a unit that runs, or should. `ServiceSettings` has its settings.
package struct UnitState {
    private static let names = "ActiveState,SubState,NRestarts,StateChangeTimestampMonotonic,Job"

    private let values: Settings

    package init(_ unit: Unit) throws {
        self.init(text: try Program.run(["systemctl", "show", "--property", Self.names, unit.rawValue]))
    }

    /// - Parameter text: The output of `systemctl show`.
    init(text: String) { values = Settings(text: text) }

    package var isActive: Bool { values["ActiveState"] == "active" }
    /// True if the unit is running, starting, or queued to start. Unless it is stopped, a queued unit may run at any
    /// moment.
    package var isRunning: Bool {
        if values["Job"] != nil { return true }
        return values["ActiveState"] != "inactive" && values["ActiveState"] != "failed"
    }
    package var hasEnded: Bool {
        values["ActiveState"] == "failed" || values["SubState"]?.hasPrefix("auto-restart") == true
    }
    /// The restarts after a failure since somebody has last started the unit.
    package var restartCount: Int { values["NRestarts"].flatMap { Int($0) } ?? 0 }

    /// True if the unit neither serves steadily, nor is in a start that may still succeed.
    ///
    /// - Parameter now: Seconds of the monotonic clock.
    package func isFailing(now: Double) -> Bool {
        let seconds = now - (values["StateChangeTimestampMonotonic"].flatMap { Double($0) } ?? 0) / 1e6
        if isActive { return restartCount >= 3 && seconds < 60 }
        if hasEnded { return true }
        // A small board needs minutes for a start, which may also wait for the store.
        guard isRunning else { return true }
        return restartCount >= 3 || seconds > 300
    }

    /// The last lines that the unit's server has logged since a time.
    package static func log(of unit: Unit, since seconds: Int, count: Int) throws -> String {
        try journal(of: unit, since: seconds, ["--identifier", "martlet"]).suffix(count).map(message).joined(
            separator: "\n")
    }

    /// Returns why a unit does not serve: the last log lines of its process, and those of systemd.
    package static func reason(of unit: Unit, since seconds: Int) throws -> String {
        let all = try journal(of: unit, since: seconds, [])
        let ofProgram = try journal(of: unit, since: seconds, ["--identifier", unit == .k3s ? "k3s" : "martlet"])
        let own = Set(ofProgram)

        // systemd logs a start that it cannot prepare as an error, and the exit of a process at lower priorities.
        let errors = try journal(of: unit, since: seconds, ["--priority", "err"]).filter { !own.contains($0) }
        let last = all.filter { !own.contains($0) }.suffix(3)

        var seen: Set<Substring> = []
        let lines = (ofProgram.suffix(3) + errors.prefix(2) + last).filter { seen.insert($0).inserted }
        return lines.map { String(message(of: $0).prefix(600)) }.joined(separator: "\n")
    }

    private static func journal(of unit: Unit, since seconds: Int, _ filter: [String]) throws -> [Substring] {
        _ = try Program.attempt(["journalctl", "--sync"])
        let choice = ["--unit", unit.rawValue, "--since", "@\(seconds)", "--lines", "1000"] + filter
        return try Program.attempt(["journalctl", "--quiet", "--output", "cat"] + choice).output.split(separator: "\n")
    }

    /// The message of a line of JSON, with its cause. Any other line stays as it is.
    private static func message(of line: Substring) -> String {
        let fields = (line.hasPrefix("{") ? try? YAMLNode.documents(in: String(line)).first?.members() : nil) ?? []
        let texts = ["msg", "error", "reason"].compactMap { name in fields.first { $0.name == name }?.value.text }
        return texts.isEmpty ? String(line) : texts.joined(separator: ": ")
    }
}
