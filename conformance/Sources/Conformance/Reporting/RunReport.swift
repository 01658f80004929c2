/// The result of a case.
package enum Outcome: Sendable, Equatable {
    case passed
    case failed(String)
    /// The case failed in an accepted way.
    case deviates(String, reason: String)
    case skipped(String)

    package var isFailure: Bool { if case .failed = self { true } else { false } }

    /// One word for tables.
    package var word: String {
        switch self {
        case .passed: "pass"
        case .failed: "FAIL"
        case .deviates: "deviates"
        case .skipped: "skip"
        }
    }

    /// The reason for a failure, a deviation or a skipped case.
    package var message: String {
        switch self {
        case .passed: ""
        case .failed(let message): message
        case .deviates(let message, let reason): "\(reason) [\(message)]"
        case .skipped(let reason): reason
        }
    }
}

/// One case's result.
package struct CaseResult: Sendable {
    package let id: String
    package let area: String
    package let doc: String
    package let level: Level
    package let isRequired: Bool
    package var outcome: Outcome
    package var seconds = 0.0
    /// The last calls before a failure, the oldest first.
    package var calls: [Exchange] = []
    /// The server's last output, if it may have crashed or hung.
    package var serverOutput: String?
    /// The shell command that repeats a failed case alone.
    package var command: String?

    /// The lines that explain a failure, after its message.
    var details: [String] {
        var lines = calls.flatMap { ["request:  \($0.request)", "response: \($0.response)"] }
        if let serverOutput { lines.append(serverOutput) }
        if let command { lines.append("repeat:   \(command)") }
        return lines.flatMap { $0.split(separator: "\n").map(String.init) }
    }

    init(_ item: Case, _ outcome: Outcome) {
        id = item.id
        area = item.area
        doc = item.doc
        level = item.level
        isRequired = item.isRequired
        self.outcome = outcome
    }

    init(id: String, area: String, doc: String, level: Level, isRequired: Bool, outcome: Outcome, seconds: Double) {
        self.id = id
        self.area = area
        self.doc = doc
        self.level = level
        self.isRequired = isRequired
        self.outcome = outcome
        self.seconds = seconds
    }
}

/// All results of a run.
package struct RunReport: Sendable {
    package var endpoints: [String]
    /// The version that the server reports.
    package var version: String
    package var level: Level
    package var memberCount: Int
    package var results: [CaseResult] = []
    /// A sentence that says why the run has stopped early; nil if it is complete.
    package var stopReason: String?
    /// How much the model check has covered; nil if it has not run.
    package var modelSummary: String?

    package init(endpoints: [String], version: String, level: Level, memberCount: Int) {
        self.endpoints = endpoints
        self.version = version
        self.level = level
        self.memberCount = memberCount
    }

    package func count(_ word: String) -> Int { results.count { $0.outcome.word == word } }

    package mutating func stop(because reason: String, of caseCount: Int) {
        stopReason = "The run stopped after \(results.count) of \(caseCount) cases, because \(reason)."
    }

    package var hasRequiredFailure: Bool { results.contains { $0.outcome.isFailure && $0.isRequired } }

    /// True if the run is complete, and all required cases passed or deviated in an accepted way.
    package var isSuccess: Bool { stopReason == nil && !hasRequiredFailure }

    package var summary: String {
        let seconds = results.reduce(0) { $0 + $1.seconds }
        return "\(results.count) cases at level \(level) against version \(version), \(memberCount) "
            + (memberCount == 1 ? "member" : "members")
            + ": \(count("pass")) passed, \(count("FAIL")) failed, \(count("deviates")) deviate knowingly, "
            + "\(count("skip")) skipped, \(Format.fixed(seconds, 1)) s"
    }
}

/// Formats numbers for reports.
enum Format {
    /// Formats a number with `digits` decimals.
    static func fixed(_ number: Double, _ digits: Int) -> String {
        var scale = 1.0
        for _ in 0..<digits { scale *= 10 }
        let whole = Int((number * scale).rounded())
        let text = String(repeating: "0", count: max(0, digits + 1 - String(whole).count)) + String(whole)
        return digits == 0 ? text : text.dropLast(digits) + "." + text.suffix(digits)
    }
}
