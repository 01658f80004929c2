// Doctor: checks a cluster, a data directory and this host, and sends notifications about the findings. The rules that
// need only the members' reports are in `MartletDiagnosis`, which the console shares.
//
// Owner thread: the command's task.
//
// Invariants:
// - The doctor repairs nothing. The only files that it leaves are those of `LedgerFiles`.
// - A rule that could not run is recorded in `Verdict.coverage`, so that its finding is not reported as resolved.

package import MartletDiagnosis
import MartletToolSupport

/// The output of `doctor`.
package struct Verdict: Report {
    var subject = ""
    /// The findings, the most serious first.
    var findings: [Finding] = []
    /// The checks that could not be made, with the reasons.
    var notChecked: [String] = []
    /// The rules whose findings `--ignore` has removed.
    var ignored: [String] = []
    /// Distinguishes a resolved finding from one that could not be checked. It is not printed.
    var coverage = Coverage()

    struct Coverage: Sendable {
        /// True if the cluster has a leader, so that all rules could apply.
        var hasLeader = false
        var silentNames: [String] = []
        var skippedRules: Set<Rule> = []
    }

    package var hasProblem: Bool { findings.contains { $0.severity != .note } }

    package init() {}

    init(subject: String = "", findings: [Finding] = [], notChecked: [String] = []) {
        self.subject = subject
        self.findings = findings
        self.notChecked = notChecked
    }

    package mutating func list(_ field: inout ReportFields) {
        field("subject", &subject)
        field("findings", &findings)
        field("notChecked", &notChecked)
        field("ignored", &ignored)
    }

    mutating func add(_ more: [Finding]) {
        let all = findings + more
        findings = Finding.Severity.allCases.flatMap { severity in all.filter { $0.severity == severity } }
    }

    /// Notes that some rules were not applied.
    mutating func skip(_ rules: [Rule], _ what: String) {
        coverage.skippedRules.formUnion(rules)
        notChecked.append(what)
    }

    /// Replaces the commands for systemd by those for Docker. All findings must be about a member in a container.
    package mutating func adaptToContainer() {
        for index in findings.indices {
            findings[index].command = Examination.inContainer(findings[index].command)
        }
    }

    package mutating func ignore(_ accepted: Set<String>) {
        ignored = rules.filter(accepted.contains)
        findings.removeAll { accepted.contains($0.rule) }
    }

    package var text: String {
        var lines = [subject]
        for (index, finding) in findings.enumerated() {
            lines += ["", "\(index + 1). \(finding.headline)"] + finding.details.map { "   " + $0 }
        }
        if findings.isEmpty { lines += ["", "No problem found."] }

        var remarks = notChecked.map { "Not checked: \($0)." }
        if !ignored.isEmpty { remarks.append("Ignored: \(ignored.joined(separator: ", ")).") }
        if !findings.isEmpty { remarks.append("Rules, for --ignore: \(rules.joined(separator: ", ")).") }
        if !remarks.isEmpty { lines += [""] + remarks }
        return lines.map(TerminalText.line).joined(separator: "\n")
    }

    /// The rules of the findings, each once.
    private var rules: [String] {
        var seen: Set<String> = []
        return findings.map(\.rule).filter { seen.insert($0).inserted }
    }
}

extension Finding {
    var headline: String { "\(severity.rawValue.uppercased()): \(problem)" }
    var details: [String] { [consequence, remedy, "$ " + command] }
}
