import MartletMemberCore
import MartletPrimitives
import Testing

/// Tests when a leader's entries count as stalled. Member 1 of three leads, and a tick is a second.
@Suite struct CommitMonitorTests {
    private struct Leader {
        var watch = CommitMonitor()
        var now: UInt64 = 0

        /// Returns whether the entries are stalled afterwards.
        mutating func pass(
            seconds: Int, commit: UInt64 = 5, durable: UInt64 = 6, leads: Bool = true, hasResponded: Bool = true
        ) -> Bool {
            for _ in 0..<seconds {
                now += 1_000_000_000
                if hasResponded { watch.hear(MemberID(2), now: now) }
                watch.tick(
                    commit: LogIndex(commit), last: LogIndex(durable), isLeader: leads, nanoseconds: 1_000_000_000)
            }
            return watch.isStalled(at: MemberID(1), voters: (1...3).map { MemberID($0) }, now: now)
        }
    }

    @Test func aStallBeginsAfterFiveSecondsAndEndsWithACommit() {
        var leader = Leader()
        let states = [leader.pass(seconds: 5), leader.pass(seconds: 1), leader.pass(seconds: 1, commit: 6)]
        #expect(states == [false, true, false])
    }

    @Test func theTermsOfALeaderAddUp() {
        var leader = Leader()
        let states = [leader.pass(seconds: 4), leader.pass(seconds: 60, leads: false), leader.pass(seconds: 2)]
        #expect(states == [false, false, true])
    }

    @Test func idlenessAndLostMembersAreNoStall() {
        // A stall needs an uncommitted entry and a majority that responds. Responses in the first second of the wait
        // are ignored, and a later response counts for ten seconds.
        var idle = Leader()
        var alone = Leader()
        let states = [
            idle.pass(seconds: 60, durable: 5), alone.pass(seconds: 2), alone.pass(seconds: 6, hasResponded: false),
            alone.pass(seconds: 1), alone.pass(seconds: 10, hasResponded: false),
        ]
        #expect(states == [false, false, false, true, false])
    }
}
