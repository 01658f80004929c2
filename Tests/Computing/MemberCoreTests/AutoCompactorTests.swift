import MartletPrimitives
import Testing

@testable import MartletMemberCore

/// Automatic compaction in simulated time.
@Suite struct AutoCompactorTests {
    private static let second: UInt64 = 1_000_000_000

    /// The state of a store without space problems.
    private static func roomy(_ revision: Int64) -> HistorySpace {
        HistorySpace(
            currentRevision: revision, compactRevision: -1, isSwept: true, historyBytes: Int(revision) * 1000,
            usedBytes: Int(revision) * 1000, freeBytes: .max, isOutOfSpace: false)
    }

    /// Simulates a store for some hours. Its revision grows in bursts. Returns every compaction, and the revision at
    /// each second.
    private static func run(
        _ policy: AutoCompactor.Policy, hours: UInt64, seed: UInt64
    ) -> (compactions: [(time: UInt64, revision: Int64)], revisions: [Int64]) {
        var random = PRNG(seed: seed)
        var compactor = AutoCompactor(policy)
        var compactions: [(time: UInt64, revision: Int64)] = []
        // Records the revision at each second. Like a real clock, the simulated clock does not start at 0.
        var revisions: [Int64] = []
        var revision: Int64 = 1
        var isBusy = true

        for time in 0..<hours * 3600 {
            if random.chance(oneIn: 2000) { isBusy.toggle() }
            if isBusy, random.chance(oneIn: 3) { revision += Int64(random.next(in: 1..<5)) }
            revisions.append(revision)

            if let compaction = compactor.due(now: (time + 77) * second, roomy(revision)) {
                #expect(compaction.reason == .scheduled)
                compactions.append((time, compaction.revision))
            }
        }
        return (compactions, revisions)
    }

    @Test(
        "Periodic compaction keeps the history of the period and little more",
        arguments: [600, 3600, 5400, 18000] as [UInt64], 0..<4 as Range<UInt64>)
    func periodic(period: UInt64, seed: UInt64) {
        let (compactions, revisions) = Self.run(.periodic(seconds: Double(period)), hours: 20, seed: seed)
        let interval = min(period, 3600)
        var last = -Int64(interval)
        var compacted: Int64 = 0
        var next = compactions[...]

        for time in 0..<UInt64(revisions.count) {
            if let due = next.first, due.time == time {
                next.removeFirst()
                #expect(time >= period, "a first compaction before a period has passed")
                if time >= period {
                    #expect(due.revision <= revisions[Int(time - period)], "history younger than the period")
                }
                #expect(due.revision > compacted, "a compaction that does nothing")
                #expect(Int64(time) - last >= Int64(interval) * 9 / 10, "two compactions within an interval")
                last = Int64(time)
                compacted = due.revision
            }

            let oldest = period + interval + interval / 10 + 2
            if time >= oldest {
                // The compaction has reached at least the revision of that time.
                #expect(compacted >= revisions[Int(time - oldest)] || revisions[Int(time - oldest)] <= 1)
            }
        }

        #expect(compactions.count > 2)
    }

    @Test("Compaction by revisions keeps the given number of revisions", arguments: 0..<4 as Range<UInt64>)
    func byRevision(seed: UInt64) {
        let (compactions, revisions) = Self.run(.revisions(1000), hours: 6, seed: seed)
        #expect(compactions.count > 10)

        var compacted: Int64 = 0
        var byTime: [UInt64: Int64] = [:]
        for (time, revision) in compactions { byTime[time] = revision }

        for time in stride(from: UInt64(300), to: UInt64(revisions.count), by: 300) {
            let target = revisions[Int(time)] - 1000
            #expect(byTime.removeValue(forKey: time) == (target > compacted ? target : nil), "\(time)")
            compacted = max(compacted, target)
        }
        #expect(byTime.isEmpty)
    }

