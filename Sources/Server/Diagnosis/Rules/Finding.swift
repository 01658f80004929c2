/// A problem that a rule has found, with its consequence and its remedy.
package struct Finding: Report {
    /// The cases are ordered from most to least severe.
    package enum Severity: String, Sendable, CaseIterable {
        /// Clients fail now, or soon will.
        case critical
        case warning
        case note
    }

    /// The name of a `Rule`. It is a string, because a member of a later version may report others.
    package var rule = ""
    package var severity = Severity.note
    package var problem = ""
    package var consequence = ""
    package var remedy = ""
    /// A shell command. It never contains text that a client has chosen.
    package var command = ""
    /// The title of the member that it is about; empty for the whole cluster, a client or this host.
    package var member = ""

    package init() {}

    package init(
        _ severity: Severity, _ rule: Rule, _ problem: String, why consequence: String, remedy: String,
        command: String, member: String = ""
    ) {
        self.member = member
        self.severity = severity
        self.rule = rule.rawValue
        self.problem = problem
        self.consequence = consequence
        self.remedy = remedy
        self.command = command
    }

    package func isOf(_ rule: Rule) -> Bool { self.rule == rule.rawValue }

    package mutating func list(_ field: inout ReportFields) {
        var name = severity.rawValue
        field("rule", &rule)
        field("severity", &name)
        field("problem", &problem)
        field("consequence", &consequence)
        field("remedy", &remedy)
        field("command", &command)
        field("member", &member)
        severity = Severity(rawValue: name) ?? .note
    }
}

/// Formats quantities for the text of findings.
package enum Wording {
    package static func bytes(_ count: Int) -> String {
        scaled(Double(count), [(1e12, "TB"), (1e9, "GB"), (1e6, "MB"), (1e3, "kB"), (1, "B")])
    }

    package static func duration(_ seconds: Double) -> String {
        if seconds >= 2 * 86400 { return scaled((seconds / 86400).rounded(), [(1, "days")]) }
        return scaled(seconds, [(3600, "h"), (60, "min"), (1, "s"), (0.001, "ms")])
    }

    static func percent(_ share: Double) -> String { scaled((share * 100).rounded(.down), [(1, "%")]) }

    /// Uses the largest unit that fits, with one decimal below ten.
    private static func scaled(_ value: Double, _ units: [(size: Double, name: String)]) -> String {
        let unit = units.first { value >= $0.size } ?? units[units.count - 1]
        let tenths = Int(min(1e15, max(0, value / unit.size * 10)).rounded())
        let omitsDecimal = tenths >= 100 || tenths % 10 == 0
        let number = omitsDecimal ? "\((tenths + 5) / 10)" : "\(tenths / 10).\(tenths % 10)"
        return "\(number) \(unit.name)"
    }
}
