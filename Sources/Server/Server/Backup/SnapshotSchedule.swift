import Backups
import DataTransfer
import IOInterfaces
import Logging
import MVCC
import Primitives
import Snapshots
import StateMachine
import Synchronization
import SystemIO

/// Makes scheduled snapshots: writes one, reads it back, and only then removes the oldest ones.
///
/// The newest name at the place decides when the next snapshot is due, so restarts neither delay backups nor displace
/// old ones. A snapshot that cannot be read back stays, because it is not known to be bad.
final class SnapshotSchedule: @unchecked Sendable {
    // Only the schedule's thread uses `place`, `held` and the variables.
    private static let retrySecondsMax = 60
    private static let persistPollMilliseconds = 10
    private static let persistPollsMax = 3000
    /// An upload may keep the store's image open for one interval, or for this time if that is more.
    private static let uploadSecondsMin = 3600
    /// The removal gives up after this many refusals. A key that may not delete would fail at every file.
    private static let refusalsMax = 3
    /// Another thread or member may still be writing a younger piece.
    private static let leftoverSeconds = 600

    /// The image that is being uploaded.
    private final class Held {
        weak var image: HeldImage?
    }

    private let place: any BackupPlace
    private let settings: BackupSettings
    private let recipients: [AgeRecipient]
    private let logger: Logger
    private let isStopped: Latch
    private let signal = Signal()
    private let held: Held
    /// The last attempt, until it is verified.
    private var unverified: (upload: BackupUpload, revision: Int64, startNanoseconds: UInt64)?
    /// The files that were stored wrongly and could not be removed.
    private var bad: [String] = []

    private var intervalSeconds: Int { Int(settings.intervalSeconds) }

    init(_ settings: BackupSettings, recipients: [AgeRecipient], logger: Logger) throws(ConfigurationError) {
        let (isStopped, held) = (Latch(), Held())
        place = try settings.openPlace { milliseconds in
            held.image?.checkLimits()
            return isStopped.wait(milliseconds: milliseconds)
        }
        self.isStopped = isStopped
        self.held = held
        self.settings = settings
        self.recipients = recipients
        self.logger = logger
    }

    /// Makes `run` look whether a snapshot is due.
    func wake() { signal.raise() }

    /// Cancels a running backup, and makes `run` return.
    func stop() {
        isStopped.open()
        wake()
    }

    /// - Parameter sender: Names the chain; nil if each member makes snapshots on their own.
    func run(_ member: BackedUpMember, sender: ChangeSender?) {
        while !isStopped.wait(milliseconds: 0) {
            var pauseSeconds = intervalSeconds
            let chain = sender.flatMap { $0.chain.withLock { $0 } }
            do {
                if sender == nil || chain != nil {
                    pauseSeconds = max(1, try backUpIfDue(member, chain) + intervalSeconds - UTCTime.now)
                }
            } catch {
                if isStopped.wait(milliseconds: 0) { return }
                member.metrics.failures.add()
                logger.error("a backup failed", metadata: ["to": "\(settings.place.address)", "error": "\(error)"])
                pauseSeconds = min(intervalSeconds, Self.retrySecondsMax)
            }
            signal.wait(milliseconds: pauseSeconds * 1000)
        }
    }

    /// Makes a snapshot if one is due. Returns the time from which the next interval counts, in seconds since 1970.
    private func backUpIfDue(_ member: BackedUpMember, _ chain: ChainID?) throws -> Int {
        var names = try list(member)
        if let name = unverified?.upload.name, names.contains(name) {
            do { try verify(member, among: names) } catch {
                // A key that cannot read must not end the backups, so a new one follows when it is due.
                guard unverified != nil, UTCTime.now >= name.end.seconds + intervalSeconds else { throw error }
            }
            names = try list(member)
        }
        let time = UTCTime.now
        let doubted = unverified?.upload.name
        // Backups with a time in the future come from a wrong clock. They are ignored and kept.
        let own = names.filter { name in
            name.kind == .snapshot && name.chain == chain && (chain != nil || name.member == member.id)
                && name.end.seconds <= time && name != doubted
        }
        if let newest = own.max(by: { $0.end.seconds < $1.end.seconds }) {
            let isUnchanged = chain != nil && newest.end.entry == member.journal.last
            let seconds = isUnchanged ? time : newest.end.seconds
            member.metrics.noteSnapshot(at: seconds)
            if time < seconds + intervalSeconds { return seconds }
        }
        let name = try write(member, chain)
        try verify(member, among: names.filter { $0 != name } + [name])
        return name.end.seconds
    }

