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
/// Each lane has one read under way at a time, which bounds the memory. When it is done, the lane's waiting watchers
/// return to the queue, and those that the read covers are served from its result. A waiting watcher still lags, so it
/// gets no later event and no progress response.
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

    /// Returns the result of `body`, at once if it needs no disk. Otherwise begins `read`, and returns nil until that
    /// is done.
    func readNowOrLater<Value: Sendable>(
        _ read: inout DiskRead<Value>?, _ body: @escaping @Sendable (any WatchSource) throws(StoreError) -> Value
    ) throws(StoreError) -> Value? {
        if read?.isDone == false { return nil }
        if let done = read.take() { return try done.value() }

        do throws(StoreError) {
            return try body(source)
        } catch {
            guard case .wouldBlock = error else { throw error }
            read = readLater(body)
            return nil
        }
    }

    /// Begins to read the previous values of some events of `batch`, unless the lane is reading already.
    func readPrevious(_ indexes: [Int], of range: ClosedRange<Int64>, in lane: ScanLane) {
        guard lane.read == nil else { return }

        let scanned = batch
        lane.read = readLater { (source) throws(StoreError) -> LoadedScan in
            var batch = scanned
            for index in indexes {
                let previous = try source.previous(of: batch.events[index], at: batch.mains[index])
                if let previous { batch.setPrevious(index, previous) }
            }
            return .batch(batch, range)
        }
    }

    /// Makes watchers wait for the lane's read. The caller has taken them out of the queue.
    func wait(_ watchers: ArraySlice<Watcher>, in lane: ScanLane) {
        for watcher in watchers { watcher.state = .waiting }
        lane.waiters += watchers

        // Closed watchers leave the list in bulk, so that closing one does not cost a search.
        if lane.waiters.count > 2 * totals.slowWatchers { lane.waiters.removeAll { $0.state == .closed } }
    }

    /// Returns the lane's waiting watchers to the queue, and begins to serve those that the finished read covers.
    func resume(_ lane: ScanLane, after read: DiskRead<LoadedScan>) throws(StoreError) {
        for watcher in lane.waiters where watcher.state == .waiting { lagging.add(watcher) }
        lane.read = nil
        lane.waiters = []
        lane.wasOnDisk = true

        try scan(try read.value(), in: lane)
    }

    func scan(_ loaded: LoadedScan, in lane: ScanLane) throws(StoreError) {
        switch loaded {
        case .compacted(let revision): noteCompaction(to: revision)
        case .history(let revisions, let first, let through):
            if min(through, position) >= first { try scan(revisions, first...min(through, position), in: lane) }
        case .batch(let completed, let range):
            batch = completed
            try scanBatch(range, in: lane)
        }
    }
}

extension WatchSource {
    /// The record that the key of an event of revision `main` had before that revision.
    func previous(of event: Event, at main: Int64) throws(StoreError) -> Bytes? {
        try event.withKey { (key) throws(StoreError) in try record(of: key, at: main - 1) }
    }

    /// The size of that record; 0 if there is none.
    func previousBytes(of event: Event, at main: Int64) -> Int {
        event.withKey { recordBytes(of: $0, at: main - 1) }
    }

    func loadHistory(
        from first: Int64, maxBytes: Int, limits: WatchConfiguration, wantPrevious: Bool
    ) throws(StoreError) -> LoadedScan {
        do throws(StoreError) {
            let (revisions, through) = try historyEvents(
                after: first - 1, maxBytes: maxBytes, limits: limits, wantPrevious: wantPrevious)
            return .history(revisions, first: first, through: through)
        } catch {
            guard case .compacted(let revision) = error else { throw error }
            return .compacted(max(revision, first + 1))
        }
    }
}
