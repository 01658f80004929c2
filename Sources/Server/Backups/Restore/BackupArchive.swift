import Glibc
package import MartletBackupCore
package import MartletDataTransfer
import MartletIOInterfaces
import MartletMVCC
import MartletMemberCore
package import MartletPrimitives
import MartletSnapshots
import MartletStateMachine
import MartletSystemIO

/// The backups at a backup location, for reading.
package final class BackupArchive {
    /// The number of incremental files that are read at once. Up to `readAheadBytes` are read of each.
    private static let readAheadCount = 32
    private static let readAheadBytes = 1 << 20

    /// There is at least one chain. The order is that of `BackupChain.group`.
    package let chains: [BackupChain]
    /// The highest revision in any backup at the location, including the chains that were not chosen.
    package let newestRevision: Int64
    /// The parent of scratch directories; nil for the system's directory for temporary files.
    package var scratchParent: String?
    package var progress: TransferProgress = { _, _, _ in }
    /// The last entry of each history at the location.
    package let ends: [UInt64: LogIndex]
    /// See `BackupChoice.checkReplacing`. Leave it empty if the operator has chosen a history.
    package var replacedHistories: [UInt64] = []
    /// The size of each file in bytes, by its name.
    let sizes: [String: Int]
    private let location: any BackupLocation
    private let identities: [AgeIdentity]
    /// The first bytes of the incremental files that are needed next.
    private var readAhead: [String: Bytes] = [:]

    /// - Parameters:
    ///   - chain: The number or the whole ID of the only chain to use; nil for all.
    ///   - history: The ID of the only history to use; nil for all.
    package init(
        _ location: any BackupLocation, address: String, identities: [AgeIdentity], chain: String? = nil,
        history: String? = nil
    ) throws {
        self.location = location
        self.identities = identities

        let files = try location.files(in: .all).filter { !$0.isPart }
        sizes = Dictionary(files.map { ($0.text, $0.sizeBytes ?? 0) }, uniquingKeysWith: max)
        let listed = files.map(\.name)
        ends = Dictionary(
            listed.compactMap { name in name.history.map { ($0, name.end.index) } }, uniquingKeysWith: max)

        let names = EarlierSnapshots(location: location, identities: identities).completedNames(listed)
        newestRevision = names.map(\.end.revision).max() ?? 0
        chains = BackupChain.group(names).filter { found in
            if let history, found.history == nil || found.history != UInt64(history, radix: 16) { return false }
            guard let chain else { return true }
            return found.id.map { $0.description == chain || $0.number == Int(chain) } ?? false
        }

        guard !chains.isEmpty else {
            let wanted = [chain.map { "chain \($0)" }, history.map { "history \($0)" }].compactMap { $0 }
            throw TransferError("\(address) has no " + (wanted.isEmpty ? "backups" : wanted.joined(separator: " of ")))
        }
    }

    package var histories: [BackupHistory] { BackupHistory.group(chains) }

    /// Throws if a backup's time is in the future by this machine's clock. A relative time such as "10m ago" would then
    /// select the wrong moment.
    package func checkClock(now: Int) throws {
        guard let latest = chains.map(\.end).max(by: { $0.seconds < $1.seconds }), latest.seconds > now + 60 else {
            return
        }
        throw TransferError(
            "this machine's clock says \(UTCTime.text(now)), but the backups have \(latest): give an absolute time, "
                + "or a revision")
    }

    /// Rebuilds the store of a moment in an unlinked file, and passes it to `body` with the title of its chain.
    ///
    /// - Parameter warn: Called for doubts about the choice, and for a bad snapshot that an older one replaces without
    ///   loss.
    package func withState<Result>(
        at target: BackupTarget, warn: (String) -> Void, _ body: (SavedSnapshot, BackupMoment, String) throws -> Result
    ) throws -> Result {
        try withState(at: target, doubt: { warn($0.text) }, body)
    }

    /// Like `withState(at:warn:_:)`, for a caller that needs the kind of each warning.
    package func withState<Result>(
        at target: BackupTarget, doubt: (RestoreWarning) -> Void,
        _ body: (SavedSnapshot, BackupMoment, String) throws -> Result
    ) throws -> Result {
        try describingHistories { try withChosenState(at: target, warn: { doubt(RestoreWarning($0, $1)) }, body) }
    }

    private func withChosenState<Result>(
        at target: BackupTarget, warn: (RestoreWarning.Kind, String) -> Void,
        _ body: (SavedSnapshot, BackupMoment, String) throws -> Result
    ) throws -> Result {
        // Without the key, the revisions of earlier releases' snapshots are unknown.
        let isAllEncrypted = chains.allSatisfy { $0.snapshots.allSatisfy(\.isEncrypted) && !$0.snapshots.isEmpty }
        if identities.isEmpty, isAllEncrypted {
            throw TransferError("the backups are encrypted: name the private key with --identity")
        }

        let choice = try BackupChoice(target, among: chains)
        if target == .newest { try choice.checkReplacing(replacedHistories) }
        let chain = choice.chain

        var problem = "\(chain.title) has no snapshot"
        for (position, snapshot) in choice.snapshots.enumerated() {
            if position > 0 { warn(.badSnapshot, "\(problem); trying the snapshot before it") }
            var replay: Replay?
            do { replay = try open(snapshot) } catch let error as TargetDiskFailure { throw error } catch {
                problem = "\(error)"
            }
            guard let (saved, moment) = try replay.take().map({ try finish($0, choice, at: target, warn) }) else {
                continue
            }
            return try body(saved, moment, chain.title)
        }

        // No snapshot could be restored. The error names the last earlier moment that the backups contain.
        for warning in try choice.warnings(ancestors: []) { warn(.choice, warning) }
        let earlier = choice.history.chains.filter { $0.title != chain.title && $0.end.index <= chain.end.index }
        let ends =
            (earlier.flatMap(\.spans) + chain.spans.filter { $0.start.index < (choice.snapshots.last?.first ?? .zero) })
        throw BackupTarget.gap(problem, last: ends.map(\.end).max(by: BackupMoment.precedes))
    }

    /// Advances the replay to the target, and returns its state. This is a function of its own so that the replay's key
    /// index is released before the caller opens its copy of the store.
    private func finish(
        _ replay: Replay, _ choice: BackupChoice, at target: BackupTarget, _ warn: (RestoreWarning.Kind, String) -> Void
    ) throws -> (SavedSnapshot, BackupMoment) {
        for warning in try choice.warnings(ancestors: Ancestor.list(replay.store.meta(Ancestor.metaKey))) {
            warn(.choice, warning)
        }

        try advance(replay, in: choice.chain, to: target, certain: choice.certain)
        let lineage = BackupLineage(at: replay.moment.entry) { replay.store.meta($0) }

        if let own = replacedHistories.first, let history = lineage.history, !replacedHistories.contains(history) {
            warn(
                .otherHistory,
                "the data to replace belongs to history \(own.hex(width: 16)), but this backup is of "
                    + "\(choice.history.title), with the members \(replay.memberNames.joined(separator: ", ")). If "
                    + "that is another cluster, restore again with the right location or --history. The replaced data "
                    + "is kept")
        }

        let files = choice.history.chains.flatMap { $0.snapshots + $0.incrementalFiles }
        let forked = files.filter { lineage.branch.contradicts($0) }
        if let files = Branch.describe(forked) {
            warn(
                .forked,
                "this history has forked, as after a start from a clone or an old copy of a disk. The state of "
                    + "\(choice.chain.title) lacks the changes of the other branch, which has \(files). To restore "
                    + "that branch, choose its chain with --chain, or name its snapshot's file")
        }

        return (try replay.finish(named: choice.chain.title, progress: progress), replay.moment)
    }

    /// Restores a snapshot into an unlinked file.
    ///
    /// - Parameter scratch: The directory in which the file is made; nil for a new one in `scratchParent`.
    func open(_ snapshot: BackupName, in scratch: TemporaryDirectory? = nil) throws -> Replay {
        try naming(snapshot.text) {
            let reader = try AgeReader(identities: identities, source: location.chunks(of: snapshot.text))
            let scratch = try scratch ?? makeScratch()
            let disk = TargetDisk(parentDirectory(of: scratch.path))
            // A store is never smaller than its compressed snapshot.
            try disk.checkRoom(for: sizes[snapshot.text] ?? 0)
            return try Replay(snapshot, from: reader, in: scratch, on: disk, progress: progress)
        }
    }

    private func makeScratch() throws -> TemporaryDirectory {
        do throws(IOError) { return try TemporaryDirectory("replay", in: scratchParent) } catch {
            throw TargetDisk(scratchParent ?? getenv("TMPDIR").map { String(cString: $0) } ?? "/tmp").failure(error)
        }
    }

    /// Applies incremental files up to the target, but no entry after `last`. Throws at a gap.
    ///
    /// - Parameters:
    ///   - certain: The entries up to this one are before the target, whatever their times say.
    ///   - onEntry: Called after each entry.
    func advance(
        _ replay: Replay, in chain: BackupChain, to target: BackupTarget, through last: LogIndex? = nil,
        certain: LogIndex = .zero, onEntry: () throws -> Void = {}
    ) throws {
        let last = last ?? chain.end.index
        var isPast = false
        func isDone() -> Bool {
            if case .revision(let revision) = target, replay.moment.revision >= revision { return true }
            return isPast || replay.moment.index >= last
        }

        // An incremental file that cannot be read matters only if no other has its entries.
        var problem: String?
        for (position, name) in chain.incrementalFiles.enumerated()
        where name.end.index > replay.moment.index && !isDone() {
            guard name.first <= replay.moment.index.advanced(by: 1) else { break }

            let incremental: IncrementalFile
            do {
                incremental = try read(
                    name, before: chain.incrementalFiles[position...].prefix(Self.readAheadCount), last)
            } catch {
                problem = "\(error)"
                continue
            }
            problem = nil

            let before = replay.moment
            if case .time = target, name.end.index > certain { try Self.checkOrder(of: incremental, after: before) }
            for batch in incremental.batches where batch.end.index > replay.moment.index && !isDone() {
                if case .time(let seconds) = target, batch.end.index > certain, batch.seconds > seconds {
                    if batch.isLate { throw Self.unknownTime(of: batch, after: replay) }
                    isPast = true
                    break
                }

                do {
                    try replay.apply(batch) {
                        try onEntry()
                        return isDone()
                    }
                } catch let error as TargetDiskFailure { throw error } catch {
                    throw BackupTarget.gap("\(name.text): \(error)", last: before)
                }
            }
            progress("applying changes", 0, nil)
        }
        if isDone() { return }

        // The target was not reached. The error gives the most specific reason that is known.
        if problem == nil, let snapshot = chain.snapshots.last(where: { $0.end.index <= replay.moment.index }),
            chain.lacksFollowingFiles(snapshot)
        {
            problem = "only snapshots are kept for that period"
        }

        let next = (chain.incrementalFiles + chain.snapshots).filter { $0.end.index > replay.moment.index }
            .min { $0.first < $1.first }
        let missing = next.map { BackupChain.missing(after: replay.moment, before: $0) }
        throw BackupTarget.gap(problem ?? missing ?? "\(chain.title) ends early", last: replay.moment)
    }

    /// Throws if the times run backwards inside an incremental file that is searched for a time. The file's name shows
    /// only its last time.
    private static func checkOrder(of incremental: IncrementalFile, after start: BackupMoment) throws {
        var latest = start.seconds
        for batch in incremental.batches where batch.end.index > start.index {
            guard batch.seconds + BackupTimeline.slackSeconds >= latest else {
                throw BackupTimeline.refusal(from: start, to: incremental.name(isEncrypted: false).end, recorded: nil)
            }
            latest = max(latest, batch.seconds)
        }
    }

    private static func unknownTime(of batch: ChangeBatch, after replay: Replay) -> TransferError {
        let revision = replay.moment.revision
        return TransferError(
            "the changes after revision \(revision) were saved only after a restart or a jump of the clock, and may be "
                + "before or after that time: they were made between \(UTCTime.text(replay.earliestSeconds)) and "
                + "\(UTCTime.text(batch.seconds)). --to-revision \(revision) leaves them out, and `backup log` shows "
                + "their revisions")
    }

    /// - Parameters:
    ///   - next: This incremental file and those after it.
    ///   - last: The last entry that is needed.
    private func read(_ name: BackupName, before next: ArraySlice<BackupName>, _ last: LogIndex) throws
        -> IncrementalFile
    {
        if readAhead[name.text] == nil {
            readAhead = location.readStarts(
                of: next.filter { $0.first <= last }.map(\.text), bytes: Self.readAheadBytes)
        }

        return try naming(name.text) {
            var start: Bytes? =
                try readAhead.removeValue(forKey: name.text) ?? location.read(name.text, range: 0..<Self.readAheadBytes)
            let hasMore = start?.count == Self.readAheadBytes
            let limit = IncrementalFile.bytesMax
            if hasMore, try !location.read(name.text, range: limit..<limit + 1).isEmpty {
                throw IncrementalFile.oversize
            }

            let rest = location.chunks(of: name.text, from: Self.readAheadBytes)
            let source = try AgeReader(identities: identities) { try start.take() ?? (hasMore ? rest() : nil) }
            var file: [UInt8] = []
            while let chunk = try source.next() { file += chunk.array }

            let incremental = try IncrementalFile(decoding: file)
            guard incremental.name(isEncrypted: name.isEncrypted) == name else {
                throw TransferError("it is the wrong file: its content does not match its name")
            }
            return incremental
        }
    }
}
