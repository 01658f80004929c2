import DequeModule
import MartletMVCC
import MartletPrimitives

/// Brings lagging watchers up to date. They wait in a queue, and each read serves all watchers whose next revision lies
/// in the revisions read.
///
/// The first watcher in the queue is always served and then moves to the end. So every watcher whose stream has room
/// makes progress within as many turns as there are watchers in the queue. Reads are much faster than the store can
/// write.
extension WatchHub {
    /// True if a turn has work for lagging watchers.
    var canCatchUp: Bool {
        if let read = largeRevision?.read { return read.isDone }
        return !lagging.isEmpty || diskRead?.isDone == true
    }

    /// Does one turn's work for lagging watchers. An unfinished large revision comes first, and holds up all scans.
    func catchUp(_ budget: inout TurnBudget) throws(StoreError) {
        if let large = largeRevision.take() {
            largeRevision = try advance(large, &budget)
        }

        var scans = configuration.turnScansMax
        if largeRevision == nil, budget.remains, let read = diskRead, read.isDone {
            scans = min(scans, 1)
            try resume(after: read, &budget)
        }

        while largeRevision == nil, scans > 0, budget.remains, let first = firstServable() {
            guard case (let revisions, let through)? = try read(for: first) else { continue }

            // The first read after one from the disk covers `diskBatchBytesMax`, so it uses up the turn's scans.
            scans -= wasOnDisk ? scans : 1
            wasOnDisk = false

            guard through >= first.next else { return }
            try scan(revisions, first.next...through, &budget)
        }
    }

    /// Returns the first lagging watcher that can be sent something, and takes the watchers before it out of the queue.
    private func firstServable() -> Watcher? {
        while let watcher = lagging.first {
            if watcher.state != .queued {
                lagging.removeFirst()
            } else if !watcher.stream.isWritable {
                lagging.removeFirst()
                watcher.state = .parked
            } else if watcher.next < compactRevision {
                lagging.removeFirst()
                watcher.stream.cancelCompacted(watcher)
            } else if watcher.next > position {
                lagging.removeFirst()
                becomeSynced(watcher)
            } else {
                return watcher
            }
        }
        return nil
    }

    /// Serves the watchers whose next revision is in `range`, which `revisions` cover.
    func scan(_ revisions: [RevisionEvents], _ range: ClosedRange<Int64>, _ budget: inout TurnBudget) throws(StoreError)
    {
        let first = range.lowerBound
        var through = range.upperBound

        // A large revision is served by itself, so a batch stops before it.
        if let large = revisions.first(where: isLarge), large.main <= through {
            guard large.main > first else {
                // All watchers take part, because the pass is too expensive to repeat.
                let participants = chooseParticipants(first...first, among: .max, atMost: .max).participants
                if !participants.isEmpty { beginLargeRevision(first, for: participants) }
                return
            }
            through = large.main - 1
        }

        batch.fill(revisions, through: through)
        try serveBatch(first...through, &budget)
    }

    /// Serves the watchers whose next revision is in `range` from `batch`. Those that need previous values from the
    /// disk begin to wait.
    func serveBatch(_ range: ClosedRange<Int64>, _ budget: inout TurnBudget) throws(StoreError) {
        let (participants, examined) = chooseParticipants(
            range, among: configuration.laggingExaminedMax, atMost: configuration.turnResponsesMax)

        match { $0.hasParticipants }
        do throws(StoreError) {
            let lacking = try completePrevious()
            if !lacking.isEmpty { waitForPrevious(lacking, in: range, among: participants) }
        } catch {
            release(participants)
            throw error
        }

        encodeHeader(revision: position)
        // The groups are served in the order of the queue, so that the first watcher gets the budget first.
        for participant in participants where participant.variant.group.hasParticipants {
            serve(participant.variant.group, &budget)
        }

        moveServed(among: examined, through: range.upperBound)
        endDistribution()
    }

