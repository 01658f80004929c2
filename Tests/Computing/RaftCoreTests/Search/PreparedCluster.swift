import MartletPrimitives
import MartletRaftCore
import MartletStateSearch

/// What the checks remember of a history.
struct Observations: Hashable {
    var checker = SafetyChecker(foundation: .zero)
    /// For each member that has begun its read, the last index that any member had committed by then.
    var readIndexMin: [Int: LogIndex] = [:]

    mutating func check(_ nodes: [TestNode], for guarantees: Scenario.Guarantees) throws(Violation) {
        try SafetyChecker.checkLogMatching(nodes)
        if guarantees != .logMatching { try checker.checkAll(nodes) }
        if guarantees == .all { try checker.checkNothingIsLost(nodes) }
    }
}

/// Runs the preparation of a scenario, which is one fixed history, under the checks of the search.
struct PreparedCluster {
    private let scenario: Scenario
    private(set) var members: [SearchMember]
    private(set) var inFlight: [Message] = []
    private(set) var observations = Observations()

    init(_ scenario: Scenario) throws {
        self.scenario = scenario
        members = scenario.makeCluster().nodes.map { SearchMember(node: $0) }
        for step in scenario.preparation { try run(step) }
    }

    subscript(member: Int) -> TestNode { members[member - 1].node }

    mutating func run(_ step: Scenario.Step) throws {
        switch step {
        case .event(let member, let input):
            try handle(input, at: member)
        case .settle(let group):
            try settle(group, types: MessageType.allCases)
        case .elect(let candidate, let voters):
            try handle(.timesOut, at: candidate)
            try settle([candidate] + voters, types: [.preVote, .preVoteResponse, .vote, .voteResponse])
        case .deliver(let sender, let receiver):
            while try deliverFirst(from: [sender], to: [receiver], types: MessageType.allCases) {}
        case .loseMessages:
            inFlight = []
        }
    }

    private mutating func settle(_ group: [Int], types: [MessageType]) throws {
        repeat {
            for member in group {
                while !self[member].writing.isEmpty { try handle(.syncs, at: member) }
                while !self[member].applying.isEmpty { try handle(.applies, at: member) }
            }
        } while try deliverFirst(from: group, to: group, types: types)
    }

    /// Delivers the oldest such message, and returns false if there is none.
    private mutating func deliverFirst(from senders: [Int], to receivers: [Int], types: [MessageType]) throws -> Bool {
        let position = inFlight.firstIndex {
            senders.contains(Int($0.from.rawValue)) && receivers.contains(Int($0.to.rawValue))
                && types.contains($0.type)
        }
        guard let position else { return false }

        let message = inFlight.remove(at: position)
        try handle(.receives(message), at: Int(message.to.rawValue))
        return true
    }

    private mutating func handle(_ input: Event.Input, at member: Int) throws {
        do {
            try members[member - 1].handle(input, in: scenario)
        } catch {
            if error.isContradiction { throw error }
        }

        inFlight += self[member].outgoing.map { $0.message }
        self[member].outgoing = []
        try observations.check(members.map { $0.node }, for: scenario.guarantees)
    }
}
