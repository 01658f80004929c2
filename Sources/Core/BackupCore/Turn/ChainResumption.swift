package import MartletPrimitives

/// What a leader does with the chains at its backup location. The members agree on nothing beyond their log.
package enum ChainResumption: Equatable, Sendable {
    /// Adds incremental files to a chain, from the entry after this one.
    case resume(ChainID, after: LogIndex, hasSnapshot: Bool)
    case begin(ChainID)

    /// Resumes the last chain of the leader's history if its newest state can be restored, and the leader has all
    /// entries after it.
    ///
    /// A chain is not resumed if its snapshots are behind those of an earlier chain, which happens if an isolated
    /// leader began it. Retention keeps the latest snapshots, so the location would need room for those of both chains.
    ///
    /// - Parameters:
    ///   - chains: In the order of `BackupChain.group`.
    ///   - broken: The chain that this leader has given up. The location may no longer show it.
    ///   - isForked: True for a file of another branch.
    ///   - continues: True if an entry is in the leader's history, and its backlog contains all later ones.
    package init(
        among chains: [BackupChain], history: UInt64, broken: ChainID? = nil,
        isForked: (BackupName) -> Bool = { _ in false }, continues: (EntryID) -> Bool
    ) {
        let related = chains.filter { $0.id?.history == history }
        let latest = related.flatMap(\.snapshots).filter { !isForked($0) }.map(\.end.index).max() ?? .zero
        let isOvertaken = related.last?.snapshots.last.map { $0.end.index < latest } ?? false

        if broken == nil, !isOvertaken, let own = related.last, let id = own.id, own.spans.last?.gap == nil,
            continues(own.head.entry), continues(own.end.entry)
        {
            self = .resume(id, after: own.head.index, hasSnapshot: !own.snapshots.isEmpty)
        } else {
            let number = max(chains.last?.id?.number ?? 0, broken?.number ?? 0)
            self = .begin(ChainID(number: number + 1, history: history))
        }
    }
}

/// Compares what a backup location has of a chain with what its leader has sent there.
package enum ChainAudit: Equatable, Sendable {
    /// All that was sent can be restored. The next audit needs no file that begins before this entry.
    case sound(from: LogIndex)
    /// A restore would end at this moment; nil if the chain has nothing to restore.
    case broken(last: BackupMoment?)

    /// - Parameter names: The chain's files.
    package init(_ names: [BackupName], sent: LogIndex) {
        let chain = BackupChain.group(names).first
        guard let span = chain?.spans.last, span.end.index >= sent, let base = span.snapshots.last?.end.index else {
            self = .broken(last: chain?.spans.last?.end)
            return
        }

        let starts = names.filter { $0.end.index > base }.map(\.first)
        self = .sound(from: min(base, sent, starts.min() ?? base))
    }
}
