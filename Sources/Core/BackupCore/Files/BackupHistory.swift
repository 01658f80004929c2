import MartletPrimitives

/// The backups of one history. A history begins when a cluster is bootstrapped or restored.
package struct BackupHistory: Sendable, CustomStringConvertible {
    /// Changes that no incremental file contains.
    package struct Gap: Sendable, CustomStringConvertible {
        package let start: BackupMoment
        package var end: BackupMoment
        /// The snapshots inside the gap, which retention has thinned out.
        var snapshotCount = 0

        package var description: String {
            "the changes of the revisions \(start.revision + 1) to \(end.revision) are not in the backups, between "
                + "\(UTCTime.text(start.seconds)) and \(UTCTime.text(end.seconds))"
                + (snapshotCount > 0 ? "; only snapshots exist for that period" : "")
        }
    }

    /// Nil for snapshots of earlier releases that cannot be read.
    package let id: UInt64?
    /// There is at least one chain. The order is that of `BackupChain.group`.
    package let chains: [BackupChain]

    package init(id: UInt64?, chains: [BackupChain]) {
        self.id = id
        self.chains = chains
    }

    /// Groups chains, in the order in which their histories first appear.
    package static func group(_ chains: [BackupChain]) -> [BackupHistory] {
        var ids: [UInt64?] = []
        for chain in chains where !ids.contains(chain.history) { ids.append(chain.history) }
        return ids.map { id in BackupHistory(id: id, chains: chains.filter { $0.history == id }) }
    }

    package var start: BackupMoment { chains.map(\.start).min(by: BackupMoment.precedes) ?? chains[0].start }
    package var end: BackupMoment { chains.map(\.end).max(by: BackupMoment.precedes) ?? chains[0].end }
    package var title: String { id.map { "history \($0.hex(width: 16))" } ?? "an unknown history" }
    package var description: String { "\(title), from \(start) to \(end)" }

    /// The gaps between the spans of all chains.
    package var gaps: [Gap] {
        var gaps: [Gap] = []
        var reached: BackupMoment?
        for span in chains.filter({ $0.id != nil }).flatMap(\.spans) {
            defer { reached = span.end }
            guard let reached, span.start.revision > reached.revision else { continue }

            if gaps.last?.end.revision == reached.revision {
                gaps[gaps.count - 1].end = span.start
                gaps[gaps.count - 1].snapshotCount += 1
            } else {
                gaps.append(Gap(start: reached, end: span.start))
            }
        }

        return gaps
    }
}
