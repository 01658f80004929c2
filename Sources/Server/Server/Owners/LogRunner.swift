import IOInterfaces
import Logging
import MemberCore
import Primitives
import Synchronization
import WriteAheadLog

/// Runs `LogTurn` on the thread that owns the log: publishes the state of the log's disk, measures syncs, and ends the
/// process when the log can no longer be trusted.
final class LogRunner {
    /// The threshold at which etcd warns of a slow sync.
    private static let slowSyncNanoseconds: UInt64 = 1_000_000_000

    private let writer: LogWriter
    private let inboxes: Inboxes
    private let disks: DiskStatus
    private let metrics: ServerMetrics
    private let logger: Logger
    private let failStop: FailStop
    private let clock = SystemClock()
    private var turn: LogTurn
    /// The results of the last call, which the caller hands on.
    private(set) var actions = LogActions()
    /// The number of written bytes that were already added to the metrics.
    private var countedBytes: UInt64 = 0
    /// The time at which the running `write` began.
    private var writeStart: UInt64 = 0

    init(
        writer: LogWriter, inboxes: Inboxes, disks: DiskStatus, metrics: ServerMetrics, logger: Logger,
        failStop: FailStop
    ) {
        self.writer = writer
        self.inboxes = inboxes
        self.disks = disks
        self.metrics = metrics
        self.logger = logger
        self.failStop = failStop
        turn = LogTurn(writer: writer)
        writer.onWritten = { [weak self] in self?.noteWrite() }
    }

    /// Makes the calling thread the owner.
    func adopt() { writer.adoptByCurrentThread() }

    /// The time that the owner may sleep without an item.
    var patienceNanoseconds: UInt64 { turn.patienceNanoseconds }

    /// Writes and syncs the replica's batches.
    func write(_ items: [LogItem]) {
        writeStart = clock.now()
        useDisk { () throws(WALError) in try turn.write(items, into: &actions) }
        if actions.didSync { noteSync(nanoseconds: clock.now() - writeStart) }
        publish()
    }

    /// Reserves and removes segments. Called after the results of `write` were handed on.
    func lookAfterSegments() {
        useDisk { () throws(WALError) in
            try turn.lookAfterSegments(now: clock.now(), into: &actions)
        }
        publish()
    }

    func close() {
        do { try turn.close() } catch { logger.error("closing the log", metadata: ["error": "\(error)"]) }
    }

    /// Publishes the start of a disk operation, because a leader with a stalled disk must give up leadership.
    private func useDisk(_ call: () throws(WALError) -> Void) {
        // On a full disk, the operation is pending since the first attempt.
        if disks.logBusySince.load(ordering: .relaxed) == 0 {
            disks.logBusySince.store(clock.now(), ordering: .relaxed)
        }
        do throws(WALError) { try call() } catch { failStop("\(error)") }
        if !turn.isBehind { disks.logBusySince.store(0, ordering: .relaxed) }
    }

    private func noteWrite() {
        if writer.bytesWritten > countedBytes { metrics.walWrite.observe(nanoseconds: clock.now() - writeStart) }
    }

    private func noteSync(nanoseconds: UInt64) {
        metrics.walFsync.observe(nanoseconds: nanoseconds)
        guard nanoseconds > Self.slowSyncNanoseconds else { return }
        logger.warning(
            "slow fdatasync",
            metadata: ["took": .duration(nanoseconds), "expected-duration": .duration(Self.slowSyncNanoseconds)])
    }

    private func publish() {
        metrics.walWriteBytes.add(Int(writer.bytesWritten - countedBytes))
        countedBytes = writer.bytesWritten
        let wasFull = disks.isLogFull.exchange(turn.isDiskFull, ordering: .relaxed)
        guard wasFull != turn.isDiskFull else { return }
        inboxes.tellOfDisk()
        if turn.isDiskFull {
            logger.error("the disk of the log is full: writes that grow the store are refused")
        } else {
            logger.info("the disk of the log has room again")
        }
    }
}
