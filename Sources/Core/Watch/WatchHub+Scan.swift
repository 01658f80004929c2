import DequeModule
import MartletMVCC
import MartletPrimitives

/// The events of one read, and the lagging watchers that have yet to be sent them.
struct Scan {
    /// The watchers of one variant whose keys have changed in the scanned revisions.
    struct Recipients {
        /// Keeps the variant's group alive, because watchers can be canceled between turns.
        let group: WatcherGroup
        let variant: WatcherVariant
        /// The indexes of their events in the batch.
        let indexes: [Int]
        var watchers: ArraySlice<Watcher>
    }

    let batch: EventBatch
    let through: Int64
    var recipients: Deque<Recipients>
}

/// Serves lagging watchers from one read. Only the watchers with events in it leave the queue, and they are sent those
/// in as many turns as that takes. All others advance with their cohorts.
extension WatchHub {
    /// Begins to serve the watchers whose next revision is in `range`, which `revisions` cover.
    func scan(_ revisions: [RevisionEvents], _ range: ClosedRange<Int64>, in lane: ScanLane) throws(StoreError) {
        var through = range.upperBound

        // A large revision is served by itself, so a batch stops before it.
        if let large = revisions.first(where: isLarge) { through = min(through, large.main - 1) }
        guard through >= range.lowerBound else { return beginLargeRevision(range.lowerBound) }

        batch.fill(revisions, through: through)
        try scanBatch(range.lowerBound...through, in: lane)
    }

    /// Begins to serve the watchers whose next revision is in `range` from `batch`. Those that need previous values
    /// from the disk begin to wait.
    func scanBatch(_ range: ClosedRange<Int64>, in lane: ScanLane) throws(StoreError) {
        defer { endDistribution() }
        let found = findRecipients(in: range)
        let missing = missingPrevious(for: found)
        lane.noteScan(events: batch.events.count, wanted: found.reduce(0) { $0 + $1.indexes.count })

        if let excess = firstExcessiveRevision(missing) {
            guard excess > range.lowerBound else { return beginLargeRevision(excess) }
            batch.truncate(through: excess - 1)
            return try scanBatch(range.lowerBound...excess - 1, in: lane)
        }

        let onDisk = try completePrevious(missing)
        if !onDisk.isEmpty { readPrevious(onDisk.sorted(), of: range, in: lane) }

        var ready = Deque<Scan.Recipients>()
        for recipients in found {
            for watcher in recipients.watchers { lagging.take(watcher) }
            if recipients.variant.options.contains(.previous), recipients.indexes.contains(where: onDisk.contains) {
                wait(recipients.watchers, in: lane)
            } else {
                ready.append(recipients)
            }
        }
        if !ready.isEmpty { unfinishedScan = Scan(batch: batch, through: range.upperBound, recipients: ready) }

        laggingNextSum += lagging.advance(over: range)
        for watcher in lagging.takeAll(at: position + 1) { becomeSynced(watcher) }
    }

    private func findRecipients(in range: ClosedRange<Int64>) -> [Scan.Recipients] {
        match { $0.queuedCount > 0 }

        var found: [Scan.Recipients] = []
        for group in touchedGroups {
            for variant in group.variants {
                let watchers = variant.queued.filter { range.contains($0.neededRevision) }
                guard let first = watchers.lazy.map({ $0.neededRevision }).min() else { continue }

                let indexes = group.pending.filter {
                    batch.mains[$0] >= first && !variant.options.excludes(isDelete: batch.events[$0].isDelete)
                }
                if indexes.isEmpty { continue }
                found.append(Scan.Recipients(group: group, variant: variant, indexes: indexes, watchers: watchers[...]))
            }
            group.pending.removeAll(keepingCapacity: true)
        }
        return found
    }

    // MARK: Previous values

    /// Returns the ascending indexes of the events that lack a previous value which is wanted and not compacted.
    private func missingPrevious(for found: [Scan.Recipients]) -> [Int] {
        var missing = Set<Int>()
        for recipients in found where recipients.variant.options.contains(.previous) {
            for index in recipients.indexes where batch.lacksPrevious(index) && batch.mains[index] > compactRevision {
                missing.insert(index)
            }
        }
        return missing.sorted()
    }

    /// Returns the first revision whose missing previous values the batch has no room for. The size of a batch says
    /// nothing about them: the event of a deletion has a few bytes, and its previous value may have a megabyte.
    private func firstExcessiveRevision(_ missing: [Int]) -> Int64? {
        var main: Int64 = 0
        var earlierBytes = 0
        var revisionBytes = 0
        for index in missing {
            if batch.mains[index] != main {
                main = batch.mains[index]
                earlierBytes += revisionBytes
                revisionBytes = 0
                if earlierBytes > configuration.previousBytesMax { return main }
            }

            revisionBytes += source.previousBytes(of: batch.events[index], at: main)
            if revisionBytes > configuration.revisionBytesMax { return main }
        }
        return nil
    }

    /// Adds the previous values that are in memory to the batch. Returns the indexes of those that are on the disk.
    private func completePrevious(_ missing: [Int]) throws(StoreError) -> Set<Int> {
        var onDisk = Set<Int>()
        for index in missing {
            do throws(StoreError) {
                let previous = try source.previous(of: batch.events[index], at: batch.mains[index])
                if let previous { batch.setPrevious(index, previous) }
            } catch {
                guard case .wouldBlock = error else { throw error }
                onDisk.insert(index)
            }
        }
        return onDisk
    }

    // MARK: Sending

    /// Serves the watchers of the unfinished scan, until the budget is used up.
    func continueScan(_ budget: inout TurnBudget) {
        guard var scan = unfinishedScan.take() else { return }
        batch = scan.batch
        encodeHeader(revision: position)

        while budget.remains, var recipients = scan.recipients.popFirst() {
            serve(&recipients, through: scan.through, &budget)
            if !recipients.watchers.isEmpty { scan.recipients.prepend(recipients) }
        }

        if !scan.recipients.isEmpty { unfinishedScan = scan }
        endDistribution()
    }

    private func serve(_ recipients: inout Scan.Recipients, through: Int64, _ budget: inout TurnBudget) {
        payload.select(recipients.indexes, for: recipients.variant, from: batch)
        let isWorthEncoding = payload.isWorthEncoding(forWatchers: recipients.watchers.count)

        while budget.remains, let watcher = recipients.watchers.popFirst() {
            guard watcher.state == .taken else { continue }
            if isWorthEncoding, watcher.stream.isWritable { payload.encode(from: batch) }

            let begin = payload.firstIndex(from: watcher.next, in: batch)
            if begin == payload.count || send(begin, to: watcher, &budget) {
                putBack(watcher, next: through + 1)
            } else {
                putBack(watcher, next: batch.mains[payload.selected[begin]])
            }
        }

        budget.spend(responses: 0, bytes: payload.shared?.count ?? 0)
    }
}
