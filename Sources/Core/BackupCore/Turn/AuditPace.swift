/// Decides how often a location is checked, so that the mean cost per interval does not grow with the number of files.
///
/// A *probe* looks for the last two files of the chain, and so finds a location that was emptied or swapped. An *audit*
/// lists all files that the newest state needs. Each interval earns a number of names that a listing may return.
package struct AuditPace: Sendable {
    private let isBucket: Bool
    private let intervalMilliseconds: Int

    package init(_ schedule: BackupSchedule) {
        isBucket = schedule.isBucket
        intervalMilliseconds = max(isBucket ? 1 : 500, schedule.changesMilliseconds)
    }

    /// A name in a bucket's listing has about 300 bytes, and the incremental file of an idle control plane about 1,000.
    private var namesPerInterval: Int { isBucket ? 4 : 200 }

    /// The least time between two probes.
    package func probeMilliseconds(hasChanges: Bool) -> Int { pause(intervals: isBucket && !hasChanges ? 12 : 1) }

    /// The least time between two audits that each list this many names.
    package func auditMilliseconds(names: Int) -> Int {
        pause(intervals: max(isBucket ? 30 : 1, names / namesPerInterval))
    }

    /// The time for which a listing of the whole location is reused. Meanwhile only the chain's newest files are
    /// listed.
    package func inventoryMilliseconds(names: Int) -> Int {
        isBucket ? names / namesPerInterval * intervalMilliseconds : 0
    }

    /// A round that comes a little early must not skip its check.
    private func pause(intervals: Int) -> Int { intervals * intervalMilliseconds - intervalMilliseconds / 2 }
}
