package import MartletBackups
import MartletDataTransfer
package import MartletMVCC
import MartletPrimitives

/// The state that a source had at the chosen revision.
package struct SourceState {
    /// The name of the source, for people.
    package let title: String
    /// The flags that name the source in suggested commands. See `UndeleteSource.flags`.
    package let flags: String
    var choice: SourceChoice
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
        /// The history of another datastore, in a temporary store.
        case converted(Store, name: String)
        case backups(BackupArchive, address: String)
    }

    /// The point in the backups from which a search goes backwards.
    private struct SearchStart {
        let chain: BackupChain
        /// The newest revision to read; nil for the chain's last revision.
        var limit: Int64?
        /// The histories from which the chain's history was restored. The search continues in them.
        var ancestors: [Ancestor] = []
    }

    package let origin: Origin
    /// The flags that name the source, for the commands that a plan advises. Each has a space before it.
    package var flags: String
    package var toRevision: Int64?
    /// For backups only.
    package var toSeconds: Int?

    package init(_ origin: Origin, flags: String) {
        self.origin = origin
        self.flags = flags
    }

    /// The name of the source, for people.
    package var title: String {
        switch origin {
        case .history: "the store's history"
        case .snapshot(let name, _, _), .converted(_, let name), .backups(_, let name): name
        }
    }

    /// True for the store's own history, which only a running store can supply.
    package var isStore: Bool { if case .history = origin { true } else { false } }

    /// The times of the oldest and of the newest state; nil for a source without times.
    package var times: (oldest: Int, newest: Int)? {
        guard case .backups(let archive, _) = origin else { return nil }
        return (archive.chains.map(\.start.seconds).min() ?? 0, archive.chains.map(\.end.seconds).max() ?? 0)
    }

    /// The revision at which backups end; 0 for another source.
    func lastSavedRevision() throws -> Int64 {
        guard case .backups(let archive, _) = origin else { return 0 }
        return try moment(in: archive, warn: { _ in }).chain.spans.last?.end.revision ?? 0
    }

    /// The same source with another moment.
    func at(_ revision: Int64?) -> UndeleteSource {
        var source = self
        source.toRevision = revision
        source.toSeconds = nil
        return source
    }

    /// Gives the history to a reader, and then passes on the keys of the state that it has chosen, if it chooses one.
    ///
    /// - Parameters:
    ///   - newest: The target's revision, up to which its history is read.
    ///   - areas: The prefixes of the keys that are passed on.
    ///   - make: Makes the reader for the revision of the named moment, if there is one.
    func read<Reader: HistoryReader>(
        _ target: UndeleteTarget, through newest: Int64, areas: [Bytes] = [], reader make: (Int64?) -> Reader,
        _ body: (KeyRecord) -> Void = { _ in }
    ) async throws -> (reader: Reader, state: SourceState?) {
        switch origin {
        case .history:
            var reader = make(toRevision)
            let state = try await readHistory(of: target, through: newest, &reader, areas, body)
            return (reader, state)
        case .backups(let archive, _):
            return try Self.wrappingErrors {
                let start = try moment(in: archive, warn: target.progress.warn)
                var reader = make(start.limit)
                let state = try readBackups(archive, start, &reader, areas, target.progress, body)
                return (reader, state)
            }
        case .converted(let store, _):
            var reader = make(toRevision)
            let state = try Self.wrappingErrors { try readSnapshot(store, &reader, areas, body) }
            return (reader, state)
        case .snapshot(let file, let identities, let checksHash):
            var reader = make(toRevision)
            let state = try Self.wrappingErrors {
                try AgeReader.withContent(of: file, identities: identities, in: nil) { path in
                    let saved = try SavedSnapshot(
                        path: path, checksHash: checksHash, progress: target.progress.transfer)
                    return try saved.withStore(in: nil) { try readSnapshot($0, &reader, areas, body) }
                }
            }
            return (reader, state)
        }
    }

    private static func wrappingErrors<Result>(_ body: () throws -> Result) throws(UndeleteError) -> Result {
        do { return try body() } catch { throw .failure("\(error)") }
    }

    private func readHistory(
        of target: UndeleteTarget, through revision: Int64, _ reader: inout some HistoryReader, _ areas: [Bytes],
        _ body: (KeyRecord) -> Void
    ) async throws -> SourceState? {
        let prefixes = reader.prefixes
        let oldest = try await target.oldestRevision(of: prefixes[0])
        if case let newest = min(revision, toRevision ?? .max), oldest <= newest {
            try await target.forEachRecord(prefixes: prefixes, in: oldest...newest) { reader.add($0) }
            reader.endPart(oldest...newest, startSeconds: nil)
        }

        guard let choice = try choice(of: reader, advice: "Older revisions are in backups and snapshots: use --from")
        else { return nil }

        target.progress.update("reading the objects")
        try await target.forEachRecord(prefixes: areas, in: choice.revision...choice.revision, body)
        return SourceState(title: title, flags: flags, choice: choice)
    }

    private func readSnapshot(
        _ store: Store, _ reader: inout some HistoryReader, _ areas: [Bytes], _ body: (KeyRecord) -> Void
    ) throws -> SourceState? {
        let prefixes = reader.prefixes
        let oldest = store.readableRevisions.lowerBound
        if case let newest = min(store.currentRevision, toRevision ?? .max), oldest <= newest {
            try store.forEachRecord(prefixes: prefixes, in: oldest...newest) { reader.add($0) }
            reader.endPart(oldest...newest, startSeconds: nil)
        }

        guard let choice = try choice(of: reader, advice: "Try another snapshot") else { return nil }
        try store.forEachKey(prefixes: areas, at: choice.revision, body)
        return SourceState(title: title, flags: flags, choice: choice)
    }

    private func readBackups(
        _ archive: BackupArchive, _ start: SearchStart, _ reader: inout some HistoryReader,
        _ areas: [Bytes], _ progress: UndeleteProgress, _ body: (KeyRecord) -> Void
    ) throws -> SourceState? {
        let warn = progress.warn
        let prefixes = reader.prefixes
        var read: [(stretch: BackupStretch, revisions: ClosedRange<Int64>)] = []
        let own = archive.stretches(leadingTo: start.chain, revision: start.limit)
        for stretch in own + archive.stretches(of: start.ancestors) {
            if let last = read.last?.stretch,
                try !reader.needsOlderPart(isAdjacent: stretch.leadsTo(last), before: last.start.seconds)
            {
                break
            }

            let first = stretch.start.revision
            let total = Int((read.last?.revisions.lowerBound ?? start.limit ?? start.chain.end.revision) - first)
            let ownProgress = archive.progress
            defer { archive.progress = ownProgress }

            reader.note(first, at: stretch.start.seconds)
            let found = try archive.forEachRecord(in: stretch, prefixes: prefixes, through: start.limit, warn: warn) {
                reader.add($0)
                guard $0.revision > first else { return }

                // The archive's own reports of a replay have no figures, and would replace these.
                archive.progress = { _, _, _ in }
                progress.update("reading the changes", done: Int($0.revision - first), total: total, unit: "revisions")
            }
            guard let revisions = found else { continue }

            reader.endPart(
                revisions, startSeconds: revisions.lowerBound == stretch.start.revision ? stretch.start.seconds : nil)
            read.append((stretch, revisions))

            guard let gap = stretch.gap, start.limit.map(revisions.contains) != true else { continue }
            // The missing backup file may have had later versions of the keys, so the user must decide whether to
            // accept the older ones.
            if let choice = try reader.choice(), choice.reason == .unseenDeletion {
                throw UndeleteError.failure("\(gap). --to-revision \(choice.revision) takes the state before it")
            }
            warn(gap)
        }

        if reader.needsGapsNamed, let gaps = Self.describeGaps(between: read.prefix(own.count)) { warn(gaps) }

        let advice = "`backup list` shows what is there, and --history chooses another history"
        guard let choice = try choice(of: reader, advice: advice),
            let stretch = read.first(where: { $0.revisions.contains(choice.revision) })?.stretch
        else { return nil }

        let seconds = try archive.forEachKey(in: stretch, prefixes: areas, at: choice.revision, warn: warn, body)
        return SourceState(title: title, flags: flags, choice: choice, seconds: seconds)
    }

    /// Names the revisions of which the backups keep no changes, as after the removal of incremental files for room.
    ///
    /// - Parameter parts: The parts that were read, the newest first.
    private static func describeGaps(between parts: ArraySlice<(stretch: BackupStretch, revisions: ClosedRange<Int64>)>)
        -> String?
    {
        let gaps = zip(parts, parts.dropFirst()).compactMap { newer, older -> String? in
            guard older.stretch.gap == nil, older.revisions.upperBound < newer.revisions.lowerBound else { return nil }
            return "\(older.revisions.upperBound + 1) to \(newer.revisions.lowerBound), before "
                + UTCTime.text(newer.stretch.start.seconds)
        }
        guard let newest = gaps.first else { return nil }

        var text = "the backups have a gap at the revisions \(newest)"
        if gaps.count > 1 { text += ", and \(counted(gaps.count - 1, "earlier gap")) that `backup list` shows" }
        return text + ". Only the states before and after a gap are known"
    }

    /// Returns nil only if the reader needs no state.
    private func choice(of reader: some HistoryReader, advice: String) throws -> SourceChoice? {
        if let choice = try reader.choice() { return choice }
        if let failure = reader.failure(source: title, advice: advice) { throw failure }
        return nil
    }

    /// The chain at whose end the search begins, or the chain and the revision of the moment that the flags name.
    private func moment(in archive: BackupArchive, warn: (String) -> Void) throws -> SearchStart {
        let chains = archive.chains
        if let toSeconds {
            let target = BackupTarget.time(toSeconds)
            let revision = try archive.withState(at: target, warn: warn) { _, moment, _ in moment.revision }
            let chain = try BackupChoice(target, among: chains).chain
            return SearchStart(chain: chain, limit: revision, ancestors: archive.ancestors(of: chain))
        }

        guard let toRevision else {
            var ancestors: [Ancestor] = []
            let chain = try BackupTarget.newest.chain(among: chains) { chain in
                ancestors = archive.ancestors(of: chain)
                return ancestors
            }

            let known: [UInt64?] = [chain.history] + ancestors.map(\.history)
            if archive.histories.contains(where: { !known.contains($0.id) }) {
                warn(
                    "the backup location has several histories; this command uses that of \(chain.title), and "
                        + "--history chooses another")
            }
            return SearchStart(chain: chain, ancestors: ancestors)
        }

        // A snapshot without incremental files also contains the revisions since its last compaction.
        let later = chains.filter { $0.end.revision >= toRevision }.min { $0.end.revision < $1.end.revision }
        if let later, archive.histories.count == 1, chains.allSatisfy({ $0.id == nil }) {
            return SearchStart(chain: later, limit: toRevision)
        }

        let chain = try BackupChoice(.revision(toRevision), among: chains).chain
        return SearchStart(chain: chain, limit: toRevision, ancestors: archive.ancestors(of: chain))
    }
}
