import DequeModule
import MartletMVCC
import MartletPrimitives

/// A read that another thread makes for a hub.
final class DiskRead<Value: Sendable>: @unchecked Sendable {
    // The reading thread writes `result`. The hub reads it only after it has set `isDone` on its own thread.
    fileprivate var result: Result<Value, StoreError>?
    fileprivate(set) var isDone = false

    func value() throws(StoreError) -> Value {
        guard isDone, let result else { invariantFailed("a read is used before it is done") }
        return try result.get()
    }
}

/// The events that a read from the disk has found for lagging watchers.
enum LoadedScan: Sendable {
    case history([RevisionEvents], first: Int64, through: Int64)
    /// The batch of an earlier scan, with the previous values that it lacked.
    case batch(EventBatch, ClosedRange<Int64>)
    case compacted(Int64)
}

/// Lets lagging watchers wait for the disk, while the hub serves all others.
///
/// One read is under way at a time, which bounds the memory. When it is done, all waiting watchers return to the front
/// of the queue. Those that the read covers are served from its result, and the first of the others begins the next
/// read. A waiting watcher still lags, so it gets no later event and no progress response.
extension WatchHub {
    /// A read from the disk takes at least one more turn, so it covers as much as all scans of a turn from memory.
    var diskBatchBytesMax: Int {
        let (bytes, overflow) = configuration.batchBytesMax.multipliedReportingOverflow(by: configuration.turnScansMax)
        return overflow ? .max : bytes
    }

    /// Begins a read. A turn is scheduled when it is done.
    func readLater<Value: Sendable>(
        _ body: @escaping @Sendable (any WatchSource) throws(StoreError) -> Value
    ) -> DiskRead<Value> {
        let read = DiskRead<Value>()
        source.readLater { source in
            do throws(StoreError) {
                read.result = .success(try body(source))
            } catch {
                read.result = .failure(error)
            }
        } then: { [weak self] in
            read.isDone = true
            self?.scheduleIfNeeded()
        }
        return read
    }

    /// Makes a watcher wait for the disk, because its next revision has left the tail. The caller has taken it out of
    /// the queue.
    func waitForHistory(_ watcher: Watcher) {
        wait(watcher)
        guard diskRead == nil else { return }

        totals.historyScans += 1
        let first = watcher.next
        let limits = configuration
        let bytesMax = diskBatchBytesMax
        let wantsPrevious = laggingWantsPreviousCount > 0

        diskRead = readLater { (source) throws(StoreError) -> LoadedScan in
            do throws(StoreError) {
                let (revisions, through) = try source.historyEvents(
                    after: first - 1, maxRevisions: limits.historyRevisionsMax, maxBytes: bytesMax,
                    maxEvents: limits.revisionEventsMax, wantPrevious: wantsPrevious)
                return .history(revisions, first: first, through: through)
            } catch {
                guard case .compacted(let revision) = error else { throw error }
                return .compacted(max(revision, first + 1))
            }
        }
    }

    /// Makes a participant of a scan wait for the disk if it needs the previous value of an event in `lacking`.
    func waitForPrevious(_ lacking: Set<Int>, in range: ClosedRange<Int64>, among participants: [Watcher]) {
        let blocked = Set(
            touchedGroups.filter { $0.pending.contains(where: lacking.contains) }.map(ObjectIdentifier.init))
        for watcher in participants
        where watcher.wantsPrevious && blocked.contains(ObjectIdentifier(watcher.variant.group)) {
            watcher.variant.participants.removeAll()
            wait(watcher)
        }

        guard diskRead == nil else { return }
        let scanned = batch
        let indexes = lacking.sorted()
        let bytesMax = configuration.previousBytesMax

        diskRead = readLater { (source) throws(StoreError) -> LoadedScan in
            var batch = scanned
            var bytes = 0
            var last = Int64.max
            for index in indexes {
                // The read stops only between revisions, because the events of a revision are sent together.
                let main = batch.mains[index]
                if bytes >= bytesMax, main > last {
                    batch.truncate(through: main - 1)
                    return .batch(batch, range.lowerBound...main - 1)
                }

                last = main
                guard let previous = try source.previous(of: batch.events[index], at: main) else { continue }
                batch.setPrevious(index, previous)
                bytes += previous.count
            }
            return .batch(batch, range)
        }
    }

    private func wait(_ watcher: Watcher) {
        watcher.state = .waiting
        diskWaiters.append(watcher)
    }

    /// Returns the waiting watchers to the queue, and serves those that the finished read covers.
    func resume(after read: DiskRead<LoadedScan>, _ budget: inout TurnBudget) throws(StoreError) {
        let waiters = diskWaiters.filter { $0.state == .waiting }
        diskRead = nil
        diskWaiters = []
        closedDiskWaiters = 0
        wasOnDisk = true

        for watcher in waiters { watcher.state = .queued }
        lagging.prepend(contentsOf: waiters)

        switch try read.value() {
        case .compacted(let revision): noteCompaction(to: revision)
        case .history(let revisions, let first, let through):
            if min(through, position) >= first {
                try scan(revisions, first...min(through, position), &budget)
            }
        case .batch(let loaded, let range):
            batch = loaded
            try serveBatch(range, &budget)
        }
    }
}

extension WatchSource {
    /// The record that the key of an event of revision `main` had before that revision.
    func previous(of event: Event, at main: Int64) throws(StoreError) -> Bytes? {
        try event.withKey { (key) throws(StoreError) in try record(of: key, at: main - 1) }
    }
}
