package import Primitives

/// Decides which files a member removes after it has verified a new snapshot.
package struct BackupRetention {
    /// A restore raises the revision by this much unless it is told otherwise.
    package static let revisionBump: Int64 = 1_000_000_000

    private let names: [BackupName]
    private let newest: BackupName
    private let keptCount: Int

    /// - Parameter names: The files at the place, with `newest`, and without those that are known to be bad.
    package init(names: [BackupName], newest: BackupName, keptCount: Int) {
        self.names = names
        self.newest = newest
        self.keptCount = keptCount
    }

    /// Returns the files to remove. Snapshots come first: their pieces must stay as long as they do.
    ///
    /// - Parameter abandoned: The members that add no snapshots of their own any more. Theirs go when they are older
    ///   than all that are kept.
    package func expired(abandoned: [MemberID], intervalSeconds: Int) -> [BackupName] {
        let own = ownSnapshots
        guard own.count >= keptCount else { return [] }
        // Each crash can begin a chain. A series of crashes must not displace the snapshots from before it.
        let recent = newest.chain == nil ? Int.max : newest.end.seconds - (keptCount - 1) * intervalSeconds
        let count = own.dropLast(keptCount).prefix { $0.end.seconds < recent || $0.end.seconds > newest.end.seconds }
            .count
        let oldest = own[count]
        let others = names.filter { name in
            abandoned.contains { $0 == name.member } && name.end.seconds < oldest.end.seconds
        }
        var (snapshots, pieces) = (Array(own[..<count]) + others, [BackupName]())
        guard let kept = oldest.chain else { return snapshots }
        for chain in BackupChain.group(names) {
            guard let id = chain.id, id <= kept else { continue }
            if id.history == kept.history {
                pieces += chain.pieces.filter { id < kept || $0.end.index <= oldest.end.index }
            } else if oldest.end.revision - Self.revisionBump >= chain.end.revision,
                chain.end.seconds < oldest.end.seconds
            {
                // The revision shows that this cluster was restored from that one. A cluster that merely lost its
                // disk, and began empty, must leave the backups of its predecessor alone.
                snapshots += chain.snapshots
                pieces += chain.pieces
            }
        }
        return snapshots + pieces
    }

    /// The snapshots that count, from the oldest to `newest`.
    private var ownSnapshots: [BackupName] {
        let chains = BackupChain.group(names).filter { chain in
            // Snapshots with a time in the future come from a wrong clock. They are ignored and kept.
            guard let id = chain.id, let own = newest.chain else {
                return chain.id == newest.chain && chain.snapshots[0].member == newest.member
                    && chain.end.seconds <= newest.end.seconds
            }
            return id.history == own.history && id <= own
        }
        return chains.flatMap(\.snapshots).filter { $0 != newest } + [newest]
    }
}
