import MartletFakes
import MartletMVCC
import Testing

@testable import MartletMemberCore

/// Tests when the store returns free pages to the file system.
@Suite struct SpaceReleasingTests {
    private static let second: UInt64 = 1_000_000_000

    private func isPersist(_ step: SpaceReleasing.Step) -> Bool { if case .persist = step { true } else { false } }
    private func isBegin(_ step: SpaceReleasing.Step) -> Bool { if case .begin = step { true } else { false } }
    private func isSlice(_ step: SpaceReleasing.Step) -> Bool { if case .slice = step { true } else { false } }

    /// Runs all slices of a pass that finds no space to release.
    private func finish(_ releasing: inout SpaceReleasing, now: UInt64) throws {
        releasing.begin(hasRoom: true)
        guard case .slice(var pass) = releasing.next(hasRemovals: false, now: now) else {
            Issue.record("no slice")
            return
        }

        try MemoryBackend().releaseSpace(&pass)
        releasing.didSlice(pass, from: now, to: now)
        #expect(releasing.isIdle)
    }

    @Test("Returning space waits for removals, but only for a limited time")
    func waiting() {
        var releasing = SpaceReleasing()
        #expect(releasing.isIdle)
        #expect(releasing.patienceMilliseconds(now: 0) == .max)

        releasing.startForCallers(now: 0)
        #expect(!releasing.isIdle)
        #expect(isPersist(releasing.next(hasRemovals: true, now: 2 * Self.second)))
        #expect(isBegin(releasing.next(hasRemovals: false, now: 1)))
        #expect(isBegin(releasing.next(hasRemovals: true, now: SpaceReleasing.patience)))
    }

    @Test("After each slice there is a pause as long as the slice")
    func slices() throws {
        var releasing = SpaceReleasing()
        releasing.startForCallers(now: 0)
        releasing.begin(hasRoom: true)
        guard case .slice(var pass) = releasing.next(hasRemovals: true, now: 10) else {
            Issue.record("no slice")
            return
        }

        releasing.didSlice(pass, from: 10, to: 40)
        #expect(!isSlice(releasing.next(hasRemovals: false, now: 69)))
        #expect(releasing.patienceMilliseconds(now: 40) == 1)
        #expect(isSlice(releasing.next(hasRemovals: false, now: 70)))

        // After a very long slice the pause is limited.
        releasing.didSlice(pass, from: 0, to: 5 * Self.second)
        #expect(isSlice(releasing.next(hasRemovals: false, now: 5 * Self.second + SpaceReleasing.restMax)))
        #expect(!releasing.takesCallers)

        try MemoryBackend().releaseSpace(&pass)
        #expect(pass.isFinished)
        releasing.didSlice(pass, from: 0, to: 1)
        #expect(releasing.isIdle)
        #expect(releasing.takesCallers)
    }

    @Test("On a full disk a pass starts automatically at intervals")
    func byItself() throws {
        var releasing = SpaceReleasing()
        let sizes = BackendSizes(fileBytes: 100 << 20, inUseBytes: 95 << 20)
        releasing.inspect(BackendSizes(fileBytes: 100 << 20, inUseBytes: 99 << 20), isFull: true, now: 5)
        #expect(releasing.isIdle)
        #expect(!releasing.isCheckDue(now: 6))

        releasing.inspect(sizes, isFull: true, now: 5)
        #expect(!releasing.isIdle)
        #expect(releasing.isUrgent)

        try finish(&releasing, now: 5)
        releasing.inspect(sizes, isFull: true, now: 6)
        #expect(releasing.isIdle)

        releasing.inspect(sizes, isFull: true, now: 5 + SpaceReleasing.ownPeriod)
        #expect(!releasing.isIdle)
    }

    @Test("The space of a file that stays mostly free is returned automatically, and callers come first")
    func excess() throws {
        var releasing = SpaceReleasing()
        let free = BackendSizes(fileBytes: 200 << 20, inUseBytes: 50 << 20)
        let used = BackendSizes(fileBytes: 200 << 20, inUseBytes: 150 << 20)
        let patience = SpaceReleasing.excessPatience

        releasing.inspect(free, isFull: false, now: 0)
        // A busy store uses the free pages again.
        releasing.inspect(used, isFull: false, now: patience - 1)
        releasing.inspect(free, isFull: false, now: patience)
        #expect(releasing.isIdle)

        releasing.inspect(free, isFull: false, now: 2 * patience)
        #expect(!releasing.isIdle)
        #expect(!releasing.isUrgent)

        // An automatic pass does not wait for removals, and its pauses are longer.
        #expect(isBegin(releasing.next(hasRemovals: true, now: 2 * patience)))
        releasing.begin(hasRoom: true)
        guard case .slice(let pass) = releasing.next(hasRemovals: true, now: 2 * patience) else {
            Issue.record("no slice")
            return
        }
        #expect(pass.sliceBytesMax == SpaceRelease.relaxedSliceBytesMax)

        releasing.didSlice(pass, from: 0, to: 10)
        #expect(!isSlice(releasing.next(hasRemovals: false, now: 49)))
        #expect(isSlice(releasing.next(hasRemovals: false, now: 50)))

        releasing.startForCallers(now: 50)
        #expect(releasing.isUrgent)
        #expect(isPersist(releasing.next(hasRemovals: true, now: 50)))
        try finish(&releasing, now: 50)

        // After a pass that returned no space, the next one comes much later.
        releasing.inspect(free, isFull: false, now: 3 * patience)
        try finish(&releasing, now: 3 * patience)
        releasing.inspect(free, isFull: false, now: 5 * patience)
        #expect(releasing.isIdle)

        releasing.inspect(free, isFull: false, now: 3 * patience + SpaceReleasing.excessPeriod)
        #expect(!releasing.isIdle)
    }
}
