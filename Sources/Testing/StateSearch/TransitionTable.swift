/// Caches the transitions of a model. One state of a member is part of many states of the system, and the member's code
/// has to run only once for each pair of such a state and an event.
final class TransitionTable {
    private let model: any SearchModel
    private(set) var events: [EventTraits] = []
    /// For each state, the number of the part that the checks read.
    private(set) var checkedParts: [Int] = []
    /// For each state, the messages that have been found to be spent.
    private(set) var spent: [EventSet] = []
    /// For each state, the repeating events that have been found to leave it unchanged.
    private(set) var silent: [EventSet] = []

    private var transitions: [Transition] = []
    /// Positions in `transitions`, by state and event; -1 if the event has not been tried.
    private var positions: [[Int32]] = []

    init(_ model: any SearchModel, states: [Int], events: [Int]) {
        self.model = model
        grow(toState: states.max() ?? 0, event: events.max() ?? 0)
    }

    func transition(from state: Int, by event: Int) -> Transition {
        while positions[state].count <= event { positions[state].append(-1) }
        let position = Int(positions[state][event])
        if position >= 0 { return transitions[position] }

        let transition = model.transition(from: state, by: event)
        positions[state][event] = Int32(transitions.count)
        transitions.append(transition)

        if transition.isSpent { spent[state].insert(event) }
        if transition.state == state, events[event].repeats { silent[state].insert(event) }
        grow(toState: transition.state, event: transition.sent.max() ?? 0)
        return transition
    }

    private func grow(toState state: Int, event: Int) {
        while events.count <= event { events.append(model.traits(ofEvent: events.count)) }

        while positions.count <= state {
            checkedParts.append(model.checkedPart(ofState: positions.count))
            spent.append(EventSet())
            silent.append(EventSet())
            positions.append([])
        }
    }
}
