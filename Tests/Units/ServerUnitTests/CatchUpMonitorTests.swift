import MartletPrimitives
import Testing

@testable import MartletServer

/// Tests when a follower counts as catching up.
struct CatchUpMonitorTests {
    /// Returns the verdict after a minute in which the commit index has grown from 1000 by one each second.
    private func isCatchingUp(matchAtSecond match: (UInt64) -> UInt64) -> Bool {
        let follower = MemberID(2)
        var monitor = CatchUpMonitor()
        for second: UInt64 in 0...60 {
            monitor.note(
                [follower: LogIndex(match(second))], commit: LogIndex(1000 + second), now: second * 1_000_000_000)
        }

        return monitor.isCatchingUp(follower, now: 60_000_000_000)
    }

    @Test func aFollowerThatIsBehindAndAdvances() {
        #expect(isCatchingUp { 5 * $0 })
        #expect(isCatchingUp { $0 / 8 })
    }

    @Test func notOneThatKeepsUpOrHasArrived() {
        #expect(!isCatchingUp { 999 + $0 })
        #expect(!isCatchingUp { min(19 * $0, 1000 + $0) })
    }

    @Test func notOneThatHasStopped() {
        #expect(!isCatchingUp { 999 + min($0, 55) })
        #expect(!isCatchingUp { min($0, 30) })
    }
}
