package import MartletBackupCore
import MartletMVCC
import MartletPrimitives

/// Follows a history back across the restores that have led to it.
extension BackupArchive {
    /// The histories from which that of a chain was restored, the nearest first. Empty if its snapshot cannot be read.
    package func ancestors(of chain: BackupChain) -> [Ancestor] {
        guard histories.count > 1, let snapshot = chain.snapshots.last, let replay = try? open(snapshot) else {
            return []
        }
        return Ancestor.list(replay.store.meta(Ancestor.metaKey))
    }

    /// The stretches of these histories, each up to the moment that was restored. The newest comes first.
    package func stretches(of ancestors: [Ancestor]) -> [BackupStretch] {
        ancestors.prefix { !$0.isGivenUp }.flatMap { ancestor -> [BackupStretch] in
            let begun = chains.filter {
                $0.history == ancestor.history && !$0.snapshots.isEmpty && $0.start.index <= ancestor.index
            }
            guard let last = begun.last else { return [] }
            return stretches(leadingTo: last, revision: nil).compactMap { $0.cut(after: ancestor.index) }
        }
    }
}
