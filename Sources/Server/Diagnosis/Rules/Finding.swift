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
    /// The time for which the problem has lasted without a break; nil if it is unknown. It is not printed.
    package var ageSeconds: Double?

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
