import MartletPrimitives
import MartletRaftCore

/// The bounds of one search: a cluster, a prepared state, and the events that may happen from there.
struct Scenario {
    /// A step towards the prepared state. Messages that no step delivers or loses are in flight when the search begins.
    enum Step {
        case event(Int, Event.Input)
        /// These members exchange messages, sync and apply until no work is left.
        case settle([Int])
        /// The member times out, and exchanges only votes with these others.
        case elect(Int, by: [Int])
        /// Delivers the messages that are in flight on one link.
        case deliver(from: Int, to: Int)
        case loseMessages
    }

    /// Something that must happen in at least one history. It shows that the scenario reaches its subject.
    enum Goal: Equatable {
        /// The member advances its commit index as a leader.
        case commits(Int)
        case campaigns(Int)
        case recovers(Int)
        case reads(Int)
        case appliesAhead(Int)
    }

    /// The properties that must hold. Some scenarios break an assumption on purpose, and check what is left.
    enum Guarantees {
        case all
        /// All disks that contain a committed entry may be lost.
        case allButDurability
        case logMatching
    }

    var name: String
    /// The members 1 to `voters` are voters, and the next `learners` are learners.
    var voters = 3
    var learners = 0
    var preVote = false
    var sendsSingleEntries = false
    /// The members for which a sync is an event of its own, and which apply ahead of it. The others sync at once.
    var slowDisks: [Int] = []
    /// The members for which applying an entry is an event of its own.
    var slowStateMachines: [Int] = []
    /// The pairs of members that cannot reach each other during the search.
    var cutLinks: [Set<Int>] = []
    /// No log grows beyond this index. Repeated responses of two recoveries would otherwise add fences for ever.
    var indexMax: UInt64 = 8
    var guarantees = Guarantees.all
    var preparation: [Step] = []
    /// Each of these happens at most once, at any moment.
    var events: [Event]
    /// The events that the deep search adds.
    var deepEvents: [Event] = []
    var goals: [Goal]

    var deepened: Scenario {
        var scenario = self
        scenario.events += deepEvents
        return scenario
    }

    func makeCluster() -> TestCluster {
        TestCluster(voters: voters, learners: learners) { options in
            // Without the leader's lease, a candidate can be heard at any moment, as with arbitrary clocks.
            options.checkQuorum = false
            options.electionTicks = 2
            options.preVote = preVote
            options.sendsCommitNotices = true
            if slowDisks.contains(Int(options.id.rawValue)) { options.unsyncedBytesMax = .max }
            if sendsSingleEntries { options.messageBytesMax = 1 }
        }
    }
}
