import MartletDiagnosis
package import Synchronization

/// The metrics that the server's threads update. The store, the lessor, the watch hubs and the transport keep their own
/// counters, which `MetricsCollector` reads.
package final class ServerMetrics: Sendable {
    package let walFsync = Histogram(first: 0.001, count: 14)
    package let walWrite = Histogram(first: 0.001, count: 14)
    let calls = CallDurations()
    package let backendCommit = Histogram(first: 0.001, count: 14)
    package let applyDuration = Histogram(first: 0.0001, count: 20)
    package let leaderChanges = Counter()
    package let proposalsFailed = Counter()
    /// Batches of entries that took longer to apply than `--warning-apply-duration`.
    package let slowApplies = Counter()
    package let readIndexesFailed = Counter()
    /// Reads that waited for their index for longer than `slowReadIndexNanoseconds`.
    package let slowReadIndexes = Counter()
    /// Heartbeats to other members that were sent late by a whole interval or more.
    package let heartbeatSendFailures = Counter()
    package let walWriteBytes = Counter()
    /// The time at which the last compaction finished its removals, in seconds since 1970; 0 before the first.
    package let lastCompactionSeconds = Atomic<Int>(0)
    package let compactedVersions = Counter()
    package let compactionPause = Histogram(first: 1, count: 13, unitNanoseconds: 1e6)
    package let compactionDuration = Histogram(first: 100, count: 14, unitNanoseconds: 1e6)
    package let defragmentDuration = Histogram(first: 0.1, count: 13)
    package let snapshotDuration = Histogram(first: 0.01, count: 17)
    package let hashDuration = Histogram(first: 0.01, count: 15)
    package let hashRevisionDuration = Histogram(first: 0.01, count: 15)
    package let learnerPromotions = Counter()
    /// Promotions that were refused or failed, by the reason's text.
    package let learnerPromotionFailures = LabelledCounter()
    package let healthChecks = HealthCheckCounts()
    /// Ranges outside transactions; the state machine counts the others.
    package let rangeTotal = Counter()
    package let scrubbedRecords = Counter()
    /// Damaged blocks of the store and segments of the log that the background check has healed.
    package let healedDamage = Counter()
    let backups = BackupMetrics()
    let clientCertificates = ClientCertificates()
    let start = StartNotes()
    let stalls = Mutex(StallHistory())
    package let healthSuccess = Counter()
    package let healthFailures = Counter()

    /// The time after which etcd repeats a request for a read index.
    package static let slowReadIndexNanoseconds: UInt64 = 500_000_000
}

/// A counter for each label, for rare events. Any thread.
package final class LabelledCounter: Sendable {
    private let counts = Mutex<[String: Int]>([:])

    package init() {}

    package func add(_ label: String) { counts.withLock { $0[label, default: 0] += 1 } }
    /// The counts, sorted by label.
    package var current: [(label: String, count: Int)] {
        counts.withLock { counts in counts.sorted { $0.key < $1.key }.map { ($0.key, $0.value) } }
    }
}

/// The results of the checks of `/livez` and `/readyz`. Any thread.
package final class HealthCheckCounts: Sendable {
    package struct Check: Sendable {
        /// `livez` or `readyz`.
        package let kind: String
        package let name: String
        package var succeeded = 0
        package var failed = 0
        /// The result of the last check.
        package var isGood = true
    }

    private let checks = Mutex<[Check]>([])

    package init() {}

    package func note(kind: String, name: String, isGood: Bool) {
        checks.withLock { checks in
            let known = checks.firstIndex { $0.kind == kind && $0.name == name }
            if known == nil { checks.append(Check(kind: kind, name: name)) }
            let index = known ?? (checks.count - 1)

            checks[index].isGood = isGood
            if isGood { checks[index].succeeded += 1 } else { checks[index].failed += 1 }
        }
    }

    /// All checks, in the order of their first run.
    package var current: [Check] { checks.withLock { $0 } }
}
