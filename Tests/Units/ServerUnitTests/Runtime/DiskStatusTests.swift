import Synchronization
import Testing

@testable import MartletServer

@Suite struct DiskStatusTests {
    private let second: UInt64 = 1_000_000_000
    private let disks = DiskStatus()

    @Test func sleepingThreadsAreNoStall() {
        #expect(!disks.isStoreStalled(now: 1000 * second))
        #expect(disks.busyNanoseconds(now: 1000 * second) == 0)
    }

    @Test func slowCommitIsNoStall() {
        disks.storeBusySince.store(100 * second, ordering: .relaxed)

        #expect(!disks.isStoreStalled(now: 159 * second))
        #expect(disks.busyNanoseconds(now: 159 * second) == 0)
    }

    @Test func commitStallsAfterAMinute() {
        disks.storeBusySince.store(100 * second, ordering: .relaxed)

        #expect(disks.isStoreStalled(now: 160 * second))
        #expect(disks.busyNanoseconds(now: 160 * second) == 60 * second)
    }

    @Test func operationOfTheLogCountsFromItsStart() {
        disks.logBusySince.store(100 * second, ordering: .relaxed)

        #expect(disks.busyNanoseconds(now: 99 * second) == 0)
        #expect(disks.busyNanoseconds(now: 102 * second) == 2 * second)
    }
}
