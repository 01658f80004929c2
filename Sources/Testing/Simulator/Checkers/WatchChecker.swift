import MartletPrimitives

/// An event as a client receives it.
package struct WatchedEvent: Hashable, Sendable {
    package var record: Record
    package var isDelete: Bool
    package var previous: Record?

    package init(record: Record, isDelete: Bool, previous: Record?) {
        self.record = record
        self.isDelete = isDelete
        self.previous = previous
    }
}

/// Checks one watch, over all streams that it uses one after the other. Events come in order, each once and without
/// gaps. All events of a revision come together, previous values are right, and progress is never ahead of events.
/// Source: docs/internals/kubernetes-contract.md, section 9.
package struct WatchChecker {
    package let range: KeyRange
    package let wantsPrevious: Bool
    /// All events before this revision have been received.
    package private(set) var next: Int64
    /// Number of received events.
    package private(set) var received = 0

    package init(range: KeyRange, wantsPrevious: Bool, start: Int64) {
        self.range = range
        self.wantsPrevious = wantsPrevious
        next = start
    }

    /// Checks a response with events. It must continue where the last one ended, contain every event, and end with a
    /// complete revision.
    package mutating func receive(
        _ events: [WatchedEvent], headerRevision: Int64, in history: CommittedHistory
    ) throws(Violation) {
        guard let last = events.last?.record.modRevision else { throw violation("a response without events") }
        guard last <= history.model.revision else {
            throw violation("an event has revision \(last), which no member has applied")
        }
        guard headerRevision >= last else { throw violation("a header of \(headerRevision) for events of \(last)") }

        let expected = history.model.changes(in: range, from: next, through: last)
        guard events.count == expected.count else {
            throw violation(
                "revisions \(next) to \(last) have \(expected.count) events, but the watch received "
                    + "\(events.map { $0.record.modRevision })")
        }
        for (event, change) in zip(events, expected) { try check(event, change, history) }

        next = last + 1
        received += events.count
    }

    private func check(_ event: WatchedEvent, _ change: Change, _ history: CommittedHistory) throws(Violation) {
        guard event.record == change.record, event.isDelete == change.isDelete else {
            throw violation("received \(event.record) instead of \(change.record)")
        }

        if !wantsPrevious {
            if event.previous != nil { throw violation("an unrequested previous value: \(event)") }
        } else if event.previous != change.previous {
            // Only a previous value that was compacted before the event was sent may be missing.
            let isCompacted = event.previous == nil && change.record.modRevision <= history.model.compactRevision
            if !isCompacted {
                throw violation(
                    "the previous value at \(change.record.modRevision) is \(String(describing: event.previous)) "
                        + "instead of \(String(describing: change.previous))")
            }
        }
    }

    /// Checks a progress response. Every event up to its revision must have been received.
    package mutating func progress(revision: Int64, in history: CommittedHistory) throws(Violation) {
        guard revision <= history.model.revision else {
            throw violation("progress at revision \(revision), which no member has applied")
        }

        let missing = history.model.changes(in: range, from: next, through: revision)
        if let first = missing.first {
            throw violation(
                "progress at revision \(revision) before the event of revision \(first.record.modRevision)")
        }

        next = max(next, revision + 1)
    }

    /// Checks a watch that was cancelled because its history is compacted.
    ///
    /// - Parameter revision: the compaction revision in the response.
    package func compacted(at revision: Int64, in history: CommittedHistory) throws(Violation) {
        guard revision <= history.model.compactRevision, next < revision else {
            throw violation(
                "canceled as compacted at \(revision) while it was at \(next); the cluster is compacted at "
                    + "\(history.model.compactRevision)")
        }
    }

    /// Called at the end of a run. No event may be missing.
    package func finish(in history: CommittedHistory) throws(Violation) {
        let missing = history.model.changes(in: range, from: next, through: history.model.revision)
        if let first = missing.first { throw violation("the event of \(first.record.modRevision) never arrived") }
    }

    private func violation(_ message: String) -> Violation { Violation("watch", "\(range.key): \(message)") }
}
