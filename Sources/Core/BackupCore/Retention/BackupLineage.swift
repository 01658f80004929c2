package import MartletPrimitives
import MartletStateMachine

/// What a store or a snapshot says about its history, and about those before it.
package struct BackupLineage: Equatable, Sendable {
    /// The ID of the store's history; nil before the cluster's first request, and for the data of etcd.
    package var history: UInt64?
    package var branch: Branch
    /// The histories from which this one was restored, the nearest first.
    package var ancestors: [Ancestor] = []
    package var ended: [EndedHistory] = []

    package init(history: UInt64?, branch: Branch, ancestors: [Ancestor] = [], ended: [EndedHistory] = []) {
        self.history = history
        self.branch = branch
        self.ancestors = ancestors
        self.ended = ended
    }

    /// Reads a meta table.
    ///
    /// - Parameter entry: The last entry in the store.
    package init(at entry: EntryID, meta value: (Bytes) -> Bytes?) {
        let terms = value(MetaKeys.terms).flatMap(TermHistory.init) ?? TermHistory()
        self.init(history: nil, branch: Branch(entry: entry, terms: terms))
        ancestors = Ancestor.list(value(Ancestor.metaKey))

        guard let clusterID = value(MetaKeys.cluster).flatMap(MetaKeys.parseBigEndian) else { return }
        ended = EndedHistory.list(value(EndedHistory.metaKey), clusterID: clusterID)

        let bootstrap = value(MetaKeys.bootstrap).flatMap(MetaKeys.parseBigEndian)
        if bootstrap != 0 { history = Ancestor.history(clusterID: clusterID, bootstrap: bootstrap ?? 0) }
    }
}

/// The operator's decision, at a restore, about which histories end. Nothing else ends a history.
package struct HistoryEnding: Sendable {
    /// The lineage of the data that `--replace` moves aside.
    package var replaced: BackupLineage?
    /// The last entry in the log of the replaced data.
    package var replacedLogEnd = LogIndex.zero
    /// True if the history of the restored backup ends too, although no store of it is replaced.
    package var endsRestored = false
    /// The last entry of each history at the location that is restored from. Another member than the replaced one may
    /// have written it.
    package var locationEnds: [UInt64: LogIndex] = [:]

    package init() {}

    /// The ended histories of the cluster that is restored from an image, the nearest first.
    package func histories(restoring image: BackupLineage) -> [EndedHistory] {
        var list: [EndedHistory] = []
        func add(_ more: [EndedHistory]) {
            for one in more where !list.contains(where: { $0.history == one.history }) { list.append(one) }
        }

        func ending(_ lineage: BackupLineage, logEnd: LogIndex) -> [EndedHistory] {
            guard let history = lineage.history else { return [] }
            let end = max(lineage.branch.entry.index, logEnd, locationEnds[history] ?? .zero)
            return [EndedHistory(history: history, branch: lineage.branch, end: end)]
        }

        if let replaced { add(ending(replaced, logEnd: replacedLogEnd) + replaced.ended) }
        if endsRestored { add(ending(image, logEnd: .zero)) }
        // A test restore inherits nothing, because the original cluster still counts those backups as its own.
        let endsImageHistory = endsRestored || list.contains { $0.history == image.history }
        if endsImageHistory { add(image.ended) }

        return list.prefix(EndedHistory.countMax).map { Self.recordingCoverage(of: image, in: $0) }
    }

    /// Records in `taken` how much of an ended history the image contains.
    private static func recordingCoverage(of image: BackupLineage, in ended: EndedHistory) -> EndedHistory {
        var ended = ended
        guard ended.history == image.history else {
            let known = image.ended.first { $0.history == ended.history && $0.branch == ended.branch }
            ended.taken = known?.taken ?? .zero
            return ended
        }

        if image.branch.has(ended.branch.entry) {
            ended.branch = image.branch
            ended.end = max(ended.end, image.branch.entry.index)
        }
        ended.taken = ended.branch.has(image.branch.entry) ? image.branch.entry.index : .zero
        return ended
    }
}
