import MartletBackupCore
import MartletDataTransfer
import MartletPrimitives

extension BackupHistory {
    /// The chain with the last entry. Throws if the history has forked, as after a start from an old copy of a disk.
    func newestChain() throws -> BackupChain {
        func rank(_ chain: BackupChain) -> (LogIndex, Int) { (chain.end.index, chain.snapshots.isEmpty ? 0 : 1) }
        let best = chains.reversed().max { rank($0) < rank($1) } ?? chains[0]

        let rivals = chains.filter { other in
            guard other.end.index < best.end.index else { return false }
            if let later = other.id, let earlier = best.id, earlier < later { return true }
            return other.end.entry.term > best.end.entry.term
        }
        guard let rival = rivals.last else { return best }
        throw Self.ambiguity([best, rival])
    }

    /// Chooses the chain that has a revision or a time.
    ///
    /// - Parameter order: Negative for a moment before the target, and positive for one after it.
    func chain(at target: BackupTarget, order: (BackupMoment) -> Int) throws -> BackupChain {
        let begun = chains.filter { order($0.start) <= 0 }
        let covering = begun.filter { $0.id != nil && !$0.snapshots.isEmpty && order($0.end) >= 0 }
        if let last = covering.last {
            // A chain may begin with the revision, or in the second, with which the one before it ends.
            guard covering.dropLast().allSatisfy({ order($0.end) == 0 && order(last.start) == 0 }) else {
                throw Self.ambiguity(covering)
            }
            return last
        }

        // The first incremental file has changes from before its end, so a target that no chain precedes may lie in it.
        let cut = chains.first { chain in
            chain.missingStart != nil && order(chain.start) > 0
                && (begun.isEmpty || order(chain.incrementalFiles[0].end) <= 0)
        }
        let cause = cut?.missingStart.map { "\($0); " } ?? ""
        guard !begun.isEmpty else {
            throw TransferError(cause + "the backups do not reach back that far: the oldest moment is \(start)")
        }

        if case .revision(let revision) = target {
            if let single = begun.last(where: { $0.id == nil && $0.end.revision == revision }) { return single }
            let before = begun.filter { !$0.snapshots.isEmpty }.map(\.end).max { $0.revision < $1.revision }
            throw BackupTarget.gap(cause + "no backup has revision \(revision)", last: before)
        }

        let chain = try BackupHistory(id: id, chains: begun).newestChain()
        // Incremental files from before the first snapshot of a later chain show that `chain` was no longer the newest
        // state.
        for later in chains where order(later.start) > 0 {
            if later.incrementalFiles.contains(where: { $0.end.index > chain.end.index && order($0.end) <= 0 }) {
                let problem = "\(later.title) has changes of that time, but no snapshot before them"
                throw BackupTarget.gap(problem, last: chain.end)
            }
        }

        if let id = chain.id, let next = chains.first(where: { ($0.id ?? id) > id }),
            next.start.revision != chain.end.revision
        {
            let problem = "the changes between \(chain.title) and \(next.start) were not saved"
            throw BackupTarget.gap(problem, last: chain.end)
        }
        return chain
    }

    private static func ambiguity(_ chains: [BackupChain]) -> TransferError {
        let choices = chains.map { "\($0.title), from \($0.start) to \($0.end)" }.joined(separator: "; ")
        return TransferError(
            "the cluster went back to an earlier state, so several backups contain that moment; choose a chain with "
                + "--chain, or restore a snapshot's file: \(choices)")
    }
}
