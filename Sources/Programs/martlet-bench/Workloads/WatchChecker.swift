/// Checks that a watch delivers every event once, in the order of revisions and with the right previous value. Owner:
/// the stream's event loop.
final class WatchChecker {
    /// The revisions of all events, in the order of their arrival.
    private(set) var revisions: [Int64] = []
    /// The highest revision of an event or a progress response.
    private(set) var deliveredRevision: Int64 = 0
    /// The first ten violations.
    private(set) var violations: [String] = []
    /// True if the stream has ended, which is a violation during a run.
    private(set) var isEnded = false
    private let name: String
    /// The mod revision of each key's last event, indexed by the number in the key's last eight bytes.
    private var lastRevisions: [UInt64: Int64] = [:]

    init(name: String) { self.name = name }

    func receive(_ message: UnsafeRawBufferPointer) {
        let reply = ReplyReader.watch(message) { event in check(event) }
        guard let reply else { return violation("malformed watch response") }
        if reply.isCanceled { return violation("the watch \(reply.cancellation)") }

        guard reply.revision > 0, !reply.isCreated else { return }
        if reply.events == 0 {
            // The revision of a progress response must not decrease.
            if reply.revision < deliveredRevision {
                violation("progress says \(reply.revision) after revision \(deliveredRevision)")
            }
            deliveredRevision = max(deliveredRevision, reply.revision)
        }
    }

    /// Records the end of the stream, which is a violation during a run.
    func ended(_ reason: String) {
        isEnded = true
        violation("the stream ended: \(reason)")
    }

    private func check(_ event: ReplyReader.Event) {
        let revision = event.modRevision
        if revision <= deliveredRevision {
            violation("revision \(revision) came after \(deliveredRevision)")
        }
        deliveredRevision = max(deliveredRevision, revision)
        revisions.append(revision)

        guard event.key.count >= 8 else { return }
        let number = event.key.loadUnaligned(fromByteOffset: event.key.count - 8, as: UInt64.self)
        let previous = lastRevisions[number] ?? 0
        let isCreation = !event.isDelete && event.createRevision == revision

        if isCreation, event.previousModRevision != 0 {
            violation("creation at \(revision) has a previous value")
        } else if !isCreation, event.previousModRevision == 0 {
            violation("event at \(revision) has no previous value")
        } else if previous != 0, event.previousModRevision != previous {
            violation("previous value at \(revision) is of \(event.previousModRevision), not \(previous)")
        }
        lastRevisions[number] = event.isDelete ? 0 : revision
    }

    private func violation(_ text: String) {
        if violations.count < 10 { violations.append("watch of \(name): \(text)") }
    }

    /// Compares the events with the acknowledged writes and returns all violations. Up to `unknown` additional events
    /// are allowed, because the server may have executed writes whose calls failed.
    func verify(acknowledged: [Int64], unknown: Int) -> [String] {
        var found = violations
        let expected = Set(acknowledged)
        let seen = Set(revisions)

        let missing = expected.subtracting(seen)
        if let first = missing.min() {
            found.append("watch of \(name): \(missing.count) events are missing, the first of revision \(first)")
        }

        let extra = seen.subtracting(expected)
        if extra.count > unknown, let first = extra.min() {
            found.append("watch of \(name): \(extra.count) events belong to no write, the first of revision \(first)")
        }
        return found
    }
}
