import DataTransfer
import Primitives

/// The moment to restore.
package enum BackupTarget: Equatable, Sendable {
    case newest
    /// The state right after the entry that made this revision.
    case revision(Int64)
    /// The state at the end of this second since 1970.
    case time(Int)

    /// Chooses the chain that has the moment. Throws if none has it, or if it is unclear which one is meant.
    ///
    /// - Parameter chains: At least one, in the order of `BackupChain.group`.
    package func chain(among chains: [BackupChain]) throws -> BackupChain {
        if self == .newest { return try Self.newest(among: chains) }
        let begun = chains.filter { compare($0.start) <= 0 }
        let covering = begun.filter { $0.id != nil && !$0.snapshots.isEmpty && compare($0.end) >= 0 }
        if let last = covering.last {
            // A chain may begin with the revision, or in the second, with which the one before it ends.
            guard covering.dropLast().allSatisfy({ compare($0.end) == 0 && compare(last.start) == 0 }) else {
                throw Self.ambiguity(covering)
            }
            return last
        }
        // The first piece has changes from before its end, so a target that no chain precedes may lie in it.
        let cut = chains.first { chain in
            chain.missingStart != nil && compare(chain.start) > 0
                && (begun.isEmpty || compare(chain.pieces[0].end) <= 0)
        }
        let cause = cut?.missingStart.map { "\($0); " } ?? ""
        guard !begun.isEmpty else {
            let oldest = chains.map(\.start).min { $0.seconds < $1.seconds } ?? chains[0].start
            throw TransferError(cause + "the backups do not reach back that far: the oldest moment is \(oldest)")
        }
        if case .revision(let revision) = self {
            if let single = begun.last(where: { $0.id == nil && $0.end.revision == revision }) { return single }
            let before = begun.filter { !$0.snapshots.isEmpty }.map(\.end).max { $0.revision < $1.revision }
            throw Self.gap(cause + "no backup has revision \(revision)", last: before)
        }
        let chain = try Self.newest(among: begun)
        // Pieces from before the first snapshot of a later chain show that `chain` was no longer the newest state.
        for later in chains where compare(later.start) > 0 {
            if later.pieces.contains(where: { $0.end.seconds > chain.end.seconds && compare($0.end) <= 0 }) {
                throw Self.gap("\(later.title) has changes of that time, but no snapshot before them", last: chain.end)
            }
        }
        if let id = chain.id, let next = chains.first(where: { $0.id?.history == id.history && ($0.id ?? id) > id }),
            next.start.revision != chain.end.revision
        {
            throw Self.gap("the changes between \(chain.title) and \(next.start) were not saved", last: chain.end)
        }
        return chain
    }

    /// The snapshots from which the moment can be reached, the nearest one first.
    func snapshots(of chain: BackupChain) -> [BackupName] {
        let begun = chain.snapshots.filter { compare($0.end) <= 0 }
        guard case .revision = self else { return begun.reversed() }
        // A snapshot of the very revision may have leases and users from after it.
        return begun.filter { compare($0.end) < 0 }.reversed() + begun.filter { compare($0.end) == 0 }
    }

    /// Negative if the moment is before the target, and positive if it is after it.
    func compare(_ moment: BackupMoment) -> Int {
        switch self {
        case .newest: -1
        case .revision(let revision): moment.revision == revision ? 0 : moment.revision < revision ? -1 : 1
        case .time(let seconds): moment.seconds == seconds ? 0 : moment.seconds < seconds ? -1 : 1
        }
    }

    static func gap(_ problem: String, last: BackupMoment?) -> TransferError {
        guard let last else { return TransferError(problem) }
        let flag = last.revision > 0 ? "--to-revision \(last.revision)" : "--to-time \(UTCTime.text(last.seconds))"
        return TransferError("\(problem). The last moment before it that can be restored is \(last) (\(flag))")
    }

    private static func newest(among chains: [BackupChain]) throws -> BackupChain {
        let singles = chains.filter { $0.id == nil }
        // A time in the future comes from a wrong clock.
        let single = singles.last { $0.end.seconds <= UTCTime.now + 3600 } ?? singles.last
        if let last = chains.last, let id = last.id, last.end.seconds >= single?.end.seconds ?? 0 {
            let rivals = chains.filter { other in
                other.id != nil && other.end.seconds > last.end.seconds
                    && (other.id?.history != id.history || other.end.index > last.end.index)
            }
            guard rivals.isEmpty else { throw ambiguity(rivals + [last]) }
            return last
        }
        var best = single ?? chains[0]
        // A member that is cut off from its cluster goes on saving an old state. So the members' last snapshots
        // compete, if their terms and indexes both show which is ahead.
        var seen: Set<MemberID?> = [best.snapshots[0].member]
        for other in singles.reversed() where seen.insert(other.snapshots[0].member).inserted {
            let isAhead = other.end.index > best.end.index && other.end.entry.term >= best.end.entry.term
            let cluster = best.snapshots[0].clusterID
            if cluster != nil, other.snapshots[0].clusterID == cluster, isAhead { best = other }
        }
        return best
    }

    private static func ambiguity(_ chains: [BackupChain]) -> TransferError {
        let choices = chains.map { "\($0.title), from \($0.start) to \($0.end)" }.joined(separator: "; ")
        return TransferError("several histories have that moment; choose one with --chain: \(choices)")
    }
}
