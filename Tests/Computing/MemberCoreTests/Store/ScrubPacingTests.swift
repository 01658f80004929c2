import MartletPrimitives
import Testing

@testable import MartletMemberCore

/// A store whose records are checked in the background, in simulated time.
private struct ScrubModel {
    private static let hour: UInt64 = 3600 * 1_000_000_000

    var pacing = ScrubPacing(now: 0)
    /// The number of steps in one pass over the store.
    var steps: Int
    var stepNanoseconds: UInt64 = 10_000_000
    private(set) var now: UInt64 = 0
    private(set) var passes: [UInt64] = []
    private(set) var busyNanoseconds: UInt64 = 0
    private(set) var wakeUps = 0
    private var stepsDone = 0

    init(steps: Int) { self.steps = steps }

    mutating func run(hours: UInt64) {
        while now < hours * Self.hour {
            now += max(1, pacing.patience(now: now))
            wakeUps += 1
            guard pacing.isDue(now: now) else { continue }

            if stepsDone == 0 { passes.append(now) }
            let start = now
            now += stepNanoseconds
            busyNanoseconds += stepNanoseconds

            stepsDone = (stepsDone + 1) % steps
            let cursor = stepsDone == 0 ? nil : Revision(main: Int64(stepsDone))
            pacing.stepped(to: cursor, from: start, to: now)
        }
    }
}

/// Tests how often and how fast the store is verified in the background.
@Suite struct ScrubPacingTests {
    @Test("A small store is read a few times a day", arguments: [1, 10, 1000])
    func smallStore(steps: Int) {
        var model = ScrubModel(steps: steps)
        model.run(hours: 240)

        #expect((39...40).contains(model.passes.count))
        #expect(model.passes[0] == ScrubPacing.passPeriod, "opening the store has verified it")
        for (one, next) in zip(model.passes, model.passes.dropFirst()) {
            #expect(next - one >= ScrubPacing.passPeriod)
        }
        #expect(model.wakeUps <= (model.passes.count + 1) * steps)
    }

    @Test("A store that the start has not verified is read at once, and faster")
    func firstPass() {
        var model = ScrubModel(steps: 100_000)
        model.pacing = ScrubPacing(now: 0, isVerified: false)
        model.run(hours: 1)
        #expect(model.passes.first == ScrubPacing.firstPassDelay)
        #expect(model.wakeUps == model.steps + 1)

        model.run(hours: 7)
        #expect(model.passes.count == 2)
        #expect(model.pacing.cursor != nil)
    }

    @Test("A large store is read without pauses between passes, in a tenth of the time")
    func largeStore() {
        // These steps take seven hours in total.
        let steps = 7 * 3600 * 1_000_000_000 / 110_000_000
        var model = ScrubModel(steps: steps)
        model.run(hours: 47)

        #expect(model.passes.count == 6)
        #expect(model.busyNanoseconds < model.now / 10)
        for (one, next) in zip(model.passes, model.passes.dropFirst()) {
            #expect(next - one < 7 * 3600 * 1_000_000_000 + 1_000_000_000)
        }
    }
}
