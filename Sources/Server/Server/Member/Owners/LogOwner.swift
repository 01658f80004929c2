import Logging
import MartletIOInterfaces
import MartletLMDBStore
import MartletMVCC
import MartletMemberCore
import MartletPeers
import MartletPrimitives
import MartletStateMachine
import MartletSystemIO
import MartletWriteAheadLog
import Synchronization

/// Runs `LogTurn`: publishes the state of the log's disk, measures syncs, and ends the process when the log can no
/// longer be trusted.
///
/// On a member without peers the replica thread writes the log itself, because no other member waits for heartbeats
/// during a sync. That saves two wake-ups per write: 11 % more puts per second with one writer, and 13 % with 10
/// connections of 100 calls. With its first peer the member gets a log thread, and keeps it.
///
/// Owner: the replica thread, until it starts the log thread. Afterwards the replica thread uses only `thread` and the
/// inboxes.
final class LogOwner {
    /// The threshold at which etcd warns of a slow sync.
    private static let slowSyncNanoseconds: UInt64 = 1_000_000_000

    private let writer: LogWriter
    private let store: Store
    private let inboxes: Inboxes
    private let peers: PeerNetwork
    private let disks: DiskStatus
    private let metrics: ServerMetrics
    private let logger: Logger
    private let failStop: FailStop
    private let clock = SystemClock()
    private var turn: LogTurn
    private var catchUp: CatchUpReader
    /// The log's thread, once there is one.
    private var thread: WorkerThread?
    private var actions = LogActions()
    /// The number of written bytes that were already added to the metrics.
    private var countedBytes: UInt64 = 0
    /// The time at which the running `write` began.
    private var writeStart: UInt64 = 0
    private var syncStart: UInt64 = 0
    /// The time that the running `write` has spent in `fdatasync`.
    private var syncNanoseconds: UInt64 = 0

    init(_ context: MemberContext, writer: LogWriter, peers: PeerNetwork) {
        self.writer = writer
        store = context.stateMachine.store
        inboxes = context.inboxes
        self.peers = peers
        disks = context.status.disks
        metrics = context.metrics
        logger = context.logger
        failStop = context.failStop
        turn = LogTurn(writer: writer)
        catchUp = CatchUpReader(context)
        writer.onWritten = { [weak self] in self?.noteWrite() }
        writer.observeSyncs { [weak self] in self?.noteSync($0) }
    }

    // MARK: On the replica thread

    /// Makes the calling thread the owner.
    func adopt() { writer.adoptByCurrentThread() }

    /// True from the member's first peer on. Any thread may then run the replica's turn.
    var hasThread: Bool { thread != nil }

    /// The time that the replica thread may sleep without an event; nil if the log has its own thread.
    var patienceNanoseconds: UInt64? { thread == nil ? turn.patienceNanoseconds : nil }

    /// Writes the items, or hands them to the log thread. Returns the events that the replica gets at once, if any.
    func take(_ items: [LogItem], hasPeers: Bool) -> [ReplicaEvent]? {
        if hasPeers, thread == nil {
            nonisolated(unsafe) let owner = self
            thread = WorkerThread.start("martlet-log") { owner.run() }
            inboxes.replica.admitGuests()
        }

        guard thread == nil else {
            for item in items { inboxes.hand(item, to: inboxes.log) }
            return nil
        }

        write(items)
        // A joining member has no configuration and thus no peers yet, but it must respond to the members that write to
        // it.
        if !actions.messages.isEmpty { peers.send(actions.messages) }
        if actions.events.isEmpty { maintainSegments() }
        return actions.events.isEmpty ? nil : actions.events
    }

    /// Closes the log, unless the log thread does.
    func leave() { if thread == nil { close() } }

    /// Waits for the log's thread to end. Called when the replica thread has ended.
    /// The thread's body refers to this object, so the thread must not be kept.
    func join() { thread.take()?.join() }

    // MARK: On the log thread

    /// Puts everything queued into one write and one sync. Returns when the inbox is closed and all of it is durable.
    private func run() {
        FileAccessCheck.forbidOnThisThread()
        adopt()

        var items: [LogItem] = []
        while inboxes.log.takeAll(into: &items, waiting: turn.patienceNanoseconds) {
            write(items)
            deliverResults()
            maintainSegments()
            deliverResults()
        }
        close()
    }

    private func deliverResults() {
        for event in actions.events { inboxes.tellReplica(event, wakesOwner: false) }
        if !actions.messages.isEmpty { peers.send(actions.messages) }
        if !actions.events.isEmpty { inboxes.replica.runTurnOrWake() }
    }

    // MARK: On the thread that owns the log

    /// Writes and syncs the replica's batches.
    private func write(_ items: [LogItem]) {
        writeStart = clock.now()
        syncNanoseconds = 0
        useDisk { () throws(WALError) in try turn.write(items, into: &actions) }

        let nanoseconds = clock.now() - writeStart
        if actions.didSync { metrics.walFsync.observe(nanoseconds: nanoseconds) }
        if nanoseconds > Self.slowSyncNanoseconds { warnOfSlowWrite(nanoseconds: nanoseconds) }
        publish()
    }

    /// Reserves and removes segments. Called after the results of `write` were delivered.
    private func maintainSegments() {
        turn.damagedSegment = disks.damagedSegment.load(ordering: .relaxed)
        useDisk { () throws(WALError) in
            try turn.maintainSegments(now: clock.now(), into: &actions)
        }
        if let read = actions.read { catchUp.submit(read) }

        if turn.keepsDamagedSegment {
            inboxes.wantsCommit.store(true, ordering: .releasing)
            inboxes.backendSignal.raise()
        }
        publish()
    }

    private func close() {
        catchUp.close()
        turn.release(store)
        turn.damagedSegment = disks.damagedSegment.load(ordering: .relaxed)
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

    private func noteSync(_ phase: WriteAheadLog.SyncPhase) {
        switch phase {
        case .began: syncStart = clock.now()
        case .ended: syncNanoseconds += clock.now() - syncStart
        }
    }

    /// Names the part that took longer: the sync, or the writes around it, which include the start of a segment.
    private func warnOfSlowWrite(nanoseconds: UInt64) {
        let writeNanoseconds = nanoseconds - syncNanoseconds
        logger.warning(
            syncNanoseconds >= writeNanoseconds ? "slow fdatasync" : "slow write to the write-ahead log",
            metadata: [
                "took": .duration(nanoseconds), "expected-duration": .duration(Self.slowSyncNanoseconds),
                "write": .duration(writeNanoseconds), "fdatasync": .duration(syncNanoseconds),
            ])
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
            logger.info("the disk of the log has free space again")
        }
    }
}
