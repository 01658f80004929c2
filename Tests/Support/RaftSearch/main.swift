// The program of scripts/raft-search. Without arguments, it lists the scenarios. With `SCENARIO [deep] [exact]`, it
// searches one, and prints the number of states, or a violation and its history. A violation has the exit code 1.

import Glibc
import MartletPrimitives
import MartletStateSearch

func report(_ violation: String, after history: [Event]) -> Never {
    print(violation)
    for event in history { print("    \(event)") }
    exit(1)
}

func explore(_ scenario: Scenario, reduction: Search.Reduction) throws {
    nonisolated(unsafe) let model = RaftModel(scenario)
    nonisolated(unsafe) let search = try model.makeSearch(reduction: reduction)
    reportViolation = { report($0, after: model.history(of: search)) }

    do {
        try search.run()
    } catch {
        report(error.description, after: model.history(of: search))
    }

    let dropped = model.droppedSteps
    print("\(search.stateCount) states; dropped steps: \(dropped.longLog) for the log, \(dropped.manyReads) for reads")
    if !model.missedGoals.isEmpty {
        print("no history reaches \(model.missedGoals)")
        exit(2)
    }
}

let arguments = CommandLine.arguments.dropFirst()
if let scenario = Scenario.all.first(where: { $0.name == arguments.first }) {
    try explore(
        arguments.contains("deep") ? scenario.deepened : scenario,
        reduction: arguments.contains("exact") ? .exact : .spentMessages)
} else {
    for scenario in Scenario.all { print(scenario.name) }
}
