import MartletMVCC
import MartletPrimitives
import MartletWire

/// Turns events into responses: finds the watchers of each event, and sends each of them one response.
extension WatchHub {
    /// Sends the revisions that follow `position` to synced watchers. Watchers that cannot be sent them now begin to
    /// lag.
    func distribute(_ revisions: [RevisionEvents], _ budget: inout TurnBudget) {
        guard let last = revisions.last else { return }

        batch.fill(revisions, through: last.main)
        match { $0.syncedCount > 0 }
        encodeHeader(revision: last.main)

        for group in touchedGroups {
            for variant in group.variants where !variant.synced.isEmpty {
                distribute(group, variant, &budget)
            }
            group.pending.removeAll(keepingCapacity: true)
        }
        endDistribution()
    }

    private func distribute(_ group: WatcherGroup, _ variant: WatcherVariant, _ budget: inout TurnBudget) {
        payload.select(group.pending, for: variant, from: batch)
        guard payload.count > 0 else { return }
        let first = batch.mains[payload.selected[0]]

        // Missing previous values are looked up, perhaps on disk, when the watchers catch up.
        let lacksPrevious = variant.options.contains(.previous) && payload.selected.contains { batch.lacksPrevious($0) }
        if !lacksPrevious, budget.remains, payload.isWorthEncoding(forWatchers: variant.synced.count) {
            payload.encode(from: batch)
        }

        for watcher in variant.synced {
            // Only a watcher that starts at a future revision can begin later.
            let begin = watcher.next <= first ? 0 : payload.firstIndex(from: watcher.next, in: batch)
            if begin == payload.count { continue }

            let isSent = !lacksPrevious && budget.remains && send(begin, to: watcher, &budget)
            if !isSent { leftBehind.append(watcher) }
        }
        budget.spend(responses: 0, bytes: payload.shared?.count ?? 0)

        // A watcher that begins to lag leaves `variant.synced`, so that happens after the loop over that list.
        for watcher in leftBehind {
            let begin = payload.firstIndex(from: watcher.next, in: batch)
            becomeLagging(watcher, next: batch.mains[payload.selected[begin]])
        }
        leftBehind.removeAll(keepingCapacity: true)
    }

    /// Finds the groups that satisfy `isWanted` and match an event of the batch. Adds them to `touchedGroups`, and the
    /// events' indexes to their `pending`.
    func match(_ isWanted: (WatcherGroup) -> Bool) {
        matcher.prepare()
        touchedGroups.removeAll(keepingCapacity: true)

        for index in batch.events.indices {
            batch.events[index].withKey { matcher.find($0, into: &matches) }
            for match in matches {
                match._withUnsafeGuaranteedRef { group in
                    guard isWanted(group) else { return }
                    if group.pending.isEmpty { touchedGroups.append(group) }
                    group.pending.append(index)
                }
            }
        }
    }

    func endDistribution() {
        touchedGroups.removeAll(keepingCapacity: true)
        batch.clear()
        payload.clear()
    }

    /// Prepares the header that all responses of a distribution share.
    func encodeHeader(revision: Int64) {
        let header = header(revision: revision)
        let size = ProtoSize.message(1, count: header.encodedSize)
        invariant(size <= headerMemory.count, "a response header of \(size) bytes")

        headerField = UnsafeRawBufferPointer(rebasing: headerMemory[..<size])
        var writer = ProtoWriter(UnsafeMutableRawBufferPointer(rebasing: headerMemory[..<size]))
        writer.messageHeader(1, count: header.encodedSize)
        header.write(to: &writer)
        writer.finish()
    }

    /// Sends the selected events from position `begin` on to one watcher, in fragments if it asked for them and the
    /// response is large. Returns false if its stream has no room.
    func send(_ begin: Int, to watcher: Watcher, _ budget: inout TurnBudget) -> Bool {
        let range = begin..<payload.count
        let id = watcher.id
        let header = headerField
        let size = header.count + ProtoSize.int64(2, id) + payload.size(range)

        if let events = payload.shared, payload.isLarge(range) {
            guard watcher.stream.isWritable, let sink = watcher.stream.sink else { return false }
            if watcher.isFragmented, size >= configuration.fragmentBytesMax {
                sendFragments(events, range, isLast: true, id: id, to: sink, &budget)
            } else {
                sendShared(events, range, isFragment: false, id: id, to: sink, &budget)
            }
        } else if let events = payload.encoded(range) {
            // The encoded events are copied, without reference counting for each watcher.
            let isSent = watcher.stream.offer(size: size) { buffer in
                var writer = ProtoWriter(buffer)
                writer.raw(header)
                writer.int64(2, id)
                writer.raw(events)
                writer.finish()
            }
            guard isSent else { return false }
            budget.spend(responses: 1, bytes: size)
        } else {
            let isSent = watcher.stream.offer(size: size) { buffer in
                var writer = ProtoWriter(buffer)
                writer.raw(header)
                writer.int64(2, id)
                payload.write(range, from: batch, to: &writer)
                writer.finish()
            }
            guard isSent else { return false }
            budget.spend(responses: 1, bytes: size)
        }

        watcher.hasSentEvents = true
        budget.eventsSent += UInt64(range.count)
        return true
    }

    /// Sends shared events in fragments, even if the stream has no room for all of them.
    ///
    /// - Parameter isLast: True if these events complete the response.
    func sendFragments(
        _ events: EncodedEvents, _ range: Range<Int>, isLast: Bool, id: Int64, to sink: any WatchStreamSink,
        _ budget: inout TurnBudget
    ) {
        let overhead = headerField.count + ProtoSize.int64(2, id) + ProtoSize.bool(7, true)
        var start = range.lowerBound
        while start < range.upperBound {
            // A fragment takes its first event even if that event exceeds the limit.
            var stop = start + 1
            while stop < range.upperBound,
                overhead + payload.size(start..<stop + 1) < configuration.fragmentBytesMax
            {
                stop += 1
            }

            sendShared(events, start..<stop, isFragment: stop < range.upperBound || !isLast, id: id, to: sink, &budget)
            start = stop
        }
    }

    /// Sends one response with shared events. Spends only the bytes that are written for this watcher. The caller
    /// spends the bytes of the events, once for all watchers.
    private func sendShared(
        _ events: EncodedEvents, _ range: Range<Int>, isFragment: Bool, id: Int64, to sink: any WatchStreamSink,
        _ budget: inout TurnBudget
    ) {
        let header = headerField
        let prefixSize = header.count + ProtoSize.int64(2, id) + ProtoSize.bool(7, isFragment)
        let writePrefix = { (buffer: UnsafeMutableRawBufferPointer) in
            var writer = ProtoWriter(buffer)
            writer.raw(header)
            writer.int64(2, id)
            writer.bool(7, isFragment)
            writer.finish()
        }

        sink.send(prefixSize: prefixSize, writePrefix, events: events, payload.byteRange(range))
        budget.spend(responses: 1, bytes: prefixSize)
    }
}
