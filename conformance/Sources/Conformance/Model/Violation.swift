/// Calls that no correct store can have responded to in this way.
struct Violation: Error {
    let property: Property
    let problem: String
    let evidence: [any Evidence]

    init(_ property: Property, _ problem: String, _ evidence: [(any Evidence)?] = []) {
        self.property = property
        self.problem = problem
        self.evidence = evidence.compactMap { $0 }
    }

    /// The failure of a case. It shows the calls in the order of time, with the restarts between them.
    func failure(seed: UInt64, restarts: [History.Remark]) -> CaseFailure {
        var shown = evidence
        for restart in restarts {
            let followsOne = evidence.contains { $0.span.start < restart.span.end }
            let precedesOne = evidence.contains { $0.span.end > restart.span.start }
            if followsOne, precedesOne { shown.append(restart) }
        }

        return CaseFailure(
            "\(problem) (seed \(seed)). In a cluster, \(property.consequence).",
            calls: shown.sorted { $0.span.start < $1.span.start }.map(\.exchange))
    }
}

/// Violations, without those that differ from an earlier one only in their numbers.
struct Findings: Sendable {
    private static let kindsMax = 50

    private(set) var violations: [Violation] = []
    private var kinds: [Property: Set<String>] = [:]

    mutating func add(_ violation: Violation) {
        guard kinds[violation.property, default: []].count < Self.kindsMax else { return }

        let kind = violation.problem.filter(\.isLetter)
        if kinds[violation.property, default: []].insert(kind).inserted { violations.append(violation) }
    }
}
