// Plans for `martletctl setup`, `invite`, `join`, `restore` and `leave`: pure functions from `HostFacts` to steps.
//
// Owner thread: none. All types are values, and the module does no I/O. `MartletHost` collects the facts, and
// `MartletHostSteps` runs the steps.
//
// Invariants:
// - A command is planned before its first step, so a refusal normally changes nothing. The exception is `Step.setUp`,
//   which plans `setup` on the facts of that later moment, and can refuse after the host has changed.
// - If a plan is interrupted after any step, a rerun of the command reaches the same result. The marker (`Unfinished`)
//   records what the other files cannot show.
// - The user's flags survive an interruption (`HostFile.request`). Consents such as `--afresh` do not.
// - No step deletes data.
// - k3s uses Martlet exactly while `HostFile.k3sTLS` exists. So an import writes that file last, and an export removes
//   it only afterwards.
// - `join` and `restore` bring the data and the secrets, and leave the rest to the plan of `setup`.
// - A plan's four lists follow from the effects of its steps (`Step.effect`). No plan places the point of no return.
// - A plan that starts k3s ends with the check that it serves the cluster which the plan has named.

/// What a command will do on this host.
package struct HostPlan: Equatable, Sendable {
    /// The plan in words.
    package var summary: [Line] = []
    /// What the user must agree to; nil if nothing is stopped or given up.
    package var question: String?
    /// True if only a person can agree, and `--yes` cannot.
    package var needsPerson = false
    /// All steps, in order. The four lists below are its consecutive parts.
    package var steps: [Step] = []

    /// The steps that look for obstacles. If one fails, nothing has changed.
    package var check: ArraySlice<Step> { steps[..<changeStart] }
    /// The steps that are undone if one of them fails.
    package var change: ArraySlice<Step> { steps[changeStart..<commitStart] }
    /// The steps from the first irreversible one on. After a failure, the command can only go forward.
    package var commit: ArraySlice<Step> { steps[commitStart..<verifyStart] }
    /// The steps that check the outcome, report it, and remove the marker.
    package var verify: ArraySlice<Step> { steps[verifyStart...] }

    private var changeStart: Int {
        steps[..<commitStart].firstIndex { $0.effect == .reversible } ?? commitStart
    }

    private var commitStart: Int { steps.firstIndex { $0.effect == .irreversible } ?? verifyStart }

    private var verifyStart: Int {
        let earliest = steps.lastIndex { $0.effect == .irreversible } ?? steps.startIndex
        return steps[earliest...].firstIndex { $0.effect == .verifies } ?? steps.endIndex
    }

    /// The steps, with those of the second half of `join` and `restore`.
    var foreseenSteps: [Step] {
        steps.flatMap { step -> [Step] in
            if case .setUp(_, let expected) = step, !expected.isEmpty { expected } else { [step] }
        }
    }

    /// The foreseen steps in words.
    package func texts(on layout: HostLayout) -> [String] { foreseenSteps.compactMap { $0.text(on: layout) } }

    /// Adds a line to the summary.
    mutating func tell(_ topic: String, _ text: String) { summary.append(Line(topic, text)) }
}

/// A line of output.
package struct Line: Equatable, Sendable, CustomStringConvertible {
    package let topic: String
    package let text: String
    /// The sentence that a script gets among the warnings; nil if the line is no warning.
    package let warning: String?

    package init(_ topic: String, _ text: String, warning: String? = nil) {
        self.topic = topic
        self.text = text
        self.warning = if topic == "warning" { text } else { warning }
    }

    package var description: String {
        topic.isEmpty ? text : topic + String(repeating: " ", count: max(1, 9 - topic.count)) + text
    }
}

/// The reason why there is no plan, with its remedy.
package struct PlanRefusal: Error, Equatable, CustomStringConvertible {
    package let description: String
    /// A question that the user can confirm instead of giving `--afresh` or `--no-afresh`. It names the data that is
    /// moved aside.
    package var offer: Offer?
    /// The plan in words, if the user should see it before fixing the cause.
    package var summary: [Line] = []
    /// Steps that change nothing, and must pass before the user may follow the remedy.
    package var checks: [Step] = []

    package struct Offer: Equatable, Sendable {
        package let question: String
        package let startsAfresh: Bool
    }

    package init(_ description: String) { self.description = description }
}
