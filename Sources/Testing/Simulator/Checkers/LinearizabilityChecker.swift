package import MartletPrimitives

/// Checks linearizability, including transactions over several keys. The log gives the order in which requests took
/// effect. The checker proves that this order agrees with real time, and that each response fits the request's position
/// in the order. A request with an unknown result may take effect at any later time, or never.
package struct LinearizabilityChecker {
    /// The newest index and revision that any client had seen when a request was sent.
    private struct Pending {
        var floorIndex: LogIndex
        var floorRevision: Int64
    }

    private var pending: [UInt64: Pending] = [:]
    /// The highest log index of an acknowledged request. Requests that are sent from now on must take effect after it.
    package private(set) var floorIndex = LogIndex.zero
    /// The newest revision in any linearizable response.
    package private(set) var floorRevision: Int64 = 1

    package init() {}

    /// Called when a client sends a request.
    package mutating func invoke(_ id: UInt64) {
        pending[id] = Pending(floorIndex: floorIndex, floorRevision: floorRevision)
    }

    /// Called when a client stops waiting for a request, or when the request is refused.
    package mutating func abandon(_ id: UInt64) { pending[id] = nil }

    /// Checks the response to a request that went through the log.
    package mutating func complete(_ id: UInt64, _ response: Response, in history: CommittedHistory) throws(Violation) {
        guard let sent = pending.removeValue(forKey: id) else { throw violation("request \(id) gets two responses") }
        guard let index = history.index(ofRequest: id), let item = history[index] else {
            throw violation("request \(id) has a response, but has not taken effect")
        }

        guard index > sent.floorIndex else {
            throw violation(
                "request \(id) took effect at \(index.rawValue), before entry \(sent.floorIndex.rawValue), which was "
                    + "acknowledged before the request began")
        }

        guard item.answer == response else {
            throw violation("request \(id) returned \(response) instead of \(item.answer)")
        }
        guard response.revision == 0 || response.revision >= sent.floorRevision else {
            throw violation(
                "the response to request \(id) has revision \(response.revision) after \(sent.floorRevision)")
        }

        floorIndex = max(floorIndex, index)
        // This is the revision in the header, not the store's newest one.
        floorRevision = max(floorRevision, response.revision)
    }

    /// Checks the response to a linearizable read.
    ///
    /// - Parameters:
    ///   - at: the requested revision; 0 for the newest.
    ///   - revision: the revision in the response's header.
    package mutating func completeRead(
        _ id: UInt64, _ range: KeyRange, at: Int64, rows: [Record], revision: Int64, in history: CommittedHistory
    ) throws(Violation) {
        guard let sent = pending.removeValue(forKey: id) else { throw violation("read \(id) gets two responses") }
        guard revision >= sent.floorRevision else {
            throw violation("read \(id) sees revision \(revision) after a response with \(sent.floorRevision)")
        }

        try Self.check(range, at: at, rows: rows, revision: revision, in: history)
        floorRevision = max(floorRevision, revision)
    }

    /// Checks the response to a serializable read. It may show an old state, but only one that existed.
    package static func check(
        _ range: KeyRange, at: Int64, rows: [Record], revision: Int64, in history: CommittedHistory
    ) throws(Violation) {
        guard revision <= history.model.revision else {
            throw violation(
                "a read sees revision \(revision), but no member has applied more than \(history.model.revision)")
        }

        let expected = history.model.records(range, at: at > 0 ? at : revision)
        guard rows == expected else {
            throw violation("a read of \(range) at \(at > 0 ? at : revision) returns \(rows) instead of \(expected)")
        }
    }

    /// Checks a read that failed because its revision is compacted or in the future.
    package mutating func refuseRead(
        _ id: UInt64, at: Int64, isCompacted: Bool, in history: CommittedHistory
    ) throws(Violation) {
        guard let sent = pending.removeValue(forKey: id) else { throw violation("read \(id) gets two responses") }

        if isCompacted {
            guard at < history.model.compactRevision else {
                throw violation("a read at \(at) is refused as compacted, but there was no such compaction")
            }
        } else {
            guard at > sent.floorRevision else {
                throw violation("a read at \(at) is refused as future after a response with \(sent.floorRevision)")
            }
        }
    }

    private func violation(_ message: String) -> Violation { Self.violation(message) }

    private static func violation(_ message: String) -> Violation { Violation("linearizability", message) }
}
