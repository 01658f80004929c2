import DequeModule
import MartletMVCC
import MartletPrimitives
import MartletWire

/// Sends the measured responses of a large revision in parts, as each client reads them. The streams with room take
/// turns, and one part is read at a time, which bounds the memory.
extension WatchHub {
    /// True if a turn can send a part.
    var canTransfer: Bool {
        guard let first = transfers.first else { return false }
        return first.read?.isDone != false
    }

    func enqueue(_ transfer: LargeTransfer) {
        guard !transfer.isQueued else { return }
        transfer.isQueued = true
        transfers.append(transfer)
    }

    /// Does one turn's work for the transfers.
    func continueTransfers(_ budget: inout TurnBudget) throws(StoreError) {
        var eventsLeft = configuration.sliceEventsMax
        while budget.remains, eventsLeft > 0, canTransfer, let transfer = transfers.first {
            let query = nextQuery(of: transfer)
            if let query {
                let part = try readNowOrLater(&transfer.read) { (source) throws(StoreError) -> ResponsePart in
                    try ResponsePart(query, from: source)
                }
                guard let part else { return }

                eventsLeft -= part.examined
                send(part, of: transfer, &budget)
            }

            transfers.removeFirst()
            transfer.isQueued = false
            transfer.read = nil
            if transfer.responses.isEmpty {
                transfer.stream?.completeTransfer()
            } else if query != nil {
                enqueue(transfer)
            }
        }
    }

    /// Returns nil if the transfer has nothing more to send, or if its stream has no room.
    private func nextQuery(of transfer: LargeTransfer) -> ResponsePart.Query? {
        // The response of a canceled watcher is completed only if it has begun.
        while let first = transfer.responses.first, first.watcher.state == .closed, !first.hasBegun {
            transfer.responses.removeFirst()
            transfer.read = nil
        }

        guard let response = transfer.responses.first, let revision = transfer.revision else { return nil }
        guard transfer.stream?.sink?.isWritable == true else { return nil }
        return ResponsePart.Query(
            revision: revision, range: response.range, options: response.watcher.variant.options,
            sub: response.rest.firstSub, eventsMax: max(1, min(response.rest.span, configuration.sliceEventsMax)),
            bytesMax: diskBatchBytesMax)
    }

    private func send(_ part: ResponsePart, of transfer: LargeTransfer, _ budget: inout TurnBudget) {
        guard let sink = transfer.stream?.sink, var response = transfer.responses.popFirst() else { return }
        let watcher = response.watcher

        batch.fill([RevisionEvents(main: transfer.main, events: part.events)], through: transfer.main)
        payload.select(Array(part.events.indices), for: watcher.variant, from: batch)
        defer { endDistribution() }

        // A revision that changes one key twice loses the first event to a compaction at that revision. The pin does
        // not prevent that if the compaction came first and its sweep was still due.
        let bytesLeft = response.rest.bytes - payload.size(0..<payload.count)
        let isAsMeasured = bytesLeft == 0 || (bytesLeft > 0 && part.nextSub != nil)
        guard isAsMeasured else {
            transfer.end()
            return sink.transferEnded(isComplete: false)
        }

        if payload.count > 0 { sendPayload(of: response, isLast: bytesLeft == 0, to: sink, &budget) }

        if bytesLeft > 0, let sub = part.nextSub {
            response.rest = ResponseExtent(bytes: bytesLeft, firstSub: sub, span: response.rest.span - part.examined)
            transfer.responses.prepend(response)
        } else if watcher.state == .taken {
            watcher.hasSentEvents = true
            putBack(watcher, next: transfer.main + 1)
        }
    }

    /// Sends the selected events as the next fragments of a response, or as the next part of its only message.
    private func sendPayload(
        of response: LargeTransfer.Response, isLast: Bool, to sink: any WatchStreamSink, _ budget: inout TurnBudget
    ) {
        let events = payload.encodeAsObject(from: batch)
        budget.spend(responses: 0, bytes: events.count)
        budget.eventsSent += UInt64(payload.count)

        // The size of the header can change between two parts, but the choice of fragments must not.
        encodeHeader(revision: position)
        if response.watcher.isFragmented, response.bytes + headerMemory.count >= configuration.fragmentBytesMax {
            return sendFragments(events, 0..<payload.count, isLast: isLast, id: response.watcher.id, to: sink, &budget)
        }

        if !response.hasBegun {
            let header = headerField
            let prefixSize = header.count + ProtoSize.int64(2, response.watcher.id)
            sink.beginResponse(size: prefixSize + response.bytes, prefixSize: prefixSize) { buffer in
                var writer = ProtoWriter(buffer)
                writer.raw(header)
                writer.int64(2, response.watcher.id)
                writer.finish()
            }
            budget.spend(responses: 1, bytes: prefixSize)
        }
        sink.continueResponse(events, isLast: isLast)
    }
}
