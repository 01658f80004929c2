import MartletMVCC
import MartletPrimitives

/// The state of the scans of either the tail or the history. The two take turns and read the disk separately, so that
/// a watcher that is nearly up to date never waits for one that reads the whole history.
final class ScanLane {
    var order = ScanOrder()
    /// The read from the disk that is under way or not yet used.
    var read: DiskRead<LoadedScan>?
    /// The watchers that need previous values from the disk. Some may have been closed since.
    var waiters: [Watcher] = []
    /// True if the last scan came from the disk.
    var wasOnDisk = false
    /// The number of consecutive scans in which hardly any event had a watcher.
    private var sparseScans = 0

    /// True if fetching each event's previous value with it would mostly be wasted. The few values that are needed then
    /// take a second read. One scan proves nothing, because cohorts take turns.
    var isSparse: Bool { sparseScans >= 2 }

    func noteScan(events: Int, wanted: Int) {
        let eventsPerWantedMin = 8
        sparseScans = if wanted * eventsPerWantedMin < events { sparseScans + 1 } else { 0 }
    }
}

/// Brings lagging watchers up to date: decides which revisions to read next. Each read serves all queued watchers whose
/// next revision lies in the revisions read (`WatchHub+Scan.swift`). Reads are much faster than the store can write.
extension WatchHub {
    /// True if a turn has work for lagging watchers.
    var canCatchUp: Bool {
        if let largeRevision { return largeRevision.read?.isDone != false }
        return unfinishedScan != nil || hasWork(tailLane) || hasWork(historyLane)
    }

    /// Does one turn's work for lagging watchers. A large revision holds up all scans while it is measured.
    func catchUp(_ budget: inout TurnBudget) throws(StoreError) {
        if let large = largeRevision.take() { largeRevision = try measure(large) }
        continueScan(&budget)

        var scans = configuration.turnScansMax
        while largeRevision == nil, scans > 0, budget.remains, let lane = nextLane() {
            scans -= 1
            if let read = lane.read, read.isDone {
                scans = min(scans, 1)
                try resume(lane, after: read)
            } else if lane === historyLane {
                try scanHistory()
            } else {
                // The first read after one from the disk covers `diskBatchBytesMax`, so it uses up the turn's scans.
                if lane.wasOnDisk { scans = 0 }
                try scanTail()
            }
            continueScan(&budget)
        }
    }

    private func nextLane() -> ScanLane? {
        let mayScanTail = hasWork(tailLane)
        if hasWork(historyLane), isHistoryNext || !mayScanTail {
            isHistoryNext = false
            return historyLane
        }

        guard mayScanTail else { return nil }
        isHistoryNext = true
        return tailLane
    }

    private func hasWork(_ lane: ScanLane) -> Bool {
        if lane.read?.isDone == true { return true }

        let waitsForDisk = lane === historyLane && lane.read != nil
        return !waitsForDisk && !lagging.isEmpty && lagging.oldest(in: revisions(of: lane)) != nil
    }

    private func revisions(of lane: ScanLane) -> Range<Int64> {
        if lane === historyLane { return 0..<source.tailStart }
        return source.tailStart..<Int64.max
    }

    /// Returns the revision at which the lane's next scan begins. On the way, parks the watchers whose stream has no
    /// room, and cancels those whose revision has been compacted.
    private func chooseRevision(in lane: ScanLane) -> Int64? {
        let revisions = revisions(of: lane)
        while let watcher = lane.order.choose(from: lagging, in: revisions)?.members.first {
            if !watcher.stream.isWritable {
                lagging.take(watcher)
                watcher.stream.park(watcher)
            } else if watcher.neededRevision < compactRevision {
                watcher.stream.cancelCompacted(watcher, compactRevision: compactRevision)
            } else {
                lane.order.noteScan(from: watcher.neededRevision)
                return watcher.neededRevision
            }
        }
        return nil
    }

    private func scanTail() throws(StoreError) {
        guard let first = chooseRevision(in: tailLane) else { return }

        var bytesMax = configuration.batchBytesMax
        if tailLane.wasOnDisk { bytesMax = diskBatchBytesMax }
        tailLane.wasOnDisk = false

        // If the revision has just left the tail, the other lane reads it.
        guard let revisions = source.tailEvents(after: first - 1, through: position, maxBytes: bytesMax) else { return }
        try scan(revisions, first...(revisions.last?.main ?? position), in: tailLane)
    }

    private func scanHistory() throws(StoreError) {
        guard let first = chooseRevision(in: historyLane) else { return }
        totals.historyScans += 1

        let limits = configuration
        let wantsPrevious = laggingWantsPreviousCount > 0 && !historyLane.isSparse
        let loaded: LoadedScan
        do throws(StoreError) {
            loaded = try source.loadHistory(
                from: first, maxBytes: limits.batchBytesMax, limits: limits, wantPrevious: wantsPrevious)
        } catch {
            guard case .wouldBlock = error else { throw error }
            let bytesMax = diskBatchBytesMax
            historyLane.read = readLater { (source) throws(StoreError) -> LoadedScan in
                try source.loadHistory(from: first, maxBytes: bytesMax, limits: limits, wantPrevious: wantsPrevious)
            }
            return
        }

        try scan(loaded, in: historyLane)
    }
}
