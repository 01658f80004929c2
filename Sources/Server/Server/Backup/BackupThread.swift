import DataTransfer
import IOInterfaces
import Logging
import MVCC
import Primitives
import Snapshots
import StateMachine
import Synchronization

/// Makes scheduled backups: writes a compressed snapshot, reads it back, and only then removes the oldest ones.
///
/// The newest name at the destination decides when the next backup is due, so restarts neither delay backups nor
/// displace old ones.
final class BackupThread: @unchecked Sendable {
    // Only the backup thread uses `destination` and `unverified`.
    private static let retrySecondsMax = 60
    private static let persistPollMilliseconds = 10
    private static let persistPollsMax = 3000
    private static let verifiedPieceBytes = 4 << 20

    private let destination: any BackupDestination
    private let settings: BackupSettings
    private let logger: Logger
    private let isStopped: Latch
    private let thread = Mutex<WorkerThread?>(nil)
    /// The name of the last attempt, until it is verified. A failed attempt may not be able to remove its file.
    private var unverified: String?

    private var intervalSeconds: Int { Int(settings.intervalSeconds) }
    private var now: Int { Int(WallClock.nanoseconds() / 1_000_000_000) }

    /// Returns nil if the settings ask for no backups.
    init?(_ settings: BackupSettings, logger: Logger) throws(ConfigurationError) {
        if settings.destination.isEmpty { return nil }
        let isStopped = Latch()
        destination = try settings.makeDestination(stop: isStopped)
        self.isStopped = isStopped
        self.settings = settings
        self.logger = logger
    }

    /// Call this when the member serves clients. Before that, its store may lack acknowledged writes.
    func start(_ state: StateMachine, _ inboxes: Inboxes, _ metrics: BackupMetrics) {
        metrics.intervalSeconds.store(intervalSeconds, ordering: .relaxed)
        thread.withLock { $0 = WorkerThread.start("martlet-backup") { self.run(state, inboxes, metrics) } }
    }

    /// Cancels a running backup, and waits for the thread to end.
    func stop() {
        isStopped.open()
        thread.withLock { $0.take() }?.join()
    }

    private func run(_ state: StateMachine, _ inboxes: Inboxes, _ metrics: BackupMetrics) {
        var pauseSeconds = 0
        while !isStopped.wait(milliseconds: pauseSeconds * 1000) {
            do {
                pauseSeconds = max(1, try backUpIfDue(state, inboxes, metrics) + intervalSeconds - now)
            } catch {
                if isStopped.wait(milliseconds: 0) { return }
                metrics.failures.add()
                logger.error("a backup failed", metadata: ["to": "\(settings.destination)", "error": "\(error)"])
                pauseSeconds = min(intervalSeconds, Self.retrySecondsMax)
            }
        }
    }

    /// Makes a backup if one is due. Returns the time of the newest backup, in seconds since 1970.
    private func backUpIfDue(_ state: StateMachine, _ inboxes: Inboxes, _ metrics: BackupMetrics) throws -> Int {
        let names = BackupNames(member: state.identity.memberID)
        var found: [String] = []
        for name in try destination.names(prefix: names.prefix) {
            let isLeftover = name == unverified || name.hasSuffix(SnapshotFile.partSuffix)
            if isLeftover { try destination.remove(name) } else { found.append(name) }
        }
        let time = now
        // Backups with a time in the future come from a wrong clock. They are ignored and kept.
        let earlier = found.compactMap(names.time).filter { $0 <= time }.sorted()
        if let newest = earlier.last {
            metrics.lastSuccessSeconds.store(newest, ordering: .relaxed)
            if time < newest + intervalSeconds { return newest }
        }
        let (name, start) = (names.name(at: time), SystemClock().now())
        try waitForPersistence(state.store, inboxes)
        unverified = name
        let (revision, size) = try write(name, state)
        unverified = nil
        metrics.duration.observe(nanoseconds: SystemClock().now() - start)
        metrics.lastSizeBytes.store(size, ordering: .relaxed)
        metrics.lastSuccessSeconds.store(time, ordering: .relaxed)
        logger.info("saved a backup", metadata: ["name": "\(name)", "revision": "\(revision)", "bytes": "\(size)"])
        for old in earlier.dropLast(settings.keptCount - 1) { try destination.remove(names.name(at: old)) }
        return time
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

    /// Writes and verifies one backup. Removes it if it cannot be verified.
    private func write(_ name: String, _ state: StateMachine) throws -> (revision: Int64, sizeBytes: Int) {
        let identity = state.identity
        if state.published.withLock({ $0.isCorrupt(identity.memberID) }) {
            throw TransferError("the alarm CORRUPT applies to this member")
        }
        let stream = try SnapshotStream(
            .martlet(clusterID: identity.clusterID, memberID: identity.memberID),
            reader: try state.store.makeImageReader())
        var size = 0
        try destination.write(name) {
            try checkRunning()
            let chunk = try stream.nextChunk()
            size += chunk?.count ?? 0
            return chunk
        }
        do {
            let status = try SnapshotStatus.verifying { offset in
                try checkRunning()
                if offset >= size { return Bytes() }
                return try destination.read(name, range: offset..<min(size, offset + Self.verifiedPieceBytes))
            }
            guard status.digest != nil else { throw TransferError("its SHA-256 is missing") }
            return (status.revision, size)
        } catch {
            try? destination.remove(name)
            throw TransferError("verifying \(name): \(error)")
        }
    }

    private func checkRunning(waiting milliseconds: Int = 0) throws {
        if isStopped.wait(milliseconds: milliseconds) { throw CancellationError() }
    }
}
