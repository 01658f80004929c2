import DequeModule
import MartletDiagnosis
import NIOCore

/// The member's counters that any thread can read without waiting.
package struct MemberCounters: Sendable {
    package var revision: Int64 = 0
    package var reads = 0
    package var usedBytes = 0
    package var leaderChanges = 0
    /// The numbers of syncs, in buckets by duration. See `DiskReport.syncCounts`.
    package var syncCounts: [Int] = []
    package var commitCounts: [Int] = []

    package init() {}
}

/// The figures of the last hour: 720 samples of about 500 bytes.
struct History: Sendable {
    static let intervalSeconds = 5
    private static let samplesMax = 3600 / intervalSeconds + 1
    private static let lateReadersMax = 5
    private static let diskWindowSeconds = 300.0
    private static let electionWindowSeconds = 900.0

    private struct Sample {
        /// The time of the sample on the monotonic clock.
        let seconds: Double
        let counters: MemberCounters
        let watchers: Int
        let slowWatchers: Int
        let eventsSent: Int
        /// Latency percentiles since the previous sample, in seconds; NaN if there were no calls.
        let latency: (readP50: Double, readP99: Double, writeP50: Double, writeP99: Double, syncP99: Double)
    }

    /// The samples, oldest first. There is always at least one.
    private var samples = Deque<Sample>()
    private var durations = [Int](repeating: 0, count: 2 * LoopActivity.bucketCount)
    private var watches = LoopFigures()
    private var writers = RecentWriters()

    init(_ counters: MemberCounters) { addSample(counters) }

    private var now: Double { Double(NIODeadline.now().uptimeNanoseconds) / 1e9 }
    var lastRevision: Int64? { samples.last?.counters.revision }

    /// Takes the figures of all event loops.
    mutating func add(_ loops: [LoopFigures]) {
        watches = LoopFigures()
        for loop in loops {
            for (bucket, count) in loop.durations.enumerated() { durations[bucket] += count }
            writers.add(loop.writers, seconds: now)
            watches.watchers += loop.watchers
            watches.slowWatchers += loop.slowWatchers
            watches.pendingRevisions += loop.pendingRevisions
            watches.eventsSent += loop.eventsSent
            watches.lateReaders += loop.lateReaders
        }
    }

    mutating func addSample(_ counters: MemberCounters) {
        func percentiles(_ counts: ArraySlice<Int>) -> (p50: Double, p99: Double) {
            guard counts.contains(where: { $0 > 0 }) else { return (.nan, .nan) }
            let calls = LatencyHistogram(Array(counts), firstBound: Double(1 << LoopActivity.firstBoundShift) / 1e9)
            return (calls.quantile(0.5) ?? .nan, calls.quantile(0.99) ?? .nan)
        }

        let reads = percentiles(durations[..<LoopActivity.bucketCount])
        let writes = percentiles(durations[LoopActivity.bucketCount...])
        let syncs = Self.operations(counters.syncCounts, since: (samples.last?.counters ?? counters).syncCounts)
        for bucket in durations.indices { durations[bucket] = 0 }

        if samples.count == Self.samplesMax { samples.removeFirst() }
        samples.append(
            Sample(
                seconds: now, counters: counters, watchers: watches.watchers, slowWatchers: watches.slowWatchers,
                eventsSent: watches.eventsSent,
                latency: (reads.p50, reads.p99, writes.p50, writes.p99, syncs.p99 ?? .nan)))
    }

    /// Adds the figures computed from earlier samples, and each event loop's figures, to the report.
    func complete(_ report: inout MemberReport, _ counters: MemberCounters) {
        let old = sample(secondsAgo: Self.diskWindowSeconds).counters
        (report.disk.recentSyncs, report.disk.syncP99Seconds) =
            Self.operations(counters.syncCounts, since: old.syncCounts)
        (report.disk.recentCommits, report.disk.commitP99Seconds) =
            Self.operations(counters.commitCounts, since: old.commitCounts)
        report.disk.syncCounts = counters.syncCounts

        // The counter includes the first election after a start, which is not a leader change.
        let changesBefore = max(1, sample(secondsAgo: Self.electionWindowSeconds).counters.leaderChanges)
        report.recentLeaderChanges = max(0, counters.leaderChanges - changesBefore)

        let recent = revision(secondsAgo: Double(Self.intervalSeconds))
        report.writesPerSecond = Double(counters.revision - recent.revision) / max(1, recent.seconds)
        report.watchers = watches.watchers
        report.slowWatchers = watches.slowWatchers
        report.pendingRevisions = watches.pendingRevisions
        report.writers = writers.largest
        if report.store.isSweeping { report.lateReaders = Array(watches.lateReaders.prefix(Self.lateReadersMax)) }
    }

    /// Returns the revision of the sample that is about `secondsAgo` old, and that sample's exact age.
    func revision(secondsAgo: Double) -> (revision: Int64, seconds: Double) {
        let sample = sample(secondsAgo: secondsAgo)
        return (sample.counters.revision, now - sample.seconds)
    }

    func plots(seconds: Double, wallTime: Double) -> Plots {
        let now = now
        var plots = Plots()
        plots.columns = [
            "time", "writes", "reads", "events", "watchers", "slowWatchers", "usedBytes", "leaderChanges", "readP50",
            "readP99", "writeP50", "writeP99", "syncP99",
        ]

        for (old, new) in zip(samples, samples.dropFirst()) where now - new.seconds <= seconds {
            let span = new.seconds - old.seconds
            let before = old.counters
            let after = new.counters
            let latency = new.latency

            let writes = Double(after.revision - before.revision) / span
            let reads = Double(after.reads - before.reads) / span
            let events = Double(new.eventsSent - old.eventsSent) / span
            let changes = max(0, after.leaderChanges - max(1, before.leaderChanges))
            plots.rows.append([
                wallTime - (now - new.seconds), writes, reads, events, Double(new.watchers), Double(new.slowWatchers),
                Double(after.usedBytes), Double(changes), latency.readP50, latency.readP99, latency.writeP50,
                latency.writeP99, latency.syncP99,
            ])
        }
        return plots
    }

    private func sample(secondsAgo: Double) -> Sample {
        let time = now - secondsAgo
        return samples.last { $0.seconds <= time } ?? samples[0]
    }

    private static func operations(_ counts: [Int], since old: [Int]) -> (count: Int, p99: Double?) {
        if counts == old { return (0, nil) }
        let histogram = LatencyHistogram(zip(counts, old).map { $0 - $1 }, firstBound: DiskReport.firstBoundSeconds)
        return (Int(histogram.total), histogram.quantile(0.99))
    }
}

/// The response to `api/history`. Rates are per second, and durations are in seconds.
struct Plots: Report {
    var columns: [String] = []
    var rows: [[Double]] = []

    mutating func list(_ field: inout ReportFields) {
        field("columns", &columns)
        field("rows", &rows)
    }
}