    /// Simulates a store with a quota that is overwritten `rate` times a second, with 1000 bytes each time. Compactions
    /// are swept at once. Returns the seconds in which writes would be refused, and the history that each compaction
    /// left.
    private static func fill(
        _ policy: AutoCompactor.Policy, rate: Int64, seconds: UInt64,
        liveBytes: Int = 50_000_000, quotaBytes: Int = 1_000_000_000, hasAPIServer: Bool = false
    ) -> (refusedSeconds: Int, kept: [Int64], reasons: Set<AutoCompactor.Compaction.Reason>) {
        var compactor = AutoCompactor(policy)
        var revision = Int64(1)
        var compacted = Int64(-1)
        var refusedSeconds = 0
        var kept: [Int64] = []
        var reasons: Set<AutoCompactor.Compaction.Reason> = []

        for tick in 0..<seconds * 10 {
            let historyBytes = Int(revision - max(compacted, 0)) * 1000
            let used = liveBytes + historyBytes
            let isFull = used >= quotaBytes
            if isFull, tick % 10 == 0 { refusedSeconds += 1 }
            if !isFull { revision += rate / 10 }

            let space = HistorySpace(
                currentRevision: revision, compactRevision: compacted, isSwept: true, historyBytes: historyBytes,
                usedBytes: used, freeBytes: max(0, quotaBytes - used), isOutOfSpace: isFull)
            let now = (tick + 770) * (second / 10)
            let due = hasAPIServer ? compactor.giveWay(now: now, space) : compactor.due(now: now, space)
            guard let compaction = due else { continue }

            #expect(compaction.revision > compacted)
            #expect(compaction.revision <= revision)
            compacted = compaction.revision
            kept.append(revision - compacted)
            reasons.insert(compaction.reason)
        }
        return (refusedSeconds, kept, reasons)
    }

    @Test("History that would fill the quota is compacted early, and the promised history is kept")
    func early() {
        let revisions = Self.fill(.revisions(5000), rate: 20_000, seconds: 900)
        #expect(revisions.refusedSeconds == 0)
        #expect(revisions.reasons.contains(.largeHistory))
        #expect(!revisions.reasons.contains(.lastResort))
        #expect(revisions.kept.allSatisfy { $0 >= 5000 })

        let period = Self.fill(.periodic(seconds: 60), rate: 5000, seconds: 900)
        #expect(period.refusedSeconds == 0)
        #expect(!period.reasons.contains(.lastResort))
        #expect(period.kept.allSatisfy { $0 >= 5000 * 59 })

        // With enough room, no compaction is early.
        #expect(Self.fill(.revisions(5000), rate: 100, seconds: 900).reasons == [.scheduled])
    }

    @Test("A retention that exceeds the quota is shortened before writes are refused, unless compaction is off")
    func lastResort() {
        for policy in [.revisions(100_000_000), .periodic(seconds: 36_000)] as [AutoCompactor.Policy] {
            let run = Self.fill(policy, rate: 20_000, seconds: 600)
            #expect(run.refusedSeconds == 0)
            #expect(run.reasons == [.lastResort])
            // As much history as possible is kept.
            #expect(run.kept.allSatisfy { $0 > 400_000 })
        }

        let off = Self.fill(.off, rate: 20_000, seconds: 100)
        #expect(off.refusedSeconds > 40)
        #expect(off.kept.isEmpty)

        // Live data alone fills the quota, so a compaction would free nothing.
        let live = Self.fill(.periodic(seconds: 36_000), rate: 0, seconds: 100, liveBytes: 999_999_999)
        #expect(live.kept.isEmpty)
    }

    @Test("Under an API server, history gives way before the quota is full, and not while it is small")
    func givesWay() {
        let run = Self.fill(.off, rate: 20_000, seconds: 600, hasAPIServer: true)
        #expect(run.refusedSeconds == 0)
        #expect(run.reasons == [.largeHistory])
        #expect(run.kept.allSatisfy { $0 > 230_000 })

        #expect(Self.fill(.off, rate: 100, seconds: 900, hasAPIServer: true).kept.isEmpty)
        let live = Self.fill(.off, rate: 1000, seconds: 100, liveBytes: 990_000_000, hasAPIServer: true)
        #expect(live.kept.isEmpty, "a compaction would free too little")
    }

    @Test("A large history needs ticks only while an early compaction can become due")
    func rests() {
        var compactor = AutoCompactor(.revisions(100))
        var space = Self.roomy(200)
        space.freeBytes = 100_000
        func idleUntil(at time: UInt64, compacts revision: Int64? = nil) -> UInt64 {
            #expect(compactor.due(now: time * Self.second, space)?.revision == revision)
            return compactor.idleUntil / Self.second
        }

        #expect(idleUntil(at: 1, compacts: 100) == 2)

        space.compactRevision = 100
        space.isSwept = false
        #expect(idleUntil(at: 2) == 0)

        space.isSwept = true
        #expect(idleUntil(at: 3) == 11)
        #expect(idleUntil(at: 11) == 301)
    }

    @Test("Compaction can be switched off, and the longest valid period works")
    func off() {
        #expect(Self.run(.off, hours: 3, seed: 1).compactions.isEmpty)
        #expect(Self.run(.periodic(seconds: 2_562_047 * 3600), hours: 3, seed: 1).compactions.isEmpty)
    }
}
