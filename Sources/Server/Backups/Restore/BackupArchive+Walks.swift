package import MartletBackupCore
import MartletDataTransfer
import MartletIOInterfaces
import MartletMVCC
package import MartletPrimitives
import MartletWire

/// A change of one key.
package struct KeyChange {
    package enum Kind: String {
        case created, changed, deleted
    }

    package let moment: BackupMoment
    /// The earliest time of the change. It is before that of `moment` if the change was saved only after a restart.
    package let earliestSeconds: Int
    package let kind: Kind
    package let key: Bytes
}

/// Walks through whole chains. A walk reports each problem, and continues with the next snapshot. It throws only if the
/// disk of the scratch file fails, which says nothing about the backups.
extension BackupArchive {
    /// Restores each snapshot of a chain, and applies the incremental files up to the next one, whose hash must be the
    /// same.
    ///
    /// - Parameters:
    ///   - since: Leaves out what is not needed for the moments from this time on.
    ///   - onVerified: Called with the start and the end of each sound part, and with the hash of its keys.
    package func verify(
        _ chain: BackupChain, since: Int, onVerified: (BackupMoment, BackupMoment, UInt32) -> Void,
        onProblem: (String) -> Void
    ) throws {
        var reached: (moment: BackupMoment, hash: UInt32)?
        let snapshots = snapshots(of: chain, since: since, onProblem)
        for (position, snapshot) in snapshots.enumerated() {
            do {
                let before = reached.take()
                let replay = try open(snapshot)
                let start = replay.moment
                if let before, before.moment.index == start.index, before.hash != replay.store.stateHash {
                    onProblem("\(snapshot.text): its hash does not match the result of the incremental files before it")
                }

                let next =
                    chain.lacksFollowingFiles(snapshot)
                    ? start.index : snapshots.dropFirst(position + 1).first?.end.index
                // The incremental files up to the newest snapshot may not have been sent yet.
                try advance(replay, in: chain, to: .newest, through: next.map { min($0, chain.head.index) })

                reached = (replay.moment, replay.store.stateHash)
                onVerified(start, replay.moment, try replay.store.makeReader().hashKV(revision: 0).hash)
            } catch let error as TargetDiskFailure { throw error } catch { onProblem("\(error)") }
        }
    }

    /// Calls `body` for each change of the keys with a prefix, from a time on.
    package func forEachChange(
        in chain: BackupChain, prefix: [UInt8], since: Int, _ body: (KeyChange) -> Void, onProblem: (String) -> Void
    ) throws {
        if chain.incrementalFiles.isEmpty { return }

        var reached = LogIndex.zero
        let head = chain.head.index
        let start = lastEntry(before: since, in: chain)
        var hasBegun = false

        for snapshot in snapshots(of: chain, since: since, onProblem)
        where (reached..<head).contains(snapshot.end.index) && !chain.lacksFollowingFiles(snapshot) {
            do {
                let replay = try open(snapshot)
                defer { reached = min(head, replay.moment.index.advanced(by: 1)) }
                var revision = replay.moment.revision
                var latestSeconds = Int.min

                try advance(replay, in: chain, to: .newest, through: head) {
                    let moment = replay.moment
                    let newChanges =
                        replay.store.tailEvents(after: revision, through: moment.revision, maxBytes: .max) ?? []
                    revision = moment.revision

                    // After the first change that may be as new as `since`, all entries are included, whatever their
                    // times.
                    let isBehind = moment.seconds + BackupTimeline.slackSeconds < latestSeconds
                    latestSeconds = max(latestSeconds, moment.seconds)
                    guard moment.index > start.index else { return }
                    hasBegun = hasBegun || moment.seconds >= since || isBehind || !start.isClear
                    guard hasBegun else { return }

                    for event in newChanges.flatMap(\.events) where event.withKey({ $0.starts(with: prefix) }) {
                        let version = try event.withRecord { try KeyValueView(decoding: $0).version }
                        let putKind: KeyChange.Kind = version == 1 ? .created : .changed
                        let kind = event.isDelete ? .deleted : putKind
                        let key = event.withKey { Bytes(copying: $0) }
                        body(KeyChange(moment: moment, earliestSeconds: replay.earliestSeconds, kind: kind, key: key))
                    }
                }
            } catch let error as TargetDiskFailure { throw error } catch { onProblem("\(error)") }
        }
    }

    /// Describes the changes from a time on that the walks cannot show, and the times that they cannot trust. A missing
    /// incremental file is not included, because the walk itself reports it.
    package func warnings(since: Int) -> [String] {
        histories.flatMap { history in
            let start = BackupTimeline(history.chains).lastEntry(before: since)
            // A bucket's rule that expires old objects leaves incremental files without their snapshot all the time.
            var texts = history.chains.filter { $0.start.index > start.index }.compactMap(\.missingStart)
            texts += history.gaps.filter { $0.end.index > start.index }.map(\.description)

            if !start.isClear, since > 0 {
                let ends = history.chains.flatMap { $0.incrementalFiles + $0.snapshots }.map(\.end)
                let first = ends.first { $0.index == start.index } ?? history.start
                texts.append(
                    "a member's clock was wrong, so --since includes everything after revision \(first.revision)")
            }
            return texts
        }
    }

    private func lastEntry(before seconds: Int, in chain: BackupChain) -> (index: LogIndex, isClear: Bool) {
        BackupTimeline(chains.filter { $0.history == chain.history }).lastEntry(before: seconds)
    }

    private func snapshots(of chain: BackupChain, since: Int, _ onProblem: (String) -> Void) -> [BackupName] {
        let start = lastEntry(before: since, in: chain).index
        func isBefore(_ moment: BackupMoment) -> Bool { moment.index <= start && moment.seconds < since }

        if isBefore(chain.end) { return [] }
        if chain.snapshots.isEmpty { onProblem("\(chain.title) has no snapshot") }
        return Array(chain.snapshots[(chain.snapshots.lastIndex { isBefore($0.end) } ?? 0)...])
    }
}
