import DequeModule
import MartletMVCC
import MartletPrimitives

/// The unfinished responses for a revision with more than `revisionEventsMax` events.
struct LargeRevision {
    /// The events for the watchers of one variant, and the offsets at which they begin and end.
    final class Response {
        let events = EncodedEvents(count: 0) { _ in }
        var offsets = [0]
    }

    let main: Int64
    /// The sub revision at which the next slice begins.
    var nextSub: UInt32 = 0
    /// The read of the next slice, or of its previous values, from the disk.
    var read: DiskRead<EventSlice?>?
    let participants: [Watcher]
    /// Keeps the participants' groups alive, because watchers can be canceled between turns.
    let groups: [WatcherGroup]
    /// The responses by variant.
    var responses: [ObjectIdentifier: Response] = [:]

    /// Limits the size of all responses except the largest. The watchers of a dropped response wait for another pass.
    mutating func dropResponses(above bytesMax: Int) {
        let sizes = responses.values.map(\.events.count)
        guard let largest = sizes.max(), sizes.reduce(0, +) - largest > bytesMax else { return }

        // The responses are considered in the order of the participants, because a dictionary's order must decide
        // nothing.
        var unseen = responses
        var bytesLeft = bytesMax
        var hasLargest = false
        for variant in participants.map(\.variant) {
            guard let size = unseen.removeValue(forKey: ObjectIdentifier(variant))?.events.count else { continue }
            if size == largest, !hasLargest {
                hasLargest = true
            } else if size <= bytesLeft {
                bytesLeft -= size
            } else {
                responses[ObjectIdentifier(variant)] = nil
                variant.participants.removeAll()
            }
        }
    }
}

/// Encodes a large revision in slices, one in each turn. One request can delete a million keys, and the loop's other
/// calls must not wait for a million events. Other lagging watchers do wait.
extension WatchHub {
    func isLarge(_ revision: RevisionEvents) -> Bool { revision.count > configuration.revisionEventsMax }

    func beginLargeRevision(_ main: Int64, for participants: [Watcher]) {
        largeRevision = LargeRevision(main: main, participants: participants, groups: participants.map(\.variant.group))
    }

    /// Encodes the next slice, and sends the responses after the last one. Returns nil when no work is left.
    func advance(_ large: consuming LargeRevision, _ budget: inout TurnBudget) throws(StoreError) -> LargeRevision? {
        if large.read?.isDone == false { return large }

        let main = large.main
        let sub = large.nextSub
        let eventsMax = configuration.sliceEventsMax
        let next: EventSlice?
        do throws(StoreError) {
            if let read = large.read.take() {
                next = try read.value()
            } else {
                next = try source.slice(of: main, from: sub, maxEvents: eventsMax)
            }
        } catch {
            guard case .wouldBlock = error else { throw error }
            large.read = readLater { (source) throws(StoreError) -> EventSlice? in
                try source.slice(of: main, from: sub, maxEvents: eventsMax)
            }
            return large
        }

        // There is no slice if the revision was compacted meanwhile. `firstServable` then cancels its watchers.
        guard let slice = next else {
            noteCompaction(to: large.main + 1)
            withExtendedLifetime(large.groups) { release(large.participants) }
            return nil
        }

        batch.fill([RevisionEvents(main: large.main, events: slice.events)], through: large.main)
        match { $0.hasParticipants }
        let lacking = try completePrevious()
        guard lacking.isEmpty else {
            // This slice is handled again when its previous values have been read.
            large.read = readPrevious(lacking.sorted(), of: slice, at: main)
            for group in touchedGroups { group.pending.removeAll(keepingCapacity: true) }
            endDistribution()
            return large
        }

        appendBatch(to: &large)
        endDistribution()

        guard let next = slice.nextSub else {
            finish(large, &budget)
            return nil
        }
        large.nextSub = next
        return large
    }

    /// Encodes the matched events of `batch`, and appends them to the unfinished response of each variant.
    private func appendBatch(to large: inout LargeRevision) {
        var uncheckedBytes = 0
        for group in touchedGroups {
            for variant in group.variants where !variant.participants.isEmpty {
                let response = large.responses[ObjectIdentifier(variant)] ?? LargeRevision.Response()
                large.responses[ObjectIdentifier(variant)] = response
                payload.select(group.pending, variant.options, from: batch)
                payload.append(to: response, from: batch)

                // With many variants, a single slice can exceed the limit.
                uncheckedBytes += payload.size(0..<payload.count)
                if uncheckedBytes > configuration.unfinishedBytesMax {
                    large.dropResponses(above: configuration.unfinishedBytesMax)
                    uncheckedBytes = 0
                }
            }
            group.pending.removeAll(keepingCapacity: true)
        }

        large.dropResponses(above: configuration.unfinishedBytesMax)
    }

    private func readPrevious(_ indexes: [Int], of slice: EventSlice, at main: Int64) -> DiskRead<EventSlice?> {
        let found = batch.events
        return readLater { (source) throws(StoreError) -> EventSlice? in
            var events = found
            for index in indexes {
                events[index].previous = try source.previous(of: events[index], at: main)
            }
            return (events, slice.nextSub)
        }
    }

    /// Sends the complete responses. The budget does not stop that, because the pass is too expensive to repeat.
    private func finish(_ large: LargeRevision, _ budget: inout TurnBudget) {
        encodeHeader(revision: position)
        for variant in large.participants.map(\.variant) where !variant.participants.isEmpty {
            payload.adopt(large.responses[ObjectIdentifier(variant)] ?? LargeRevision.Response())
            for watcher in variant.participants where watcher.state == .queued {
                watcher.isServed = payload.count == 0 || send(0, to: watcher, &budget)
            }
            variant.participants.removeAll()
        }

        moveServed(among: lagging.count, through: large.main)
        withExtendedLifetime(large.groups) { release(large.participants) }
    }
}
