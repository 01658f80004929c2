import Testing

@testable import MartletServer

/// Tests when freed memory is returned to the system.
struct HeapTrimmingTests {
    private static let second: UInt64 = 1_000_000_000

    @Test func freeMemoryIsWorthALookWhenItIsMuch() {
        let slack = HeapTrimPacing.slackBytesMin
        #expect(!HeapTrimPacing.isWorthwhile(residentBytes: slack + 1000, inUseBytes: 1000))
        #expect(HeapTrimPacing.isWorthwhile(residentBytes: slack + 1001, inUseBytes: 1000))

        // In a large heap, a small free part is normal.
        #expect(!HeapTrimPacing.isWorthwhile(residentBytes: 1100 << 20, inUseBytes: 1000 << 20))
        #expect(HeapTrimPacing.isWorthwhile(residentBytes: 600 << 20, inUseBytes: 10 << 20))
    }

    @Test func looksWithoutUseBecomeRare() {
        var pacing = HeapTrimPacing(now: 0)
        #expect(!pacing.isDue(now: Self.second))
        #expect(pacing.isDue(now: 2 * Self.second))

        var now = 2 * Self.second
        var pauses: [UInt64] = []
        for _ in 0..<8 {
            pacing.looked(.init(checkNanoseconds: 0, freedBytes: 0), now: now)
            pauses.append(pacing.patience(now: now))
            now += pauses.last!
        }
        #expect(pauses == pauses.sorted())
        #expect(pauses.last == HeapTrimPacing.pauseMax)

        pacing.looked(.init(checkNanoseconds: 0, freedBytes: 500 << 20), now: now)
        #expect(pacing.patience(now: now) == HeapTrimPacing.pauseMin)

        // After an expensive check the next one comes much later.
        pacing.looked(.init(checkNanoseconds: Self.second / 10), now: now)
        #expect(pacing.patience(now: now) == 200 * Self.second)
    }
}
