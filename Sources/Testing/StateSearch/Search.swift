// StateSearch: an exhaustive search through the states of a distributed system. Entry file.
//
// The tests of Raft supply the model (docs/internals/raft.md). The search is a target of its own, because `make test`
// optimises no test target.

/// Explores every order of a model's events, breadth first.
///
/// A message that was sent stays deliverable for ever, which covers loss, duplication and reordering. So more possible
/// events never rule a history out, and two reductions lose no violation:
///
/// - A state is skipped if a known state differs from it only by having more possible events.
/// - An event that repeats and leaves its member unchanged, such as most heartbeats, happens at once. It is "silent".
package final class Search {
    package enum Reduction {
        case off
        /// The two reductions that lose no violation.
        case exact
        /// Also treats states as equal if they differ only in messages that have come too late to change anything.
        /// That is a bound: a later repetition of such a message is tried from only one of those states.
        case spentMessages
    }

    /// One number for each member, and the number of the observations.
    private struct Key: Hashable {
        private var numbers = SIMD8<Int32>()

        var observations: Int {
            get { self[0] }
            set { self[0] = newValue }
        }

        subscript(member: Int) -> Int {
            get { Int(numbers[member]) }
            set { numbers[member] = Int32(newValue) }
        }

        func hash(into hasher: inout Hasher) { withUnsafeBytes(of: numbers) { hasher.combine(bytes: $0) } }
    }

    private struct State {
        var key = Key()
        var possible = EventSet()
    }

    /// How the search has reached a state: by an event, from the state with the number `parent`.
    private struct Origin {
        var parent: Int
        var event: Int
    }

    private struct Visit {
        var number: Int
        var events: EventSet
    }

    private struct TracedEvent {
        var event: Int
        var isSilent: Bool
        /// The deliveries that were not possible before.
        var enabled: [Int]
    }

    private let model: any SearchModel
    private let reduction: Reduction
    private let members: ClosedRange<Int>
    /// The events that restart each member.
    private var restarts: [[Int]] = []
    private let table: TransitionTable
    private var start = State()
    /// The observations after a check, by the observations before it and the checked parts of all members.
    private var checked: [Key: Int] = [:]
    /// The greatest sets of possible events with which each key was reached.
    private var known: [Key: [Visit]] = [:]
    private var origins: [Origin?] = []
    /// The step that is being tried, and the event in it that runs, which may be a silent one.
    private var currentStep: Origin?
    private var currentEvent: Int?

    /// The number of different states of the members and the observations, not counting the network.
    package var stateCount: Int { known.count }

    /// - Parameters:
    ///   - states: the first state of each member, of which there are at most seven. The first observations are number
    ///     0.
    ///   - events: the events that are possible at first.
    package init(_ model: any SearchModel, states: [Int], events: [Int], reduction: Reduction) {
        self.model = model
        self.reduction = reduction
        members = 1...states.count
        table = TransitionTable(model, states: states, events: events)

        for member in members { start.key[member] = states[member - 1] }
        for event in events { start.possible.insert(event) }

        let allRestarts = start.possible.numbers.filter { table.events[$0].restartsMember }
        restarts = members.map { member in allRestarts.filter { table.events[$0].member == member } }
    }

    /// Visits all states. After a violation, `history()` tells how it came about.
    package func run() throws(Violation) {
        var first = start
        try runSilentEvents(in: &first)
        var level = [(number: remember(first), state: first)]

        while !level.isEmpty {
            var nextLevel: [(number: Int, state: State)] = []
            for (number, state) in level {
                for event in steps(from: state) {
                    currentStep = Origin(parent: number, event: event)
                    var next = try successor(of: state, by: event)
                    if isKnown(next) { continue }

                    try runSilentEvents(in: &next, changed: table.events[event].member, since: state.possible)
                    if !isKnown(next) { nextLevel.append((remember(next), next)) }
                }
            }

            // A later state of the same level may have replaced an earlier one.
            level = nextLevel.filter { number, state in known[state.key, default: []].contains { $0.number == number } }
        }
    }

    // MARK: Steps

    /// Returns the possible events without the silent ones, which have run already.
    private func steps(from state: State) -> [Int] {
        var events = state.possible
        if reduction != .off {
            for member in members { events.subtract(table.silent[state.key[member]]) }
        }
        return events.numbers
    }

    /// Returns the checked state after an event.
    private func successor(of state: State, by number: Int) throws(Violation) -> State {
        let member = table.events[number].member
        let repeats = table.events[number].repeats
        let transition = transition(in: state, by: number)

        var next = state
        next.key[member] = transition.state
        for delivery in transition.sent { next.possible.insert(delivery) }
        if !repeats { next.possible.remove(number) }

        if let output = transition.output {
            next.key.observations = try model.check(output: output, observations: next.key.observations)
        }
        if table.checkedParts[transition.state] != table.checkedParts[state.key[member]] {
            next.key.observations = try checkMembers(next.key)
        }
        return next
    }

    /// Runs silent events until they send nothing new. Those in `earlier` have run already, and run again only at the
    /// member that has changed.
    private func runSilentEvents(
        in state: inout State, changed: Int? = nil, since earlier: EventSet = EventSet(),
        willRun: (State, Int) throws(Violation) -> Void = { _, _ in }
    ) throws(Violation) {
        guard reduction != .off else { return }

        var waiting = state.possible.numbers
        while let event = waiting.popLast() {
            let member = table.events[event].member
            guard member == changed || !earlier.contains(event), table.events[event].repeats else { continue }

            try willRun(state, event)
            let transition = transition(in: state, by: event)
            guard transition.state == state.key[member] else { continue }

            if let output = transition.output {
                _ = try model.check(output: output, observations: state.key.observations)
            }
            for delivery in transition.sent where !state.possible.contains(delivery) {
                state.possible.insert(delivery)
                waiting.append(delivery)
            }
        }
    }

    private func transition(in state: State, by event: Int) -> Transition {
        currentEvent = event
        return table.transition(from: state.key[table.events[event].member], by: event)
    }

    // MARK: Known states

    private func covers(_ one: EventSet, _ other: EventSet) -> Bool {
        other.isSubset(of: one) && (reduction != .off || one.isSubset(of: other))
    }

    /// Returns the possible events without the spent messages. No message is spent while its receiver may still
    /// restart.
    private func comparedEvents(of state: State) -> EventSet {
        var events = state.possible
        guard reduction == .spentMessages else { return events }

        for member in members where !restarts[member - 1].contains(where: state.possible.contains) {
            events.subtract(table.spent[state.key[member]])
        }
        return events
    }

    private func isKnown(_ state: State) -> Bool {
        guard let visits = known[state.key] else { return false }

        let events = comparedEvents(of: state)
        return visits.contains { covers($0.events, events) }
    }

    /// Returns the number of the new state.
    private func remember(_ state: State) -> Int {
        let visit = Visit(number: origins.count, events: comparedEvents(of: state))
        known[state.key, default: []].removeAll { covers(visit.events, $0.events) }
        known[state.key, default: []].append(visit)
        origins.append(currentStep)
        return visit.number
    }

    // MARK: Checks

    /// Returns the number of the observations after the check.
    private func checkMembers(_ key: Key) throws(Violation) -> Int {
        var parts = key
        for member in members { parts[member] = table.checkedParts[key[member]] }
        if let result = checked[parts] { return result }

        let result = try model.check(members.map { key[$0] }, observations: key.observations)
        checked[parts] = result
        return result
    }

    // MARK: The history of a violation

    /// Returns the events from the prepared state to the one that ran last. No violation has a history with fewer
    /// events that are not silent. Of the silent events, it lists those whose messages are needed.
    ///
    /// The last event does not run again, so this also works while that event is failing an invariant.
    package func history() -> [Int] {
        guard let lastEvent = currentEvent else { return [] }

        var needed = [lastEvent]
        for traced in trace(until: lastEvent).reversed() {
            if !traced.isSilent || traced.enabled.contains(where: needed.contains) { needed.append(traced.event) }
        }
        return needed.reversed()
    }

    /// Repeats the current path with all its silent events, and stops before `lastEvent` in its last step.
    private func trace(until lastEvent: Int) -> [TracedEvent] {
        var path: [Int] = []
        var origin = currentStep
        while let step = origin {
            path.append(step.event)
            origin = origins[step.parent]
        }

        var trace: [TracedEvent] = []
        var state = start
        while true {
            try? runSilentEvents(in: &state) { (state, event) throws(Violation) in
                if path.isEmpty, event == lastEvent { throw Violation(description: "the trace is complete") }

                let transition = transition(in: state, by: event)
                guard transition.state == state.key[table.events[event].member] else { return }
                let enabled = transition.sent.filter { !state.possible.contains($0) }
                trace.append(TracedEvent(event: event, isSilent: true, enabled: enabled))
            }

            guard path != [lastEvent], let event = path.popLast(), let next = try? successor(of: state, by: event)
            else {
                return trace
            }
            trace.append(TracedEvent(event: event, isSilent: false, enabled: []))
            state = next
        }
    }
}
