import DequeModule
import MVCC
import Primitives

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
    let participants: [Watcher]
    /// Keeps the participants' groups alive, because watchers can be canceled between turns.
    let groups: [WatcherGroup]
    /// The responses by variant.
    var responses: [ObjectIdentifier: Response] = [:]

    /// Limits the size of all responses except the largest. The watchers of a dropped response wait for another pass.
    mutating func dropResponses(above bytesMax: Int) {
        let sizes = responses.values.map(\.events.count)
        guard let largest = sizes.max(), sizes.reduce(0, +) - largest > bytesMax else { return }
        var (unseen, bytesLeft, hasLargest) = (responses, bytesMax, false)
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
        guard let slice = try source.slice(of: large.main, from: large.nextSub, maxEvents: configuration.sliceEventsMax)
        else {
            noteCompaction(to: large.main + 1)
            withExtendedLifetime(large.groups) { release(large.participants) }
            return nil
        }
        batch.fill([RevisionEvents(main: large.main, events: slice.events)], through: large.main)
        match { $0.hasParticipants }
        try completePrevious()
        var uncheckedBytes = 0
        for group in touchedGroups {
            for variant in group.variants where !variant.participants.isEmpty {
                let response = large.responses[ObjectIdentifier(variant)] ?? LargeRevision.Response()
                large.responses[ObjectIdentifier(variant)] = response
                payload.select(group.pending, variant.options, from: batch)
                payload.append(to: response, from: batch)
                uncheckedBytes += payload.size(0..<payload.count)
                if uncheckedBytes > configuration.unfinishedBytesMax {
                    large.dropResponses(above: configuration.unfinishedBytesMax)
                    uncheckedBytes = 0
                }
            }
            group.pending.removeAll(keepingCapacity: true)
        }
        large.dropResponses(above: configuration.unfinishedBytesMax)
        endDistribution()
        guard let next = slice.nextSub else {
            finish(large, &budget)
            return nil
        }
        large.nextSub = next
        return large
    }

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
