import MartletPrimitives

/// The files of one chain, or one standalone snapshot. A chain consists of snapshots and the incremental files between
/// them.
///
/// Incremental files may overlap: all members have the same committed entries, so it does no harm if two leaders send
/// one. A leader that cannot continue the incremental files begins a new chain. So a hole inside a chain means that a
/// file was lost.
package struct BackupChain: Sendable {
    /// An unbroken run of moments that can be restored.
    package struct Span: Sendable {
        package let start: BackupMoment
        package var end: BackupMoment
        package var snapshots: [BackupName]
        package var incrementalFileCount = 0
        /// Describes the missing entries after `end`, if later incremental files exist.
        package var gap: String?
    }

    /// The chain's ID; nil for a standalone snapshot.
    package let id: ChainID?
    /// The ID of the cluster's history; a restore starts a new one. Nil if the file's name does not contain it.
    package let history: UInt64?
    /// The snapshots, sorted by log index like `incrementalFiles`.
    package let snapshots: [BackupName]
    package let incrementalFiles: [BackupName]
    /// The oldest state of a snapshot, or else of an incremental file.
    package let start: BackupMoment
    /// The newest state of any file.
    package let end: BackupMoment

    private init(_ names: [BackupName]) {
        let names = names.sorted { ($0.first, $0.end.index, $0.text) < ($1.first, $1.end.index, $1.text) }

        id = names[0].chain
        history = names[0].history
        snapshots = names.filter { $0.kind == .snapshot }
        incrementalFiles = names.filter { $0.kind == .changes }
        start = (snapshots.first ?? names[0]).end
        end = names.map(\.end).max { ($0.index, $0.seconds) < ($1.index, $1.seconds) } ?? names[0].end
    }

    /// Groups files into chains. Standalone snapshots come first, ordered by time, which matters only for display. The
    /// chains follow, ordered by number.
    package static func group(_ names: [BackupName]) -> [BackupChain] {
        let singles = names.filter { $0.chain == nil }.sorted { ($0.end.seconds, $0.text) < ($1.end.seconds, $1.text) }

        var chains: [ChainID: [BackupName]] = [:]
        for name in names { if let id = name.chain { chains[id, default: []].append(name) } }
        return singles.map { BackupChain([$0]) } + chains.sorted { $0.key < $1.key }.map { BackupChain($0.value) }
    }

    /// The files that restore the newest state of any chain: one snapshot, and the incremental files after it. Another
    /// chain may have a later snapshot, and yet end earlier.
    package static func newestState(among names: [BackupName]) -> [BackupName] {
        let spans = group(names).flatMap(\.spans)
        let end = spans.map(\.end.index).max()
        guard let base = spans.filter({ $0.end.index == end }).flatMap(\.snapshots).max(by: BackupName.precedes) else {
            return []
        }

        return [base] + names.filter { $0.chain == base.chain && $0.kind == .changes && $0.end.index > base.end.index }
    }

    /// The entry after which the next incremental file must begin.
    package var head: BackupMoment { incrementalFiles.map(\.end).max { $0.index < $1.index } ?? end }

    package var title: String { id.map { "chain \($0)" } ?? snapshots[0].text }

    /// Describes the incremental files that no snapshot precedes; nil if there are none, or if the chain has no
    /// snapshot at all.
    package var missingStart: String? {
        // A new chain may get an incremental file in the second or two before its first snapshot is taken.
        guard let snapshot = snapshots.first, let file = incrementalFiles.first, file.end.index <= snapshot.end.index,
            file.end.seconds < snapshot.end.seconds - 2
        else { return nil }

        return "\(title) lacks the snapshot before \(file.text), so its changes before \(start) cannot be restored"
    }

    /// The restorable spans, judging by the file names alone.
    package var spans: [Span] {
        var spans: [Span] = []
        var rest = incrementalFiles[...]
        for snapshot in snapshots {
            if let last = spans.indices.last, snapshot.end.index <= spans[last].end.index {
                spans[last].snapshots.append(snapshot)
                spans[last].end.seconds = max(spans[last].end.seconds, snapshot.end.seconds)
                continue
            }

            var span = Span(start: snapshot.end, end: snapshot.end, snapshots: [snapshot])
            while let file = rest.first, file.first <= span.end.index.advanced(by: 1) {
                rest.removeFirst()
                guard file.end.index > span.end.index else { continue }
                span.end = file.end
                span.incrementalFileCount += 1
            }

            if !lacksFollowingFiles(snapshot) {
                span.gap = rest.first.map { Self.missing(after: span.end, before: $0) }
            }
            spans.append(span)
        }

        return spans
    }

    /// True if no incremental files are kept up to the next snapshot, as after one that retention keeps for its day or
    /// week.
    package func lacksFollowingFiles(_ snapshot: BackupName) -> Bool {
        guard let next = snapshots.first(where: { $0.end.index > snapshot.end.index }) else { return false }
        guard let oldest = incrementalFiles.first else { return true }
        return oldest.first > snapshot.end.index.advanced(by: 1) && oldest.end.index > next.end.index
    }

    /// Describes the hole between a moment and the next file.
    package static func missing(after moment: BackupMoment, before name: BackupName) -> String {
        let last = name.kind == .snapshot ? name.first : name.first.advanced(by: -1)
        return "the incremental file with the entries \(moment.index.advanced(by: 1)) to \(last) is missing, "
            + "before \(name.text)"
    }
}
