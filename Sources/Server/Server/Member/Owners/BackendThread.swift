import Logging
import MartletIOInterfaces
import MartletLMDBStore
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
import MartletSystemIO
import Synchronization

/// Runs `StoreTurn`: commits the effects of applied entries, and returns disk space to the file system.
final class BackendThread {
    private static let tickMilliseconds = 1000

    private let store: Store
    private let writer: BackendWriter
    private let inboxes: Inboxes
    private let disks: DiskStatus
    private let metrics: ServerMetrics
    /// The thread watches the free space of this directory's file system.
    private let dataDirectory: String
    private let logger: Logger
    private let failStop: FailStop
    private let clock = SystemClock()
    private let fileSystem = SystemFileSystem()
    private var turn: StoreTurn
    /// The `Defragment` calls that wait for the running defragmentation.
    private var callers: [DefragmentRequest] = []
    /// The start of the defragmentation that `callers` wait for, in the clock's nanoseconds.
    private var defragmentStart: UInt64 = 0

    init(_ context: MemberContext, writer: BackendWriter) {
        store = context.stateMachine.store
        self.writer = writer
        inboxes = context.inboxes
        disks = context.status.disks
        metrics = context.metrics
        dataDirectory = context.configuration.layout.snap
        logger = context.logger
        failStop = context.failStop

        // The apply thread wakes this one when a commit cannot wait for the next tick.
        turn = StoreTurn(
            store: context.stateMachine.store, writer: writer, lazyDelay: StoreTurn.lazyDelay,
            pollMillisecondsMax: Self.tickMilliseconds)
    }

    /// Returns once the server stops.
    func run() {
        writer.adoptByCurrentThread()
        while !inboxes.isStopping.load(ordering: .acquiring) {
            inboxes.backendSignal.wait(milliseconds: turn.patienceMilliseconds(now: clock.now()))
            let wantsCommit = inboxes.wantsCommit.exchange(false, ordering: .acquiringAndReleasing)
            if wantsCommit || FileAccessCheck.isStrict { turn.hasten() }

            disks.storeBusySince.store(clock.now(), ordering: .relaxed)
            defer { disks.storeBusySince.store(0, ordering: .relaxed) }

            let view = self.view
            commit(view)
            if turn.takesCallers { takeCallers() }
            returnSpace(view)
            publish()
        }

        inboxes.defragment.close()
        for caller in callers + newCallers() { caller.respond(nil) }
    }

    /// Commits the applied entries that the log has and the store lacks, as far as the disk has room. Called at the end
    /// of the process, after the last entry was applied.
    func finish() {
        writer.adoptByCurrentThread()
        turn.hasten()
        while commit(view) {}
        publish()
        writer.close()
    }

    private var view: StoreView {
        let freeBytes = try? fileSystem.freeBytes(dataDirectory)
        return StoreView(
            freeBytes: freeBytes ?? .max, isLogFull: disks.isLogFull.load(ordering: .relaxed))
    }

    /// Makes the next commit if one is due. Returns false if none is.
    @discardableResult
    private func commit(_ view: StoreView) -> Bool {
        let start = clock.now()
        guard let commit = turn.nextCommit(view, now: start) else { return false }

        do throws(StoreError) {
            let index = try writer.persist(bytesMax: commit.bytesMax)
            let end = clock.now()
            metrics.backendCommit.observe(nanoseconds: end - start)
            turn.committed(commit, from: start, to: end, foundRoom: true)

            if let index { inboxes.tellReplica(.persisted(through: index)) }
            // A sweep waits for its compaction to be persisted.
            inboxes.apply.wake()
        } catch {
            guard error == .noSpace else { failStop("persisting the store", error) }
            turn.committed(commit, from: start, to: clock.now(), foundRoom: false)
        }
        return true
    }

    private func newCallers() -> [DefragmentRequest] {
        var requests: [DefragmentRequest] = []
        _ = inboxes.defragment.takeAll(into: &requests, waiting: 0)
        return requests
    }

    private func takeCallers() {
        callers = newCallers()
        guard !callers.isEmpty else { return }

        logger.info("starting defragment")
        disks.isDefragmenting.store(true, ordering: .relaxed)
        defragmentStart = clock.now()
        turn.startReturningSpace(now: defragmentStart)
    }

    /// Runs the next slice of returning disk space, if one is due. After the last slice, responds to `callers`.
    private func returnSpace(_ view: StoreView) {
        let start = clock.now()
        guard var pass = turn.nextSlice(view, now: start) else { return }
        do throws(StoreError) { try writer.releaseSpace(&pass) } catch {
            guard error == .noSpace else { failStop("returning disk space", error) }
            return turn.sliceFoundNoRoom()
        }
        guard let result = turn.finishedSlice(pass, self.view, from: start, to: clock.now()) else { return }

        // Publishes the disk's state first, because a caller may write as soon as it has its response.
        publish()
        guard !callers.isEmpty else { return }

        let nanoseconds = clock.now() - defragmentStart
        metrics.defragmentDuration.observe(nanoseconds: nanoseconds)
        disks.isDefragmenting.store(false, ordering: .relaxed)
        if case .done = result { logger.info("finished defragment", metadata: ["took": .duration(nanoseconds)]) }

        for caller in callers { caller.respond(result) }
        callers = []
    }

    private func publish() {
        // Some file systems account for the blocks of a commit only later.
        store.measureBackend()
        disks.storeCapacityBytes.store(turn.capacityBytes, ordering: .relaxed)
        if disks.isStoreFull.exchange(turn.isFull, ordering: .relaxed) != turn.isFull { inboxes.tellOfDisk() }

        for note in turn.notes { logger.log(note) }
        turn.notes.removeAll()
    }
}
