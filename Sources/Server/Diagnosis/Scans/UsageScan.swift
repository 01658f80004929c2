package import MartletMVCC
package import MartletPrimitives
import MartletWire

/// Sums up history, keys and watchers by prefix, in that order. Keys are counted in the index, without reading their
/// values. Writes continue during the scan, so the sums do not describe a single revision.
package final class UsageScan: StoreScan {
    /// Prefixes beyond `rowsMax`, and prefixes longer than `prefixBytesMax`, share one row.
    private static let rowsMax = 1000
    private static let prefixBytesMax = 512
    private static let largestMax = 10
    /// The protobuf field number of `RangeResponse.kvs`.
    private static let keyValuesField: UInt32 = 2

    private let scope: KeyScope
    private let grouping: KeyGrouping
    private let recentAfter: Int64
    private var history: HistoryWalk?
    private var unread: KeyScope
    private var watched: ArraySlice<(key: Bytes, watchers: Int)>
    private var rowIndexes: [Bytes: Int] = [:]
    private var largest: [(key: Bytes, bytes: Int)] = []
    private var report = UsageReport()

    /// - Parameters:
    ///   - recent: Writes after this revision count as recent. `seconds` is the age of that revision.
    ///   - watched: The first keys of the watched ranges.
    package init(
        of source: ScannedStore, scope: KeyScope, grouping: KeyGrouping,
        recent: (revision: Int64, seconds: Double) = (.max, 0), watched: [(key: Bytes, watchers: Int)] = []
    ) {
        self.scope = if case .level(let prefix) = grouping { scope.under(prefix) } else { scope }
        self.grouping = grouping
        self.watched = watched[...]
        unread = self.scope
        recentAfter = recent.revision

        let revision = source.store.currentRevision
        history = HistoryWalk(from: revision)
        report.revision = Int(revision)
        report.recentSeconds = recent.seconds
    }

    /// Does a bounded part of the scan. Returns the report once the scan is complete, and nil until then.
    package func step(_ source: ScannedStore) throws(StoreError) -> (any Report)? {
        if var walk = history.take() {
            if try walk.step(source, count) { history = walk }
            report.historyAfter = Int(walk.floor)
            report.isHistoryComplete = walk.isComplete
        } else if let span = unread.spans.first {
            let keys = try source.rows(span.start, span.queryEnd, limit: ScannedStore.stepRows)
            for stored in keys { count(stored, bytes: source.size(stored.key).rowBytes) }
            if let last = keys.last { unread.drop(through: last.key) } else { unread.dropFirstSpan() }
        } else if !watched.isEmpty {
            for (key, watchers) in watched.prefix(ScannedStore.stepRows) where scope.contains(key) {
                let rowIndex = rowIndex(of: key)
                report.rows[rowIndex].watchers += watchers
            }
            watched = watched.dropFirst(ScannedStore.stepRows)
        } else {
            return finish()
        }
        return nil
    }

    private func count(_ revision: Int64, _ event: Event) {
        let key = event.withKey { Bytes(copying: $0) }
        guard scope.contains(key) else { return }

        let rowIndex = rowIndex(of: key)
        report.rows[rowIndex].revisions += 1
        // Includes the protobuf tag and length, to match the sizes that the index reports.
        report.rows[rowIndex].historyBytes += ProtoSize.bytes(Self.keyValuesField, count: event.recordCount)
        if revision > recentAfter { report.rows[rowIndex].recentWrites += 1 }
    }

    private func count(_ stored: ScannedStore.Row, bytes: Int) {
        let rowIndex = rowIndex(of: stored.key)
        report.rows[rowIndex].keys += 1
        report.rows[rowIndex].bytes += bytes
        report.rows[rowIndex].writes += Int(stored.version)

        // A current record is not history, so its size is subtracted again if the history walk has counted it.
        if stored.revision > report.historyAfter, stored.revision <= report.revision {
            report.rows[rowIndex].historyBytes = max(0, report.rows[rowIndex].historyBytes - bytes)
        }

        guard largest.count < Self.largestMax || bytes > largest[largest.count - 1].bytes else { return }
        largest.insert((stored.key, bytes), at: largest.firstIndex { $0.bytes < bytes } ?? largest.count)
        if largest.count > Self.largestMax { largest.removeLast() }
    }

    /// Returns the index of a key's row. The shared rows' names cannot collide with a prefix, which ends with a slash.
    private func rowIndex(of key: Bytes) -> Int {
        var prefix = grouping.prefix(of: key) ?? Bytes(utf8: KeyGrouping.noPrefix)
        if let rowIndex = rowIndexes[prefix] { return rowIndex }
        if rowIndexes.count >= Self.rowsMax || prefix.count > Self.prefixBytesMax { prefix = "(other prefixes)" }
        if let rowIndex = rowIndexes[prefix] { return rowIndex }

        var row = UsageRow()
        row.prefix = KeyText.encode(prefix)
        rowIndexes[prefix] = report.rows.count
        report.rows.append(row)
        return report.rows.count - 1
    }

    private func finish() -> UsageReport {
        // Extrapolates the recent writes to the revisions that were compacted or not read.
        if recentAfter < report.historyAfter, report.historyAfter < report.revision {
            let factor = Double(report.revision - Int(recentAfter)) / Double(report.revision - report.historyAfter)
            for rowIndex in report.rows.indices {
                report.rows[rowIndex].recentWrites = Int(min(1e15, Double(report.rows[rowIndex].recentWrites) * factor))
            }
        }

        for (key, bytes) in largest {
            var row = KeyRow()
            row.key = KeyText.encode(Bytes(Array(key.array.prefix(KeyRow.keyBytesMax))))
            row.keys = 1
            row.bytes = bytes
            report.largest.append(row)
        }
        return report
    }
}
