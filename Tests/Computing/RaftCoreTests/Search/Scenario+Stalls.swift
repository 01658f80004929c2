import MartletPrimitives
import MartletRaftCore

extension Scenario {
    /// In these scenarios a member applies entries that its own disk lacks.
    static let stalls: [Scenario] = [
        Scenario(
            name: "stalled-follower", slowDisks: [3],
            preparation: firstLeader + [.event(1, .proposes("a"))],
            events: [Event(3, .persistsStore), Event(3, .crashes)],
            deepEvents: [Event(2, .timesOut)],
            goals: [.appliesAhead(3)]),
        Scenario(
            name: "stalled-leader", slowDisks: [1],
            preparation: firstLeader + [.event(1, .proposes("a"))],
            events: [Event(1, .persistsStore), Event(1, .crashes)],
            deepEvents: [Event(1, .timesOut)],
            goals: [.appliesAhead(1)]),
        // Member 1 has a synced and an unsynced entry, and the next leader replaces both.
        Scenario(
            name: "stalled-old-leader", slowDisks: [1],
            preparation: firstLeader + [
                .event(1, .proposes("a")), .event(1, .syncs), .event(1, .proposes("b")), .loseMessages,
                .elect(2, by: [3]), .event(2, .proposes("c")), .settle([2, 3]),
            ],
            events: [Event(1, .persistsStore), Event(1, .tearsWrite)],
            deepEvents: [Event(1, .reads)],
            goals: [.appliesAhead(1)]),
        Scenario(
            name: "stalled-removal", slowDisks: [3],
            preparation: firstLeader + [.event(1, .proposes("a")), .event(1, .removes(2))],
            events: [Event(3, .crashes)],
            deepEvents: [Event(3, .persistsStore)],
            goals: [.appliesAhead(3)]),
    ]
}
