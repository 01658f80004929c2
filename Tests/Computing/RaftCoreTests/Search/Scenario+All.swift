import MartletPrimitives
import MartletRaftCore

/// The scenarios of the search. docs/internals/raft.md lists them with their numbers of states.
extension Scenario {
    static let all: [Scenario] = elections + membership + recoveries + pairs + reads + stalls + brokenAssumptions

    /// Member 1 leads term 1, and all three members have applied its first entry.
    static let firstLeader: [Step] = [.event(1, .timesOut), .settle([1, 2, 3])]

    /// Member 2 has won term 2 by the vote of member 3. Member 1 still believes that it leads.
    private static let deposedLeader: [Step] = firstLeader + [.elect(2, by: [3])]

    /// Member 1 leads two voters, and both have applied the pair record.
    private static let settledPair: [Step] = [
        .event(1, .timesOut), .settle([1, 2]), .event(1, .recordsPair), .settle([1, 2]),
    ]

    private static let elections: [Scenario] = [
        Scenario(
            name: "election",
            events: [Event(1, .timesOut), Event(2, .timesOut)],
            deepEvents: [Event(3, .timesOut)],
            goals: [.commits(1), .commits(2)]),
        Scenario(
            name: "two-slow-disks", voters: 2, preVote: true, slowDisks: [1, 2],
            events: [Event(1, .timesOut), Event(2, .timesOut), Event(1, .crashes), Event(2, .tearsWrite)],
            deepEvents: [Event(1, .proposes("a"))],
            goals: [.commits(1), .commits(2)]),
        Scenario(
            name: "voter-crashes", slowDisks: [3], cutLinks: [[1, 2]],
            events: [Event(1, .timesOut), Event(2, .timesOut), Event(3, .crashes), Event(3, .forgetsLeader)],
            deepEvents: [Event(2, .timesOut), Event(1, .proposes("a"))],
            goals: [.commits(1), .commits(2)]),
        Scenario(
            name: "candidate-crashes", slowDisks: [1],
            preparation: [
                .event(1, .timesOut), .deliver(from: 1, to: 2), .deliver(from: 1, to: 3), .deliver(from: 2, to: 1),
                .deliver(from: 3, to: 1), .deliver(from: 1, to: 2), .deliver(from: 2, to: 1), .event(1, .proposes("a")),
                .event(1, .crashes),
            ],
            events: [Event(1, .timesOut), Event(1, .proposes("b"))],
            deepEvents: [Event(1, .crashes)],
            goals: [.commits(1)]),
        Scenario(
            name: "late-votes", preVote: true, cutLinks: [[1, 2]],
            events: [Event(1, .timesOut), Event(1, .timesOut), Event(2, .timesOut)],
            deepEvents: [Event(2, .timesOut)],
            goals: [.commits(1), .commits(2)]),
        // Members 1 and 3 have different entries at index 2, and member 1 leads again.
        Scenario(
            name: "figure-8", sendsSingleEntries: true, cutLinks: [[1, 3]],
            preparation: firstLeader + [
                .event(1, .proposes("a")), .elect(3, by: [2]), .event(1, .crashes), .event(3, .crashes),
                .event(1, .timesOut), .loseMessages, .elect(1, by: [2]),
            ],
            events: [Event(3, .timesOut), Event(3, .timesOut)],
            deepEvents: [Event(2, .timesOut)],
            goals: [.commits(1), .commits(3)]),
        // Member 1 has an entry at index 2 that is not the committed one.
        Scenario(
            name: "refused-vote", preVote: true,
            preparation: deposedLeader + [
                .event(1, .proposes("a")), .event(1, .crashes), .settle([2, 3]), .loseMessages,
            ],
            events: [Event(1, .timesOut)],
            deepEvents: [Event(2, .removes(2))],
            goals: [.commits(1)]),
    ]

    private static let membership: [Scenario] = [
        Scenario(
            name: "two-removals", slowStateMachines: [2], cutLinks: [[1, 3]],
            preparation: firstLeader + [.event(1, .removes(3))],
            events: [Event(1, .removes(2)), Event(1, .proposes("a")), Event(2, .timesOut)],
            deepEvents: [Event(2, .crashes)],
            goals: [.commits(1), .commits(2)]),
        Scenario(
            name: "torn-removal", slowDisks: [2], cutLinks: [[1, 3]],
            preparation: firstLeader + [.event(1, .removes(3)), .settle([1, 2]), .event(1, .removes(2))],
            events: [Event(2, .tearsWrite), Event(2, .crashes), Event(2, .timesOut), Event(1, .proposes("a"))],
            deepEvents: [Event(3, .timesOut)],
            goals: [.commits(1), .commits(2)]),
        Scenario(
            name: "leader-leaves", voters: 2, preVote: true, slowStateMachines: [1, 2],
            preparation: [.event(1, .timesOut), .settle([1, 2])],
            events: [Event(1, .removes(1)), Event(1, .proposes("a")), Event(2, .timesOut)],
            deepEvents: [Event(2, .timesOut), Event(1, .reads)],
            goals: [.commits(2)]),
        Scenario(
            name: "promotion", voters: 2, learners: 1,
            preparation: firstLeader,
            events: [Event(1, .promotes(3)), Event(3, .timesOut)],
            deepEvents: [Event(2, .timesOut)],
            goals: [.commits(3)]),
    ]