    /// Returns the backups at the place, and removes what interrupted attempts have left.
    private func list(_ member: BackedUpMember) throws -> [BackupName] {
        let texts = try place.names()
        bad = bad.filter { texts.contains($0) }
        let finished = member.removedMembers + [member.id]
        for text in texts where text.hasSuffix(SnapshotFile.partSuffix) {
            guard let name = BackupName(String(text.dropLast(SnapshotFile.partSuffix.count))) else { continue }
            let isOver = name.kind == .snapshot || name.end.seconds < UTCTime.now - Self.leftoverSeconds
            if name.chain == nil ? finished.contains(where: { $0 == name.member }) : settings.isContinuous && isOver {
                try? place.remove(text)
            }
        }
        return texts.filter { !bad.contains($0) }.compactMap { BackupName($0) }
    }

    private func write(_ member: BackedUpMember, _ chain: ChainID?) throws -> BackupName {
        let start = SystemClock().now()
        try waitForPersistence(member.state.store, member.inboxes)
        try member.checkSound()
        let image = try HeldImage(
            of: member.state.store, clusterID: member.state.identity.clusterID, memberID: member.id,
            secondsMax: max(intervalSeconds, Self.uploadSecondsMin))
        held.image = image
        let (end, isEncrypted) = (image.header.moment(at: UTCTime.now), !recipients.isEmpty)
        let name =
            chain.map { BackupName(.snapshot, of: $0, first: end.entry.index, end: end, isEncrypted: isEncrypted) }
            ?? BackupName(member: member.id, seconds: end.seconds, isEncrypted: isEncrypted)
        let upload = BackupUpload(name, to: place)
        bad.removeAll { $0 == name.text }
        unverified = (upload, end.revision, start)
        try upload.write(for: recipients) {
            try checkRunning()
            return try image.nextChunk()
        }
        return name
    }

    /// Reads the last attempt back. If it is sound, removes the backups that it replaces.
    private func verify(_ member: BackedUpMember, among names: [BackupName]) throws {
        guard let (upload, revision, start) = unverified else { return }
        do { try upload.verify { try checkRunning() } } catch let error as BackupUpload.Mismatch {
            unverified = nil
            bad.append(upload.name.text)
            throw error
        }
        unverified = nil
        member.metrics.duration.observe(nanoseconds: SystemClock().now() - start)
        member.metrics.lastSizeBytes.store(upload.sizeBytes, ordering: .relaxed)
        member.metrics.noteSnapshot(at: upload.name.end.seconds)
        logger.info(
            "saved a backup",
            metadata: ["name": "\(upload.name.text)", "revision": "\(revision)", "bytes": "\(upload.sizeBytes)"])
        let current = settings.isContinuous ? member.state.published.withLock { $0.members.map(\.id) } : []
        let retention = BackupRetention(names: names, newest: upload.name, keptCount: settings.keptCount)
        remove(retention.expired(abandoned: member.removedMembers + current, intervalSeconds: intervalSeconds))
    }

    /// A refusal is no failure of the backup: the key may be meant only to add files.
    private func remove(_ expired: [BackupName]) {
        var refusals: [any Error] = []
        for name in expired {
            // A snapshot that stays needs its pieces.
            if name.kind == .changes, !refusals.isEmpty || isStopped.wait(milliseconds: 0) { break }
            if refusals.count == Self.refusalsMax { break }
            do { try place.remove(name.text) } catch { refusals.append(error) }
        }
        if let first = refusals.first {
            logger.warning("old backups cannot be removed", metadata: ["error": "\(first)"])
        }
    }

    /// Waits until all applied entries are persisted, because an image of the store contains only persisted data.
    private func waitForPersistence(_ store: Store, _ inboxes: Inboxes) throws {
        let applied = store.numbers().appliedIndex
        for _ in 0..<Self.persistPollsMax {
            if store.numbers().persistedIndex >= applied { return }
            inboxes.wantsCommit.store(true, ordering: .releasing)
            inboxes.backendSignal.raise()
            try checkRunning(waiting: Self.persistPollMilliseconds)
        }
        throw TransferError("the store has not persisted entry \(applied) in time")
    }

    private func checkRunning(waiting milliseconds: Int = 0) throws {
        if isStopped.wait(milliseconds: milliseconds) { throw CancellationError() }
    }
}
