package import MartletPrimitives

/// What one member's settings keep.
package struct RetentionRule: Equatable, Sendable {
    package var counts: BackupRetention.Counts
    /// See `BackupRetention.intervalSeconds`.
    package var intervalSeconds: Int

    package init(_ counts: BackupRetention.Counts, intervalSeconds: Int) {
        self.counts = counts
        self.intervalSeconds = intervalSeconds
    }
}

/// Classifies the files at a location for one writer: which have expired, and which belong to other histories. The
/// server and the package's timer both use it.
package struct BackupSurvey {
    /// The backups of a history that stay until a person removes them.
    package struct Other: Sendable {
        package let history: BackupHistory
        package let sizeBytes: Int
        /// True if the operator has ended the history, but it has written more backups since.
        package let livesOn: Bool
        /// True if a restore has led from that history to the writer's, or has replaced its data.
        package let isPredecessor: Bool
    }

    private let files: [BackupFile]
    private let names: [BackupName]
    private let maker: BackupRetention.Maker
    private let history: UInt64
    private let lineage: BackupLineage
    /// The names of the files that are truncated or were never read back; see `BackupRetention.doubted`.
    package var doubted: Set<String>
    /// The members that no longer write snapshots; see `BackupRetention.abandoned`.
    package var abandoned: [MemberID] = []

    package init(_ files: [BackupFile], for maker: BackupRetention.Maker, history: UInt64, lineage: BackupLineage) {
        self.files = files
        names = files.filter { !$0.isPart }.map(\.name)
        doubted = Set(files.filter { $0.sizeBytes == 0 && !$0.isPart }.map(\.text))
        self.maker = maker
        self.history = history
        self.lineage = lineage
    }

    /// Returns the files that no member's settings keep, in the order in which they may be removed.
    ///
    /// - Parameters:
    ///   - others: The rules of the other members; nil if one of them is unknown. They do not apply to a member's own
    ///     snapshots.
    ///   - newest: The snapshot that was just verified.
    ///   - live: See `BackupRetention.live`.
    ///   - isShortOfSpace: True if the location has no room. It then keeps no snapshot beyond the rules' numbers.
    package func expired(
        by own: RetentionRule, and others: [RetentionRule]? = [], newest: BackupName?, live: ChainID? = nil,
        isShortOfSpace: Bool = false
    ) -> [BackupName] {
        func expired(_ rule: RetentionRule) -> [BackupName] {
            var retention = BackupRetention(maker, history: history, branch: lineage.branch, counts: rule.counts)
            retention.ended = lineage.ended
            retention.doubted = doubted
            retention.abandoned = abandoned
            retention.live = live
            retention.intervalSeconds = isShortOfSpace ? 0 : rule.intervalSeconds
            return retention.expired(among: names, newest: newest)
        }

        let expiredByOthers = others?.filter { $0 != own }.map { Set(expired($0).map(\.text)) }
        return expired(own).filter { name in
            let isOwnSnapshot = name.history == history && name.member.map(BackupRetention.Maker.member) == maker
            if isOwnSnapshot { return true }
            return expiredByOthers?.allSatisfy { $0.contains(name.text) } ?? false
        }
    }

    /// The files of the writer's history that provably precede its state, and that no other branch needs.
    var precedingState: [BackupFile] {
        let retention = BackupRetention(maker, history: history, branch: lineage.branch, counts: .init())
        let texts = Set(retention.precedingState(names).map(\.text))
        return files.filter { texts.contains($0.text) }
    }

    /// The other histories, without the ended ones that are still ageing out.
    package var others: [Other] {
        BackupHistory.group(BackupChain.group(names.filter { $0.history != history })).compactMap { other in
            let own = files.filter { $0.name.history == other.id }
            let ended = lineage.ended.first { $0.history == other.id }
            if let inherited = ended?.inheritedFiles(among: names, doubted),
                inherited.files.count > inherited.leftOut.count
            {
                return nil
            }

            let isAncestor = lineage.ancestors.prefix { !$0.isGivenUp }.contains { $0.history == other.id }
            return Other(
                history: other, sizeBytes: own.reduce(0) { $0 + ($1.sizeBytes ?? 0) },
                livesOn: ended?.livesOn(among: names) ?? false, isPredecessor: isAncestor || ended != nil)
        }
    }
}