    private static let recoveries: [Scenario] = [
        // The acknowledgement of member 3 is in flight, and member 2 lacks the entry.
        Scenario(
            name: "forgotten-entry",
            preparation: firstLeader + [.event(1, .proposes("a")), .deliver(from: 1, to: 3), .event(3, .losesLog)],
            events: [Event(2, .timesOut)],
            deepEvents: [Event(3, .timesOut)],
            goals: [.recovers(3), .commits(2)]),
        Scenario(
            name: "forgotten-vote", cutLinks: [[1, 2]],
            preparation: firstLeader,
            events: [Event(2, .timesOut), Event(3, .losesLog), Event(3, .reads)],
            deepEvents: [Event(3, .persistsStore)],
            goals: [.commits(2), .reads(3)]),
        Scenario(
            name: "leader-loses-log",
            preparation: firstLeader,
            events: [Event(1, .losesLog), Event(2, .timesOut)],
            deepEvents: [Event(1, .persistsStore)],
            goals: [.recovers(1)]),
        Scenario(
            name: "second-loss", indexMax: 3,
            preparation: firstLeader + [
                .event(3, .losesLog), .event(1, .ticks), .settle([1, 2, 3]), .event(1, .ticks), .settle([1, 2, 3]),
            ],
            events: [Event(3, .losesLog)],
            deepEvents: [Event(2, .losesLog)],
            goals: [.recovers(3)]),
        Scenario(
            name: "recovery-and-removal",
            preparation: firstLeader,
            events: [Event(3, .losesLog), Event(1, .removes(2))],
            deepEvents: [Event(2, .timesOut)],
            goals: [.recovers(3)]),
        Scenario(
            name: "recovery-and-promotion", voters: 2, learners: 1,
            preparation: settledPair + [.settle([1, 2, 3]), .event(2, .losesLog)],
            events: [Event(1, .promotes(3))],
            deepEvents: [Event(3, .timesOut)],
            goals: [.recovers(2)]),
        Scenario(
            name: "learner-recovers", voters: 2, learners: 1,
            preparation: settledPair + [.settle([1, 2, 3]), .event(3, .losesLog)],
            events: [Event(1, .promotes(3))],
            deepEvents: [Event(3, .timesOut)],
            goals: [.recovers(3)]),
        // The copy of member 1 has an entry that the next leader has replaced.
        Scenario(
            name: "recovery-on-old-log",
            preparation: deposedLeader + [.event(1, .proposes("a")), .event(1, .copiesLog)],
            events: [Event(1, .recoversOnCopy)],
            deepEvents: [Event(1, .timesOut)],
            goals: [.recovers(1)]),
        // The vote of member 3 for member 5 is in flight. Member 4 decides between that campaign and the fence.
        Scenario(
            name: "five-voters", voters: 5, preVote: true, cutLinks: [[1, 5], [2, 5]],
            preparation: [
                .event(1, .timesOut), .settle([1, 2, 3, 4, 5]), .event(5, .timesOut), .deliver(from: 5, to: 3),
                .deliver(from: 5, to: 4), .deliver(from: 3, to: 5), .deliver(from: 4, to: 5), .deliver(from: 5, to: 3),
                .event(3, .losesLog),
            ],
            events: [Event(5, .timesOut)],
            deepEvents: [Event(1, .reads)],
            goals: [.recovers(3)]),
    ]