    /// Reads the revisions that the first watcher of the queue needs. Returns nil if the watcher has begun to wait for
    /// the disk, or if the revisions have been compacted; `compactRevision` is then updated.
    private func read(for watcher: Watcher) throws(StoreError) -> (revisions: [RevisionEvents], through: Int64)? {
        let first = watcher.next
        let bytesMax = wasOnDisk ? diskBatchBytesMax : configuration.batchBytesMax
        if let revisions = source.tailEvents(after: first - 1, through: position, maxBytes: bytesMax) {
            return (revisions, revisions.last?.main ?? position)
        }

        do throws(StoreError) {
            let (revisions, through) = try source.historyEvents(
                after: first - 1, maxRevisions: configuration.historyRevisionsMax, maxBytes: bytesMax,
                maxEvents: configuration.revisionEventsMax, wantPrevious: laggingWantsPreviousCount > 0)
            totals.historyScans += 1
            return (revisions, min(through, position))
        } catch {
            switch error {
            case .compacted(let revision): noteCompaction(to: max(revision, first + 1))
            case .wouldBlock: waitForHistory(lagging.removeFirst())
            default: throw error
            }
            return nil
        }
    }

    /// Chooses the watchers whose next revision is in `scanned` and whose stream has room, in the order of the queue.
    /// `examined` is the number of watchers that were considered, from the front of the queue.
    private func chooseParticipants(
        _ scanned: ClosedRange<Int64>, among examinedMax: Int, atMost countMax: Int
    ) -> (participants: [Watcher], examined: Int) {
        var participants: [Watcher] = []
        var examined = 0
        while examined < min(lagging.count, examinedMax), participants.count < countMax {
            let watcher = lagging[examined]
            examined += 1
            guard watcher.state == .queued, scanned.contains(watcher.next), watcher.stream.isWritable else { continue }

            participants.append(watcher)
            watcher.variant.participants.append(watcher)
            watcher.variant.group.hasParticipants = true
        }
        return (participants, examined)
    }

    /// Reads the previous values that are missing in the events of participants, unless they have been compacted.
    /// Returns the indexes in `batch` of the events whose previous values are on the disk.
    func completePrevious() throws(StoreError) -> Set<Int> {
        var lacking = Set<Int>()
        for group in touchedGroups where group.participantsWantPrevious {
            for index in group.pending where batch.lacksPrevious(index) && batch.mains[index] > compactRevision {
                do throws(StoreError) {
                    let previous = try source.previous(of: batch.events[index], at: batch.mains[index])
                    if let previous { batch.setPrevious(index, previous) }
                } catch {
                    guard case .wouldBlock = error else { throw error }
                    lacking.insert(index)
                }
            }
        }
        return lacking
    }

    /// Ends a scan without serving its participants any further.
    func release(_ participants: [Watcher]) {
        for watcher in participants {
            watcher.variant.participants.removeAll()
            watcher.variant.group.hasParticipants = false
        }
        for group in touchedGroups { group.pending.removeAll() }
        endDistribution()
    }

    private func serve(_ group: WatcherGroup, _ budget: inout TurnBudget) {
        for variant in group.variants where !variant.participants.isEmpty {
            serve(group, variant, &budget)
            variant.participants.removeAll()
        }

        group.hasParticipants = false
        group.pending.removeAll(keepingCapacity: true)
    }

    private func serve(_ group: WatcherGroup, _ variant: WatcherVariant, _ budget: inout TurnBudget) {
        payload.select(group.pending, variant.options, from: batch)
        if budget.remains, payload.count > 0, payload.isWorthEncoding(forWatchers: variant.participants.count) {
            payload.encode(from: batch)
        }

        for watcher in variant.participants {
            let begin = payload.firstIndex(from: watcher.next, in: batch)
            let hasNothing = begin == payload.count
            watcher.isServed = hasNothing || (budget.remains && send(begin, to: watcher, &budget))
        }

        budget.spend(responses: 0, bytes: payload.shared?.count ?? 0)
    }

    /// Moves watchers that were served to the synced ones or to the end of the queue. All others keep their places,
    /// including participants that the turn's budget did not cover.
    func moveServed(among examined: Int, through: Int64) {
        var served: [Watcher] = []
        var kept: [Watcher] = []
        for watcher in lagging.prefix(examined) where watcher.state == .queued {
            if watcher.isServed {
                served.append(watcher)
            } else {
                kept.append(watcher)
            }
        }

        lagging.removeFirst(examined)
        lagging.prepend(contentsOf: kept)

        for watcher in served {
            watcher.isServed = false
            laggingNextSum += through + 1 - watcher.next
            watcher.next = through + 1
            if watcher.next > position {
                becomeSynced(watcher)
            } else {
                lagging.append(watcher)
            }
        }
    }
}
