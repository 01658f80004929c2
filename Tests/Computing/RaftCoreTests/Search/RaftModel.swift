import MartletPrimitives
import MartletStateSearch

@testable import MartletRaftCore

/// Gives equal values the same number, counting from 0.
struct Numbering<Value: Hashable> {
    private(set) var values: [Value] = []
    private var numbers: [Value: Int] = [:]

    mutating func number(of value: Value) -> Int {
        if let number = numbers[value] { return number }

        numbers[value] = values.count
        values.append(value)
        return values.count - 1
    }
}

/// Presents the members of a scenario to the search. Every transition runs the real `Raft`.
final class RaftModel: SearchModel {
    /// What a transition shows to a client or an operator.
    private struct Output: Hashable {
        var member: Int
        var beginsRead: Bool
        /// The lowest read index that the member has obtained.
        var readIndex: LogIndex?
        /// The error for which a real member would stop, or give up its log.
        var contradiction: RaftError?

        var isEmpty: Bool { !beginsRead && readIndex == nil && contradiction == nil }
    }

    /// A leader starts a round for each repetition of a forwarded read, so rounds and waiting reads need a bound.
    private static let readsMax = 2

    private let scenario: Scenario
    private(set) var missedGoals: [Scenario.Goal]
    /// The pairs of a member's state and an event that were not followed, because the result exceeds a bound.
    private(set) var droppedSteps = (longLog: 0, manyReads: 0)
    private var events: [Event] = []
    private var deliveries: [Message: Int] = [:]
    /// The member in each state. It never changes, because events happen to a copy.
    private var members: [SearchMember] = []
    private var states = Numbering<StateKey>()
    private var checkedParts = Numbering<StateKey>()
    private var outputs = Numbering<Output>()
    private var observations = Numbering<Observations>()

    init(_ scenario: Scenario) {
        let readers = scenario.events.filter { $0.input == .reads }
        precondition(Set(readers).count == readers.count, "a member reads at most once")

        self.scenario = scenario
        missedGoals = scenario.goals
    }

    /// Runs the scenario's preparation, and returns the search that begins there.
    func makeSearch(reduction: Search.Reduction = .spentMessages) throws -> Search {
        let cluster = try PreparedCluster(scenario)
        _ = observations.number(of: cluster.observations)

        var first = scenario.events
        first += (1...cluster.members.count).map { Event($0, .ticks) }
        first += scenario.slowDisks.map { Event($0, .syncs) }
        first += scenario.slowStateMachines.map { Event($0, .applies) }

        let possible = first.map(add) + deliveries(of: cluster.inFlight)
        return Search(self, states: cluster.members.map(state), events: possible, reduction: reduction)
    }

    func history(of search: Search) -> [Event] { search.history().map { events[$0] } }

    // MARK: SearchModel

    func traits(ofEvent number: Int) -> EventTraits {
        let event = events[number]
        return EventTraits(member: event.member, repeats: event.repeats, restartsMember: event.restartsMember)
    }

    func transition(from oldState: Int, by number: Int) -> Transition {
        let event = events[number]
        var member = members[oldState].copy()
        var output = Output(member: event.member, beginsRead: event.input == .reads)
        do {
            try member.handle(event.input, in: scenario)
        } catch {
            if error.isContradiction { output.contradiction = error }
        }

        let node = member.node
        let reads = max(node.raft.reads.count, Int(node.raft.reads.lastRound))
        guard node.raft.lastIndex.rawValue <= scenario.indexMax else {
            droppedSteps.longLog += 1
            return Transition(to: oldState)
        }
        guard reads <= Self.readsMax else {
            droppedSteps.manyReads += 1
            return Transition(to: oldState)
        }

        noteGoals(of: event.member, from: members[oldState].node, to: node)
        output.readIndex = node.readStates.map { $0.index }.min()

        let newState = state(of: member)
        var transition = Transition(to: newState)
        transition.sent = deliveries(of: node.outgoing.map { $0.message })
        transition.output = output.isEmpty ? nil : outputs.number(of: output)
        transition.isSpent = newState == oldState && output.isEmpty && isSpent(event, at: node)
        return transition
    }

    func checkedPart(ofState state: Int) -> Int {
        checkedParts.number(of: StateKey(checkedPartOf: members[state].node))
    }

    func check(_ states: [Int], observations number: Int) throws(Violation) -> Int {
        var observed = observations.values[number]
        try observed.check(states.map { members[$0].node }, for: scenario.guarantees)
        return observations.number(of: observed)
    }

    func check(output outputNumber: Int, observations number: Int) throws(Violation) -> Int {
        let output = outputs.values[outputNumber]
        if let error = output.contradiction, scenario.guarantees != .logMatching {
            throw Violation(description: "a sound member stops: \(error)")
        }

        var observed = observations.values[number]
        if output.beginsRead { observed.readIndexMin[output.member] = observed.checker.committedMax }
        if let index = output.readIndex {
            guard let least = observed.readIndexMin[output.member], index >= least else {
                throw Violation(description: "a read is stale")
            }
        }
        return output.beginsRead ? observations.number(of: observed) : number
    }

    // MARK: Helpers

    /// Gives an event a new number, so that a scenario can list the same event twice.
    private func add(_ event: Event) -> Int {
        events.append(event)
        return events.count - 1
    }

    private func state(of member: SearchMember) -> Int {
        let state = states.number(of: StateKey(member, number: delivery))
        if state == members.count { members.append(member) }
        return state
    }

    /// Returns the event that delivers a message.
    private func delivery(of message: Message) -> Int {
        if let event = deliveries[message] { return event }

        let event = add(Event(Int(message.to.rawValue), .receives(message)))
        deliveries[message] = event
        return event
    }

    /// Returns the deliveries of those messages that do not use a cut link.
    private func deliveries(of messages: [Message]) -> [Int] {
        messages.filter { !scenario.cutLinks.contains([Int($0.from.rawValue), Int($0.to.rawValue)]) }.map(delivery)
    }

    private func noteGoals(of member: Int, from old: TestNode, to new: TestNode) {
        missedGoals.removeAll { goal in
            switch goal {
            case .commits(member): new.raft.role == .leader && new.raft.commit > old.raft.commit
            case .campaigns(member): new.raft.role == .candidate
            case .recovers(member): old.raft.isRecovering && !new.raft.isRecovering
            case .appliesAhead(member): new.raft.applied > new.raft.durableIndex
            case .reads(member): !new.readStates.isEmpty
            default: false
            }
        }
    }

    /// Returns whether a message that has just left its receiver unchanged is too late, and not too early. A rejected
    /// append may fit later, and an old acknowledgement matters again when the leader sets a fence.
    private func isSpent(_ event: Event, at node: TestNode) -> Bool {
        guard case .receives(let message) = event.input else { return false }

        switch message.type {
        case .append, .heartbeat: return !node.outgoing.contains { $0.message.reject }
        case .appendResponse, .heartbeatResponse: return message.term < node.raft.term || node.raft.role != .leader
        case .voteResponse: return message.term < node.raft.term || node.raft.role == .leader
        default: return false
        }
    }
}
