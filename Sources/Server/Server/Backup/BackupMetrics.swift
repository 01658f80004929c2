import Synchronization

/// The results of scheduled backups. The backup thread writes them, and any thread reads them.
final class BackupMetrics: MetricsSection {
    let intervalSeconds = Atomic<Int>(0)
    let lastSuccessSeconds = Atomic<Int>(0)
    let lastSizeBytes = Atomic<Int>(0)
    let failures = Counter()
    let duration = Histogram(first: 0.25, count: 14)

    func add(to page: inout MetricsPage) {
        page.gauge(
            "martlet_backup_interval_seconds", "Time between two scheduled backups; 0 without them.",
            intervalSeconds.load(ordering: .relaxed))
        page.gauge(
            "martlet_backup_last_success_timestamp_seconds", "Start of the newest backup; 0 if none is known.",
            lastSuccessSeconds.load(ordering: .relaxed))
        page.gauge(
            "martlet_backup_last_size_bytes", "Size of the last backup that this process made.",
            lastSizeBytes.load(ordering: .relaxed))
        page.counter("martlet_backup_failures_total", "Attempts at a backup that failed.", failures.current)
        page.histogram("martlet_backup_duration_seconds", "Time to write and verify a backup.", duration)
    }
}
