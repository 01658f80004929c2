import MartletMemberCore
import MartletStateMachine
import Testing

/// Tests when alarms about space are raised and cleared.
@Suite struct AlarmMonitorTests {
    private static let second: UInt64 = 1_000_000_000

    @Test("An alarm is raised once, stays for a minimum time, and is cleared when there is room")
    func life() {
        var watch = AlarmMonitor()
        #expect(watch.next(isActive: false, isShort: false, hasRoom: true, now: 0) == nil)
        #expect(watch.next(isActive: false, isShort: true, hasRoom: false, now: 7) == .raise)
        #expect(watch.next(isActive: false, isShort: true, hasRoom: false, now: 8) == nil)

        let raised = Self.second
        #expect(watch.next(isActive: true, isShort: true, hasRoom: false, now: raised) == nil)
        #expect(watch.next(isActive: true, isShort: false, hasRoom: true, now: raised + AlarmMonitor.hold - 1) == nil)
        #expect(watch.next(isActive: true, isShort: false, hasRoom: true, now: raised + AlarmMonitor.hold) == .clear)
        #expect(watch.next(isActive: true, isShort: false, hasRoom: true, now: raised + AlarmMonitor.hold + 1) == nil)
    }

    @Test("An alarm that cannot be proposed is retried at growing intervals")
    func retries() {
        var watch = AlarmMonitor()
        let hour = 3600 * Self.second
        let asked = stride(from: 0, to: hour, by: 100_000_000).filter {
            watch.next(isActive: false, isShort: true, hasRoom: false, now: $0) != nil
        }
        #expect(asked.count < 70)
        #expect(Array(asked.prefix(2)) == [0, AlarmMonitor.retry])

        // A different action is proposed at once.
        #expect(watch.next(isActive: true, isShort: false, hasRoom: false, now: hour) == nil)
        #expect(watch.next(isActive: false, isShort: true, hasRoom: false, now: hour + 1) == .raise)
    }

    @Test("There is room when the last refused write would fit")
    func room() {
        let quota = SpaceQuota(bytes: 53_248)
        #expect(quota.isExceeded(liveBytes: 49_000, growth: 4_360))
        #expect(!quota.hasRoom(liveBytes: 49_000, refusedGrowth: 4_360))
        #expect(quota.hasRoom(liveBytes: 48_000, refusedGrowth: 4_360))
        #expect(!quota.hasRoom(liveBytes: 52_000))
        #expect(quota.hasRoom(liveBytes: 50_000))

        // A write that can never fit does not block smaller ones.
        #expect(quota.hasRoom(liveBytes: 26_000, refusedGrowth: 1 << 20))
        #expect(!quota.hasRoom(liveBytes: 27_000, refusedGrowth: 1 << 20))
        #expect(SpaceQuota(bytes: -1).hasRoom(liveBytes: .max, refusedGrowth: .max))
    }
}
