package import DataTransfer
import IOInterfaces
import MVCC
import MemberCore
import Primitives
import Snapshots
import SystemIO

/// The backups at a place, for reading.
package final class BackupArchive {
    /// At least one, in the order of `BackupChain.group`.
    package let chains: [BackupChain]
    /// The highest revision in any backup at the place, also in chains that were not chosen.
    package let newestRevision: Int64
    /// The directory for scratch folders; nil for the system's directory for temporary files.
    package var scratchParent: String?
    package var progress: TransferProgress = { _, _, _ in }
    private let place: any BackupPlace
    private let identities: [AgeIdentity]

    /// - Parameter chain: The number or the whole ID of the only chain to use; nil for all.
    package init(_ place: any BackupPlace, address: String, identities: [AgeIdentity], chain: String? = nil) throws {
        self.place = place
        self.identities = identities
        var names = try place.names().compactMap { BackupName($0) }
        // Only the header has the revision of a snapshot on its own. A bad file is reported when it is needed.
        for index in names.indices where names[index].chain == nil {
            let source = place.chunks(of: names[index].text, bytes: 128 << 10)
            guard let head = try? AgeReader(identities: identities, source: source).next(),
                let header = try? SnapshotHeader(head)
            else { continue }
            names[index].end = header.moment(at: names[index].end.seconds)
            names[index].clusterID = header.clusterID
        }
        newestRevision = names.map(\.end.revision).max() ?? 0
        chains = BackupChain.group(names).filter { found in
            guard let chain else { return true }
            return found.id.map { $0.description == chain || $0.number == Int(chain) } ?? false
        }
        guard !chains.isEmpty else {
            throw TransferError("\(address) has no " + (chain.map { "chain \($0)" } ?? "backups"))
        }
    }

    /// Rebuilds the store of a moment in a scratch folder, and passes it to `body` with the title of its chain.
    ///
    /// - Parameter warn: Hears of a bad snapshot that an older one replaces without loss.
    package func withState<Result>(
        at target: BackupTarget, warn: (String) -> Void, _ body: (SavedSnapshot, BackupMoment, String) throws -> Result
    ) throws -> Result {
        // Without the key, the revisions of snapshots on their own are unknown.
        if identities.isEmpty, chains.allSatisfy({ $0.snapshots.allSatisfy(\.isEncrypted) && !$0.snapshots.isEmpty }) {
            throw TransferError("the backups are encrypted: name the private key with --identity")
        }
        let chain = try target.chain(among: chains)
        // A member that lost its disk starts empty, and begins the newest chain at the same place.
        if let id = chain.id {
            let others = chains.filter { other in other.id.map { $0 < id && $0.history != id.history } ?? false }
            if let other = others.last(where: { $0.end.revision > chain.end.revision }) {
                warn(
                    "\(chain.title) does not continue \(other.title), which reaches \(other.end). "
                        + "If the cluster lost its data and began empty, choose that one with --chain")
            }
        }
        var problem = "\(chain.title) has no snapshot"
        let snapshots = target.snapshots(of: chain)
        for (place, snapshot) in snapshots.enumerated() {
            if place > 0 { warn("\(problem); trying the snapshot before it") }
            let scratch = try TemporaryDirectory("restore", in: scratchParent)
            defer { scratch.remove() }
            var replay: Replay?
            do { replay = try open(snapshot, in: scratch) } catch { problem = "\(error)" }
            guard let (header, moment) = try replay.take().map({ try finish($0, chain, at: target) }) else { continue }
            var saved = try SavedSnapshot(path: scratch.path("store"), checksHash: false, progress: progress)
            // A store's file does not know them, and a restore needs them to tell whose alarms it inherits.
            (saved.image.clusterID, saved.image.memberID) = (header.clusterID, header.memberID)
            return try body(saved, moment, chain.title)
        }
        let earlier = chains.prefix { $0.title != chain.title }.last { !$0.snapshots.isEmpty }
        throw BackupTarget.gap(problem, last: earlier?.spans.last?.end)
    }

    private func finish(
        _ replay: Replay, _ chain: BackupChain, at target: BackupTarget
    ) throws -> (SnapshotHeader, BackupMoment) {
        try advance(replay, in: chain, to: target)
        try replay.finish()
        return (replay.header, replay.moment)
    }

    /// Restores a snapshot into the scratch folder.
    func open(_ snapshot: BackupName, in scratch: TemporaryDirectory) throws -> Replay {
        try naming(snapshot.text) {
            try Replay(snapshot, from: try reader(snapshot), at: scratch.path("store"), progress: progress)
        }
    }

    /// Applies pieces up to the target, but no entry after `last`. Throws at a gap.
    ///
    /// - Parameter onEntry: Called after each entry.
    func advance(
        _ replay: Replay, in chain: BackupChain, to target: BackupTarget, through last: LogIndex? = nil,
        onEntry: () throws -> Void = {}
    ) throws {
        let last = last ?? chain.end.index
        var isPast = false
        func isDone() -> Bool {
            if case .revision(let revision) = target, replay.moment.revision >= revision { return true }
            return isPast || replay.moment.index >= last
        }
        // A piece that cannot be read matters only if no other has its entries.
        var problem: String?
        for name in chain.pieces where name.end.index > replay.moment.index && !isDone() {
            guard name.first <= replay.moment.index.advanced(by: 1) else { break }
            let piece: ChangePiece
            do { piece = try read(name) } catch {
                problem = "\(error)"
                continue
            }
            problem = nil
            let before = replay.moment
            for batch in piece.batches where batch.end.index > replay.moment.index && !isDone() {
                if case .time(let seconds) = target, batch.seconds > seconds {
                    if batch.isLate { throw Self.unknownTime(of: batch, after: replay) }
                    isPast = true
                    break
                }
                do {
                    try replay.apply(batch) {
                        try onEntry()
                        return isDone()
                    }
                } catch { throw BackupTarget.gap("\(name.text): \(error)", last: before) }
            }
            progress("applying changes", 0, nil)
        }
        if isDone() { return }
        let next = (chain.pieces + chain.snapshots).filter { $0.end.index > replay.moment.index }
            .min { $0.first < $1.first }
        let missing = next.map { BackupChain.missing(after: replay.moment, before: $0) }
        throw BackupTarget.gap(problem ?? missing ?? "\(chain.title) ends early", last: replay.moment)
    }

    private static func unknownTime(of batch: ChangeBatch, after replay: Replay) -> TransferError {
        let revision = replay.moment.revision
        return TransferError(
            "the changes after revision \(revision) were saved only after a restart, and may be before or after that "
                + "time: they were made between \(UTCTime.text(replay.earliestSeconds)) and "
                + "\(UTCTime.text(batch.seconds)). --to-revision \(revision) leaves them out, and `backup log` shows "
                + "their revisions")
    }

    private func read(_ name: BackupName) throws -> ChangePiece {
        try naming(name.text) {
            let source = try reader(name)
            var file: [UInt8] = []
            while let chunk = try source.next() { file += chunk.array }
            let piece = try ChangePiece(decoding: file)
            guard piece.name(isEncrypted: name.isEncrypted) == name else {
                throw TransferError("it is foreign: its content does not match its name")
            }
            return piece
        }
    }

    private func reader(_ name: BackupName) throws -> AgeReader {
        try AgeReader(identities: identities, source: place.chunks(of: name.text))
    }
}
