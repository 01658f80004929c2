// The log owner's decisions: writes and syncs batches, holds batches back while the disk is full, cuts the log,
// reserves segments ahead of need, and prepares reads for members that lag.
//
// Callers: `LogOwner` in production and `MemberDriver` in the simulator. Each passes its inbox to `write` and delivers
// the results. It then calls `maintainSegments`, and delivers those results too.
//
// Invariant: nothing is reported durable, and no vote or acknowledgement is sent, before the sync that covers it.

package import MartletMVCC
package import MartletPrimitives
package import MartletRaftCore
package import MartletWriteAheadLog

/// One item of the inbox of the log's owner.
package enum LogItem: Sendable {
    case append(AppendBatch)
    /// Nothing at or before this index is needed any more.
    case cut(through: LogIndex)
    /// The response is `ReplicaEvent.logEntries` or `.logUnavailable`. At most one read is outstanding.
    case read(LogRead)
}

/// The results of one call of `LogTurn`; reused from call to call.
package struct LogActions: Sendable {
    /// Events for the replica, in order. They are delivered before `messages` are sent.
    package var events: [ReplicaEvent] = []
    /// Messages for other members that had to wait until their batches were durable.
    package var messages: [Message] = []
    /// True if this call synced the log.
    package var didSync = false
    /// A read that the caller runs beside the next turns. Its result goes to the replica.
    package var read: PreparedLogRead?

    package init() {}

    mutating func removeAll() {
        events.removeAll(keepingCapacity: true)
        messages.removeAll(keepingCapacity: true)
        didSync = false
        read = nil
    }
}

/// See the head of this file. Owner: the log's owner (`LogOwner`).
package struct LogTurn {
    /// The delay before a write is retried on a full disk.
    private static let fullPatienceNanoseconds: UInt64 = 200_000_000
    /// The longest time between two checks of the free disk space, which other programs can use up too.
    private static let checkNanoseconds: UInt64 = 10_000_000_000

    private let writer: LogWriter
    private var waiting: [AppendBatch] = []
    private var cut: LogIndex?
    private var read: LogRead?
    /// The disk has no room for a pending batch or for the next segment. Writes that grow the store must be refused.
    package private(set) var isDiskFull = false
    /// The newest segment in which the background check has found damage; 0 for none.
    package var damagedSegment: UInt64 = 0
    /// True while the log keeps `damagedSegment`, because the store lacks some of its entries. The store must then
    /// commit at once: until it has, a power cut leaves a log that does not open.
    package private(set) var keepsDamagedSegment = false

    package init(writer: LogWriter) { self.writer = writer }

    /// True while some batches are not yet written and reported to the replica.
    package var isBehind: Bool { !waiting.isEmpty }

    /// The time that the owner may sleep without an item.
    package var patienceNanoseconds: UInt64 {
        let needsRetry = isBehind || isDiskFull || keepsDamagedSegment
        return needsRetry ? Self.fullPatienceNanoseconds : Self.checkNanoseconds
    }

    // MARK: Writing

    /// Processes the whole inbox, and writes and syncs all pending batches. On a full disk the remainder waits for the
    /// next call; the log may be cut meanwhile.
    ///
    /// - Throws: when the log can no longer be trusted; the process must stop.
    package mutating func write(_ items: [LogItem], into actions: inout LogActions) throws(WALError) {
        actions.removeAll()
        for item in items {
            switch item {
            case .append(let batch): waiting.append(batch)
            case .cut(let index): cut = index
            case .read(let wanted): read = wanted
            }
        }

        if isBehind { try writeWaiting(into: &actions) }
    }

    private mutating func writeWaiting(into actions: inout LogActions) throws(WALError) {
        var written = 0
        do throws(WALError) {
            guard let progress = try writer.write(waiting[...], written: &written) else { return }
            waiting.removeAll(keepingCapacity: true)
            actions.didSync = progress.didSync
            actions.events.append(.appendDurable(through: progress.durableThrough))
            actions.messages.append(contentsOf: progress.messages)
        } catch {
            guard error.code == .noSpace else { throw error }
            waiting.removeFirst(written)
            isDiskFull = true
        }
    }

    // MARK: Segments

    /// Cuts the log when asked to, reserves the next segment, and prepares a read. Called after the results of
    /// `write` are handed on, because no client waits for this work.
    ///
    /// - Parameter now: monotonic nanoseconds.
    /// - Throws: when the log can no longer be trusted; the process must stop.
    package mutating func maintainSegments(now: UInt64, into actions: inout LogActions) throws(WALError) {
        actions.removeAll()

        if let cut { try writer.cut(through: cut) }
        cut = nil

        if damagedSegment > 0 { keepsDamagedSegment = try !writer.retire(segment: damagedSegment) }

        let hasRoom = try writer.reserve(now: now)
        // The disk counts as full while batches are pending, even if the next segment is reserved.
        isDiskFull = !hasRoom || isBehind

        if let first = writer.takeNewFirstIndex() { actions.events.append(.logBegins(at: first)) }
        if let read { actions.read = try writer.prepare(read) }
        read = nil
    }

    // MARK: Stopping

    /// Lets the store commit all applied entries, unless a full disk has kept some out of the log. Call it after the
    /// last `write`. The replica has stopped by then, and so cannot report the last syncs to the store.
    package func release(_ store: Store) {
        if !isBehind { store.limitPersistence(through: LogIndex(.max)) }
    }

    package func close() throws(WALError) {
        if damagedSegment > 0 { try writer.retire(segment: damagedSegment) }
        try writer.close()
    }
}