    private static let pairs: [Scenario] = [
        Scenario(
            name: "pair", voters: 2,
            preparation: settledPair,
            events: [Event(1, .proposes("a")), Event(1, .losesDisk), Event(2, .timesOut)],
            deepEvents: [Event(1, .timesOut), Event(1, .reads)],
            goals: [.recovers(1), .commits(2)]),
        Scenario(
            name: "pair-loses-both", voters: 2, guarantees: .allButDurability,
            preparation: settledPair,
            events: [Event(1, .losesLog), Event(2, .losesLog), Event(2, .timesOut)],
            deepEvents: [Event(1, .timesOut)],
            goals: [.recovers(1), .recovers(2)]),
        Scenario(
            name: "three-become-two", slowStateMachines: [1], cutLinks: [[2, 3]],
            preparation: firstLeader + [
                .event(1, .removes(3)), .deliver(from: 1, to: 2), .deliver(from: 2, to: 1), .deliver(from: 1, to: 2),
            ],
            events: [Event(1, .proposes("a")), Event(1, .losesLog), Event(2, .timesOut)],
            deepEvents: [Event(1, .recordsPair)],
            goals: [.commits(1), .commits(2)]),
        Scenario(
            name: "two-become-three", voters: 2, learners: 1, cutLinks: [[2, 3]],
            preparation: settledPair + [.settle([1, 2, 3]), .event(1, .promotes(3))],
            events: [Event(1, .proposes("a")), Event(1, .losesLog), Event(2, .timesOut)],
            deepEvents: [Event(3, .timesOut)],
            goals: [.recovers(1)]),
        // Member 2 has stored the pair record in a torn write, and acknowledged it after the restart.
        Scenario(
            name: "torn-pair-record", slowDisks: [2], cutLinks: [[1, 3]],
            preparation: firstLeader + [
                .event(1, .removes(3)), .settle([1, 2]), .event(1, .recordsPair), .deliver(from: 1, to: 2),
                .event(2, .tearsWrite), .event(1, .ticks), .settle([1, 2]), .loseMessages,
                .event(2, .crashes),
            ],
            events: [Event(2, .timesOut), Event(2, .losesLog)],
            deepEvents: [Event(1, .proposes("a"))],
            goals: [.recovers(2)]),
    ]

    private static let reads: [Scenario] = [
        Scenario(
            name: "read-in-transfer",
            preparation: firstLeader + [.event(1, .proposes("a")), .deliver(from: 1, to: 2)],
            events: [Event(1, .transfers(to: 2)), Event(3, .reads)],
            deepEvents: [Event(1, .reads)],
            goals: [.reads(3), .commits(2)]),
        Scenario(
            name: "read-at-old-leader", learners: 1, cutLinks: [[1, 2], [2, 4]],
            preparation: [.event(1, .timesOut), .settle([1, 2, 3, 4])],
            events: [Event(2, .timesOut), Event(1, .reads), Event(4, .reads)],
            deepEvents: [Event(3, .reads)],
            goals: [.reads(1), .reads(4), .commits(2)]),
        Scenario(
            name: "read-in-removal", slowStateMachines: [1],
            preparation: firstLeader + [.event(1, .removes(3)), .deliver(from: 1, to: 2)],
            events: [Event(2, .timesOut), Event(3, .reads)],
            deepEvents: [Event(1, .reads)],
            goals: [.reads(3), .commits(2)]),
    ]

    private static let brokenAssumptions: [Scenario] = [
        // Members 1 and 2 have forgotten term 1, of which member 3 has an entry.
        Scenario(
            name: "forgotten-term", guarantees: .logMatching,
            preparation: firstLeader + [
                .event(1, .proposes("a")), .settle([1, 2, 3]), .event(1, .startsOnOldCopy(termStep: 5)),
                .event(2, .startsOnOldCopy(termStep: 9)),
            ],
            events: [Event(1, .timesOut), Event(1, .proposes("b"))],
            deepEvents: [Event(3, .timesOut)],
            goals: [.commits(1)]),
        // Member 3 has an entry of term 9. The others have forgotten that term, and committed another entry in term 1.
        Scenario(
            name: "other-history",
            preparation: [
                .event(3, .startsOnOldCopy(termStep: 9)), .elect(3, by: [2]), .event(3, .crashes), .loseMessages,
                .event(2, .startsOnOldCopy(termStep: 1)), .event(1, .timesOut), .settle([1, 2]),
            ],
            events: [Event(3, .timesOut), Event(2, .timesOut)],
            deepEvents: [Event(3, .timesOut)],
            goals: [.campaigns(3), .commits(2)]),
        // Only member 1 still has the committed entry 2, and member 3 has heard of its log.
        Scenario(
            name: "accepted-loss",
            preparation: firstLeader + [
                .event(1, .proposes("a")), .settle([1, 3]), .event(1, .crashes), .event(3, .losesLog), .loseMessages,
                .event(3, .acceptsLoss(longest: EntryID(term: Term(1), index: LogIndex(2)))),
            ],
            events: [Event(1, .timesOut), Event(2, .timesOut)],
            deepEvents: [Event(3, .timesOut)],
            goals: [.commits(1)]),
        // Member 2 went on alone while member 1 was switched off, and has then lost its disk.
        Scenario(
            name: "forced-partner", voters: 2, guarantees: .allButDurability,
            preparation: settledPair + [
                .event(1, .persistsStore), .event(2, .forcesNewCluster), .event(2, .timesOut), .event(2, .losesDisk),
                .event(1, .crashes),
            ],
            events: [Event(1, .timesOut), Event(1, .timesOut), Event(2, .crashes)],
            goals: [.campaigns(1)]),
    ]
}
