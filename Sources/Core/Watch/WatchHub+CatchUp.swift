import DequeModule
import MVCC
import Primitives

/// Brings lagging watchers up to date. They wait in a queue, and each read serves all watchers whose next revision lies
/// in the revisions read.
///
/// The first watcher in the queue is always served and then moves to the end. So every watcher whose stream has room
/// makes progress within as many turns as there are watchers in the queue. Reads are much faster than the store can
/// write.
extension WatchHub {
    func catchUp(_ budget: inout TurnBudget) throws(StoreError) {
        if let large = largeRevision.take() { largeRevision = try advance(large, &budget) }
        var scans = configuration.turnScansMax
        while largeRevision == nil, scans > 0, budget.remains, let first = firstServable() {
            scans -= 1
            guard try scan(from: first.next, &budget) else { return }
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

    /// Reads the revisions from `first` on and serves the watchers that need them. Returns false if nothing could be
    /// read now.
    private func scan(from first: Int64, _ budget: inout TurnBudget) throws(StoreError) -> Bool {
        guard case (let revisions, var through)? = try read(from: first) else { return true }
        guard through >= first else { return false }
        if let large = revisions.first(where: isLarge), large.main <= through {
            guard large.main > first else {
                // All watchers take part, because the pass is too expensive to repeat.
                beginLargeRevision(
                    first, for: chooseParticipants(first...first, among: .max, atMost: .max).participants)
                return true
            }
            through = large.main - 1
        }
        let (participants, lookedAt) = chooseParticipants(
            first...through, among: configuration.laggingExaminedMax, atMost: configuration.turnResponsesMax)
        batch.fill(revisions, through: through)
        match { $0.hasParticipants }
        do throws(StoreError) {
            try completePrevious()
        } catch {
            release(participants)
            throw error
        }
        encodeHeader(revision: position)
        // In the order of the queue, so that the first watcher is served first.
        for participant in participants where participant.variant.group.hasParticipants {
            serve(participant.variant.group, &budget)
        }
        moveServed(among: lookedAt, through: through)
        endDistribution()
        return true
    }

    /// Returns nil, and updates `compactRevision`, if the revisions from `first` on have been compacted.
    private func read(from first: Int64) throws(StoreError) -> (revisions: [RevisionEvents], through: Int64)? {
        let bytesMax = configuration.batchBytesMax
        if let revisions = source.tailEvents(after: first - 1, through: position, maxBytes: bytesMax) {
            return (revisions, revisions.last?.main ?? position)
        }
        totals.historyScans += 1
        do throws(StoreError) {
            let (revisions, through) = try source.historyEvents(
                after: first - 1, maxRevisions: configuration.historyRevisionsMax, maxBytes: bytesMax,
                maxEvents: configuration.revisionEventsMax, wantPrevious: laggingWantsPreviousCount > 0)
            return (revisions, min(through, position))
        } catch .compacted(let revision) {
            noteCompaction(to: max(revision, first + 1))
            return nil
        } catch {
            throw error
        }
    }

    /// Chooses the watchers whose next revision is in `scanned` and whose stream has room, in the order of the queue.
    /// `lookedAt` is the number of watchers examined from the front of the queue.
    private func chooseParticipants(
        _ scanned: ClosedRange<Int64>, among examinedMax: Int, atMost countMax: Int
    ) -> (participants: [Watcher], lookedAt: Int) {
        var participants: [Watcher] = []
        var lookedAt = 0
        while lookedAt < min(lagging.count, examinedMax), participants.count < countMax {
            let watcher = lagging[lookedAt]
            lookedAt += 1
            guard watcher.state == .queued, scanned.contains(watcher.next), watcher.stream.isWritable else { continue }
            participants.append(watcher)
            watcher.variant.participants.append(watcher)
            watcher.variant.group.hasParticipants = true
        }
        return (participants, lookedAt)
    }

    /// Reads the previous values that are missing in the events of participants, unless they have been compacted.
    func completePrevious() throws(StoreError) {
        for group in touchedGroups where group.participantsWantPrevious {
            for index in group.pending where batch.lacksPrevious(index) {
                let before = batch.mains[index] - 1
                guard before >= compactRevision else { continue }
                let previous = try batch.events[index].withKey { (key) throws(StoreError) in
                    try source.record(of: key, at: before)
                }
                if let previous { batch.setPrevious(index, previous) }
            }
        }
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
        if budget.remains, payload.count > 0, variant.participants.count > 1 || payload.isLarge {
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
    func moveServed(among lookedAt: Int, through: Int64) {
        var served: [Watcher] = []
        var kept: [Watcher] = []
        for watcher in lagging.prefix(lookedAt) where watcher.state == .queued {
            if watcher.isServed { served.append(watcher) } else { kept.append(watcher) }
        }
        lagging.removeFirst(lookedAt)
        lagging.prepend(contentsOf: kept)
        for watcher in served {
            watcher.isServed = false
            laggingNextSum += through + 1 - watcher.next
            watcher.next = through + 1
            if watcher.next > position { becomeSynced(watcher) } else { lagging.append(watcher) }
        }
    }
}
