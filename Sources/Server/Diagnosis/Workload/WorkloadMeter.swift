import MartletPrimitives

/// Finds a workload that has worn the disk, or has been filling the store, for an hour.
///
/// It samples the newest revisions in memory, so it costs a write nothing, and never scans the store. It sums the
/// samples in periods of five minutes. Over an hour's periods must be above the limit, so no burst counts, however
/// large it is.
package struct WorkloadMeter: Sendable {
    /// Within the last `periods`, the store must have grown in any `window` consecutive ones.
    private typealias Span = (periods: Int, window: Int)

    private static let periodSeconds = 300.0
    private static let daySeconds = 86400.0
    private static let sampledWritesMax = 256
    /// An hour has twelve periods. A shorter workload can reach into one more at each end.
    private static let wearPeriods = 14
    /// A loop that has paused before counts as ended after twice those pauses, or after this many periods.
    private static let pausePeriodsMax = 12
    /// Steady growth is judged over two periods at a time, because objects that come and go can hide it in one.
    private static let steadyGrowth: Span = (periods: 16, window: 2)
    /// A CronJob leaks in steps. This finds steps that are up to an hour apart, after four hours.
    private static let stepwiseGrowth: Span = (periods: 48, window: 13)

    /// The resource that wears the disk; nil if none does.
    package private(set) var wear: WorkloadReport?
    /// The growth that will soon fill the store; nil if there is none.
    package private(set) var growth: WorkloadReport?

    private let quotaBytes: Int
    /// The closed periods, oldest first.
    private var periods: [WritePeriod] = []
    private var open = WritePeriod()
    private var opened: (seconds: Double, dataBytes: Int)
    private var sampledRevision: Int64
    /// The size of the data before its lasting growth began; nil without such growth.
    private var bytesBeforeGrowth: Int?

    /// - Parameters:
    ///   - quotaBytes: 0 without a quota.
    ///   - seconds: The time on a monotonic clock.
    package init(_ store: some MeteredStore, quotaBytes: Int, seconds: Double) {
        self.quotaBytes = quotaBytes
        opened = (seconds, store.dataBytes)
        sampledRevision = store.currentRevision
    }

    /// Counts the writes since the last call. The caller repeats this every few seconds.
    package mutating func sample(_ store: some MeteredStore, seconds: Double) {
        countNewWrites(store)
        guard seconds - opened.seconds >= Self.periodSeconds else { return }

        let dataBytes = store.dataBytes
        let days = (seconds - opened.seconds) / Self.daySeconds
        open.close(days: days, grownBytes: dataBytes - opened.dataBytes, in: store)
        periods = (periods + [open]).suffix(Self.stepwiseGrowth.periods)
        open = WritePeriod()
        opened = (seconds, dataBytes)

        wear = lastingWear()
        judgeGrowth(dataBytes: dataBytes)
    }

    private mutating func countNewWrites(_ store: some MeteredStore) {
        let newest = store.currentRevision
        var unread = newest
        var writes: [SampledWrite] = []
        while unread > sampledRevision, writes.count < Self.sampledWritesMax,
            let found = store.writes(of: unread, limit: Self.sampledWritesMax)
        {
            writes += found
            unread -= 1
        }

        for var write in writes.reversed() {
            write.diskBytes *= Double(newest - sampledRevision) / Double(newest - unread)
            open.add(write)
        }
        sampledRevision = newest
    }

    // MARK: Wear

    private func lastingWear() -> WorkloadReport? {
        let prefixes = Set(periods.flatMap(\.resources.keys)).sorted()
        return prefixes.compactMap(lastingWear(of:)).max { $0.bytesPerDay < $1.bytesPerDay }
    }

    /// A controller that crashes and backs off pauses its loop. So the busy periods need not follow each other, but
    /// the average with the pauses between them must be above the limit too.
    private func lastingWear(of prefix: Bytes) -> WorkloadReport? {
        let busy = periods.indices.filter { Self.wearsDisk(prefix, in: periods[$0...$0]) }.suffix(Self.wearPeriods)
        guard busy.count == Self.wearPeriods, let first = busy.first, let last = busy.last else { return nil }

        let judged = periods[first...last]
        let quietCount = periods.count - 1 - last
        let hasEnded = quietCount > min(2 * (judged.count - busy.count), Self.pausePeriodsMax)
        guard !hasEnded, Self.wearsDisk(prefix, in: judged), let resource = periods[last].resources[prefix] else {
            return nil
        }

        var report = WorkloadReport()
        report.bytesPerDay = Int(Self.perDay(in: judged) { $0.resources[prefix]?.diskBytes })
        report.resource = KeyText.encode(prefix)
        report.objects = resource.objects
        report.key = KeyText.encode(resource.busiest?.key ?? Bytes())
        return report
    }

    /// A large cluster writes much, but spreads that over many objects. So a resource's limit grows with its objects,
    /// and a single object has a limit of its own.
    private static func wearsDisk(_ prefix: Bytes, in periods: ArraySlice<WritePeriod>) -> Bool {
        guard let objects = periods.last?.resources[prefix]?.objects else { return false }

        let resourceLimit = Limits.wearBytesPerDay + Double(objects) * Limits.objectWearBytesPerDay
        let resourceRate = perDay(in: periods) { $0.resources[prefix]?.diskBytes }
        let objectRate = perDay(in: periods) { $0.resources[prefix]?.busiest?.diskBytes }
        return resourceRate >= resourceLimit || objectRate >= Limits.wearBytesPerDay
    }

    private static func perDay(in periods: ArraySlice<WritePeriod>, _ bytes: (WritePeriod) -> Double?) -> Double {
        let total: Double = periods.compactMap(bytes).reduce(0, +)
        let days: Double = periods.reduce(0) { $0 + $1.days }
        return total / days
    }

    // MARK: Growth

    private mutating func judgeGrowth(dataBytes: Int) {
        let freeBytes = quotaBytes - dataBytes
        growth = nil

        for span in [Self.steadyGrowth, Self.stepwiseGrowth] {
            guard let report = lastingGrowth(over: span, freeBytes: freeBytes) else { continue }

            let grownBytes: Int = periods.suffix(span.periods).reduce(0) { $0 + $1.grownBytes }
            let startBytes = bytesBeforeGrowth ?? dataBytes - grownBytes
            bytesBeforeGrowth = startBytes
            if Double(dataBytes - startBytes) >= Limits.growthShare * Double(freeBytes) { growth = report }
            return
        }
        bytesBeforeGrowth = nil
    }

    private func lastingGrowth(over span: Span, freeBytes: Int) -> WorkloadReport? {
        guard quotaBytes > 0, periods.count >= span.periods else { return nil }

        let judged = Array(periods.suffix(span.periods))
        let rates = (span.window...span.periods).map { Self.growthPerDay(in: judged[$0 - span.window..<$0]) }.sorted()
        let fillsStore = rates[0] * Limits.growthDays > Double(max(0, freeBytes))
        guard fillsStore else { return nil }

        var report = WorkloadReport()
        report.bytesPerDay = Int(rates[rates.count / 2])
        guard let prefix = Self.fastestGrowingPrefix(in: judged) else { return report }

        // Either new objects pile up, or an existing object grows.
        let states = judged.compactMap { $0.resources[prefix] }
        let newest = states.compactMap(\.newest).last
        report.resource = KeyText.encode(prefix)
        report.objects = states.last?.objects ?? 0
        if let newest, report.objects > states[0].objects {
            report.key = KeyText.encode(newest)
            report.isNew = true
        } else if let busiest = states.last?.busiest {
            report.key = KeyText.encode(busiest.key)
        }
        return report
    }

    private static func growthPerDay(in periods: ArraySlice<WritePeriod>) -> Double {
        perDay(in: periods) { Double($0.grownBytes) }
    }

    private static func fastestGrowingPrefix(in periods: [WritePeriod]) -> Bytes? {
        var sizes: [Bytes: (first: Int, last: Int)] = [:]
        for period in periods {
            // The size under the empty prefix is that of the whole store.
            for (prefix, resource) in period.resources where !prefix.isEmpty {
                sizes[prefix] = (sizes[prefix]?.first ?? resource.dataBytes, resource.dataBytes)
            }
        }

        // A busier writer can push a leak out of every sample, and must not be blamed for it.
        let grownBytes: Int = periods.reduce(0) { $0 + $1.grownBytes }
        let growing = sizes.filter { $0.value.last - $0.value.first > grownBytes / 10 }
        return WritePeriod.ascending(growing) { Double($0.last - $0.first) }.last?.key
    }
}
