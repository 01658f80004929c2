package import MartletBackupCore
import MartletDataTransfer
import MartletIOInterfaces
import MartletMVCC
package import MartletPrimitives
import MartletSystemIO

/// A part of a history that is read in one go: a snapshot, and the incremental files up to a later snapshot or to a
/// span's end.
package struct BackupStretch {
    fileprivate let chain: BackupChain
    fileprivate let span: BackupChain.Span
    /// The index of its first snapshot in `span.snapshots`.
    fileprivate let first: Int
    fileprivate let last: LogIndex

    /// The state in its first snapshot.
    package var start: BackupMoment { span.snapshots[first].end }

    /// Describes the lost incremental file at which the stretch ends; nil if there is none.
    package var gap: String? { last == span.end.index ? span.gap : nil }

    /// True if the other stretch continues this one without a gap.
    package func leadsTo(_ other: BackupStretch?) -> Bool { chain.id != nil && last == other?.start.index }

    /// The part up to an entry; nil if the stretch begins later.
    func cut(after index: LogIndex) -> BackupStretch? {
        start.index > index ? nil : BackupStretch(chain: chain, span: span, first: first, last: min(last, index))
    }
}

/// Reads a history backwards, to find a change of which only the key is known.
extension BackupArchive {
    /// Divides the history that leads to a chain's end, or to a revision in that chain. The newest stretch comes first.
    ///
    /// Each stretch has twice the snapshots of the one before. So a recent change is found quickly, and a search
    /// through all backups restores only a few of their snapshots.
    package func stretches(leadingTo newest: BackupChain, revision: Int64?) -> [BackupStretch] {
        var stretches: [BackupStretch] = []
        for chain in predecessors(of: newest).reversed() {
            for span in chain.spans.reversed() {
                var count = 1
                var end = (span.snapshots.lastIndex { $0.end.revision <= (revision ?? .max) } ?? 0) + 1
                while end > 0 {
                    let last = span.snapshots.dropFirst(end).first?.end.index ?? span.end.index
                    end = max(0, end - count)
                    stretches.append(BackupStretch(chain: chain, span: span, first: end, last: last))
                    count *= 2
                }
            }
        }
        return stretches
    }

    /// Calls `body` for each key with one of the prefixes as it was at the start of a stretch, and then for their
    /// changes in order. Returns the revisions that this covers.
    ///
    /// - Parameter limit: The last revision to read; nil for all.
    package func forEachRecord(
        in stretch: BackupStretch, prefixes: [Bytes], through limit: Int64?, warn: (String) -> Void,
        _ body: (KeyRecord) -> Void
    ) throws -> ClosedRange<Int64>? {
        try withReplay(of: stretch.span, from: stretch.first, warn: warn) { replay, isOldest in
            var revision = replay.moment.revision
            // The incremental files have the times, so the history inside a snapshot is used only where no incremental
            // file has it.
            let start = isOldest ? replay.store.readableRevisions.lowerBound : revision
            guard start <= (limit ?? .max) else { return nil }
            try replay.store.forEachRecord(prefixes: prefixes, in: start...min(revision, limit ?? .max), body)

            try advance(replay, in: stretch.chain, to: limit.map { .revision($0) } ?? .newest, through: stretch.last) {
                let moment = replay.moment
                guard
                    let newChanges = replay.store.tailEvents(after: revision, through: moment.revision, maxBytes: .max)
                else { throw TransferError("the changes after revision \(revision) cannot be read") }
                revision = moment.revision

                for changes in newChanges {
                    try changes.visit { event, _ in
                        let deletion = event.isDelete ? changes.main : nil
                        var record = try event.withRecord { try KeyRecord($0, deletedAt: deletion, prefixes: prefixes) }
                        // A change that was saved only after a restart has no exact time.
                        if replay.earliestSeconds >= moment.seconds { record?.seconds = moment.seconds }
                        record?.isChange = true
                        record.map(body)
                    }
                }
            }
            return start...min(revision, limit ?? .max)
        }
    }

    /// Calls `body` for each key with one of the prefixes as it was at a revision of a stretch. Returns the time of
    /// that state, if the backups have it.
    package func forEachKey(
        in stretch: BackupStretch, prefixes: [Bytes], at revision: Int64, warn: (String) -> Void,
        _ body: (KeyRecord) -> Void
    ) throws -> Int? {
        let nearest = stretch.span.snapshots.lastIndex { $0.end.revision <= revision } ?? 0
        return try withReplay(of: stretch.span, from: nearest, warn: warn) { replay, _ in
            if replay.moment.revision < revision { try advance(replay, in: stretch.chain, to: .revision(revision)) }
            progress("reading the objects", 0, nil)
            try replay.store.forEachKey(prefixes: prefixes, at: revision, body)
            return replay.moment.revision == revision ? replay.moment.seconds : nil
        }
    }

    /// The chains that lead to a chain, from the oldest to that one. For a snapshot on its own, these are the earlier
    /// snapshots of its cluster.
    private func predecessors(of newest: BackupChain) -> [BackupChain] {
        guard let id = newest.id else {
            let earlier = chains.filter {
                $0.id == nil && $0.history == newest.history && $0.end.revision < newest.end.revision
            }
            return earlier.sorted { $0.end.revision < $1.end.revision } + [newest]
        }
        return chains.filter { other in other.id.map { $0.history == id.history && $0 < id } ?? false } + [newest]
    }

    /// Restores a snapshot of a span, or an earlier one if it is bad. `body` learns whether it is the span's first.
    private func withReplay<Result>(
        of span: BackupChain.Span, from first: Int, warn: (String) -> Void, _ body: (Replay, Bool) throws -> Result
    ) throws -> Result {
        var position = first
        while true {
            let scratch = try TemporaryDirectory("undelete", in: scratchParent)
            defer { scratch.remove() }

            let replay: Replay
            do { replay = try open(span.snapshots[position], in: scratch) } catch  where position > 0 {
                warn("\(error); trying the snapshot before it")
                position -= 1
                continue
            }
            return try body(replay, position == 0)
        }
    }
}
