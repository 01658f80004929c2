import MartletBackups
import MartletDiagnosis
import MartletIOInterfaces
import MartletPrimitives
import MartletSystemIO
import Synchronization

/// The results of scheduled backups. The backup threads write them, and any thread reads them.
final class BackupMetrics: MetricsSection {
    private struct Published {
        var status = BackupStatus.idle
        var backlog: ChangeBacklog?
    }

    let lastSizeBytes = Atomic<Int>(0)
    let failures = Counter()
    let duration = Histogram(first: 0.25, count: 14)
    private let published = Mutex(Published())

    /// The monotonic clock of a `BackupTurn`.
    static var nowMilliseconds: Int { Int(SystemClock().now() / 1_000_000) }

    private var status: BackupStatus { published.withLock { $0.status } }
    var intervalSeconds: Int { status.intervalSeconds }
    var lastSuccessSeconds: Int { status.lastSuccessSeconds }

    /// The time between two incremental files; 0 unless this member sends them.
    var changesIntervalSeconds: Double { Double(status.changesMilliseconds) / 1000 }

    /// See `BackupStatus.lagSeconds`.
    var lagSeconds: Int {
        let current = published.withLock { $0 }
        return current.backlog.map { current.status.lagSeconds($0, at: Self.nowMilliseconds) } ?? 0
    }

    var report: BackupReport {
        let facts = status.facts
        var report = BackupReport()
        report.otherHistories = Self.describe(facts.others)
        report.otherHistoryIDs = facts.others.compactMap { $0.history.id?.hex(width: 16) }
        report.mayHaveLostData = facts.mayHaveLostData
        report.isLocationFull = facts.isFull
        report.withheldFor = facts.withheldFor
        report.unknownRecipients = facts.unknownRecipients
        report.otherBranch = facts.otherBranch
        report.predecessorIDs = facts.others.filter(\.isPredecessor).compactMap { $0.history.id?.hex(width: 16) }
        report.thinnedThrough = facts.thinned?.end.description ?? ""
        report.awakeSeconds = status.lastSuccessMilliseconds.map { Double(Self.nowMilliseconds - $0) / 1000 }
        return report
    }

    static func describe(_ others: [BackupSurvey.Other]) -> String {
        others.map { $0.sizeBytes > 0 ? "\($0.history), \(Wording.bytes($0.sizeBytes))" : "\($0.history)" }
            .joined(separator: "; ")
    }

    func publish(_ status: BackupStatus, _ backlog: ChangeBacklog) {
        published.withLock { $0 = Published(status: status, backlog: backlog) }
    }

    /// Returns the response to another member's request for this member's backup schedule and lag.
    func announcement(_ settings: BackupSettings) -> Bytes {
        let lagSeconds = status.notedLagSeconds(at: Self.nowMilliseconds)
        return BackupAnnouncement(settings.isOn ? settings.schedule : nil, lagSeconds: lagSeconds).encoded
    }

    func add(to page: inout MetricsPage) {
        page.gauge(
            "martlet_backup_interval_seconds", "Time between two scheduled backups; 0 if they are disabled.",
            intervalSeconds)
        page.gauge(
            "martlet_backup_last_success_timestamp_seconds", "Start of the newest backup; 0 if none is known.",
            lastSuccessSeconds)
        page.gauge(
            "martlet_backup_last_size_bytes", "Size of the last backup that this process made.",
            lastSizeBytes.load(ordering: .relaxed))
        page.counter("martlet_backup_failures_total", "Number of failed backup attempts.", failures.current)
        page.histogram("martlet_backup_duration_seconds", "Time to write and verify a backup.", duration)

        page.gauge(
            "martlet_backup_changes_interval_seconds",
            "Time between two incremental files; 0 unless this member sends them.", changesIntervalSeconds)
        page.gauge(
            "martlet_backup_lag_seconds", "Age of the oldest change that the continuous backup lacks.", lagSeconds)
    }
}
