package import Backups
import DataTransfer
import MVCC
import Primitives

/// The state that a source had at the chosen revision.
package struct SourceState {
    /// The name of the source, for people.
    package let title: String
    let choice: SourceChoice
    /// The time of the state, if the source has it.
    var seconds: Int?

    package var revision: Int64 { choice.revision }
}

/// Where the old versions are, and the moment that the user has named.
package struct UndeleteSource {
    package enum Origin {
        /// The target's own revisions since its last compaction.
        case history
        case snapshot(path: String, identities: [AgeIdentity], checksHash: Bool)
        case backups(BackupArchive, address: String)
    }

    /// What is to be read.
    struct Request {
        let scope: UndeleteScope
        /// The prefixes of the keys that are passed on.
        let areas: [Bytes]
        /// The create revisions of the target's keys, and the revision at which they were read.
        let live: (created: [Bytes: Int64], revision: Int64)
    }

    let origin: Origin
    var toRevision: Int64?
    /// For backups only.
    package var toSeconds: Int?

    package init(_ origin: Origin, toRevision: Int64?) {
        self.origin = origin
        self.toRevision = toRevision
    }

    /// Chooses the revision, and passes on the keys of that state.
    func read(_ request: Request, _ target: UndeleteTarget, _ body: (KeyRecord) -> Void) async throws -> SourceState {
        switch origin {
        case .history: return try await readHistory(of: target, request, body)
        case .backups(let archive, let address):
            return try Self.failing { try readBackups(archive, address, request, warn: target.progress.warn, body) }
        case .snapshot(let file, let identities, let checksHash):
            return try Self.failing {
                try AgeReader.withContent(of: file, identities: identities, in: nil) { path in
                    let saved = try SavedSnapshot(
                        path: path, checksHash: checksHash, progress: target.progress.transfer)
                    return try saved.withStore(in: nil) { try readSnapshot(file, in: $0, request, body) }
                }
            }
        }
    }

    private static func failing<Result>(_ body: () throws -> Result) throws(UndeleteError) -> Result {
        do { return try body() } catch { throw .failure("\(error)") }
    }

    private func readHistory(
        of target: UndeleteTarget, _ request: Request, _ body: (KeyRecord) -> Void
    ) async throws -> SourceState {
        let title = "the store's history"
        var search = DeletionSearch(request.scope, limit: toRevision, live: request.live.created)
        let oldest = try await target.oldestRevision(of: request.scope.key)
        if case let newest = min(request.live.revision, toRevision ?? .max), oldest <= newest {
            try await target.forEachRecord(prefixes: request.scope.watchedPrefixes, in: oldest...newest) {
                search.add($0)
            }
            search.endPart(oldest...newest)
        }
        guard let choice = try search.choice() else {
            throw search.failure(source: title, advice: "Older revisions are in backups and snapshots: use --from")
        }
        target.progress.update("reading the objects")
        try await target.forEachRecord(prefixes: request.areas, in: choice.revision...choice.revision, body)
        return SourceState(title: title, choice: choice)
    }

    private func readSnapshot(
        _ title: String, in store: Store, _ request: Request, _ body: (KeyRecord) -> Void
    ) throws -> SourceState {
        var search = DeletionSearch(request.scope, limit: toRevision, live: request.live.created)
        let oldest = store.readableRevisions.lowerBound
        if case let newest = min(store.currentRevision, toRevision ?? .max), oldest <= newest {
            try store.forEachRecord(prefixes: request.scope.watchedPrefixes, in: oldest...newest) { search.add($0) }
            search.endPart(oldest...newest)
        }
        guard let choice = try search.choice() else {
            throw search.failure(source: title, advice: "Try another snapshot")
        }
        try store.forEachKey(prefixes: request.areas, at: choice.revision, body)
        return SourceState(title: title, choice: choice)
    }

    private func readBackups(
        _ archive: BackupArchive, _ address: String, _ request: Request, warn: (String) -> Void,
        _ body: (KeyRecord) -> Void
    ) throws -> SourceState {
        let (chain, limit) = try moment(in: archive, warn: warn)
        var search = DeletionSearch(request.scope, limit: limit, live: request.live.created)
        var read: [(stretch: BackupStretch, revisions: ClosedRange<Int64>)] = []
        for stretch in archive.stretches(leadingTo: chain, revision: limit) {
            // A run of deletions may go on in an earlier stretch, but not across a gap.
            if let choice = try search.choice(), !choice.mayBeginEarlier || !stretch.leadsTo(read.last?.stretch) {
                break
            }
            let found = try archive.forEachRecord(
                in: stretch, prefixes: request.scope.watchedPrefixes, through: limit, warn: warn
            ) { search.add($0) }
            guard let revisions = found else { continue }
            search.endPart(
                revisions, startSeconds: revisions.lowerBound == stretch.start.revision ? stretch.start.seconds : nil)
            read.append((stretch, revisions))
            guard let gap = stretch.gap, limit.map(revisions.contains) != true else { continue }
            // The lost piece may have later versions of the keys, so the user decides whether the older ones will do.
            if let choice = try search.choice(), choice.reason == .unseenDeletion {
                throw UndeleteError.failure("\(gap). --to-revision \(choice.revision) takes the state before it")
            }
            warn(gap)
        }
        guard let choice = try search.choice(),
            let stretch = read.first(where: { $0.revisions.contains(choice.revision) })?.stretch
        else {
            throw search.failure(
                source: address, advice: "`backup list` shows what is there, and --history chooses another history")
        }
        let seconds = try archive.forEachKey(
            in: stretch, prefixes: request.areas, at: choice.revision, warn: warn, body)
        return SourceState(title: address, choice: choice, seconds: seconds)
    }

    /// The chain at whose end the search begins, or the chain and the revision of the moment that the flags name.
    private func moment(in archive: BackupArchive, warn: (String) -> Void) throws -> (BackupChain, Int64?) {
        let chains = archive.chains
        if let toSeconds {
            let target = BackupTarget.time(toSeconds)
            let revision = try archive.withState(at: target, warn: warn) { _, moment, _ in moment.revision }
            return (try BackupChoice(target, among: chains).chain, revision)
        }
        guard let toRevision else {
            let chain = try BackupTarget.newest.chain(among: chains)
            if archive.histories.count > 1 {
                warn(
                    "the backup location has several histories; this command uses that of \(chain.title), and "
                        + "--history chooses another")
            }
            return (chain, nil)
        }
        // A snapshot on its own has the revisions since its last compaction too.
        let later = chains.filter { $0.end.revision >= toRevision }.min { $0.end.revision < $1.end.revision }
        if let later, archive.histories.count == 1, chains.allSatisfy({ $0.id == nil }) { return (later, toRevision) }
        return (try BackupChoice(.revision(toRevision), among: chains).chain, toRevision)
    }
}
