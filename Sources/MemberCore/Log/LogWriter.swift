package import Primitives
package import RaftCore
package import WriteAheadLog

/// The result of one round of log writing.
package struct LogProgress: Sendable {
    /// Everything up to this append number is durable.
    package var durableThrough: UInt64
    /// Promises of durability that may leave now.
    package var messages: [Message]
    /// True if this round had to sync.
    package var didSync: Bool
}

/// Writes the replica's batches into the write-ahead log: one write for each batch, one sync for all of them.
///
/// Owner: the log's owner, through `LogTurn`.
package final class LogWriter {
    private let log: WriteAheadLog
    /// The debt to batches written since the last sync, also by calls that ended in `.noSpace`.
    private var owed = Owed()
    /// Nothing of the log at or before this index is needed by this member.
    private var unneeded: LogIndex
    /// The log's first entry as it was last told.
    private var toldFirst: LogIndex
    /// The number of segments that had been begun when disk space was last reserved.
    private var lookedAfter: UInt64?
    /// When it is looked after again at the latest, in nanoseconds.
    private var looksAgainAt: UInt64 = 0

    /// - Parameter unneeded: the index that the store has persisted.
    package init(log: WriteAheadLog, unneeded: LogIndex = .zero) {
        self.log = log
        self.unneeded = unneeded
        toldFirst = log.firstIndex
    }

    /// Bytes of the log on disk.
    package var bytesOnDisk: Int { log.bytesOnDisk }

    /// Bytes written to the log since it was opened.
    package var bytesWritten: UInt64 { log.statistics.bytesWritten }

    /// Makes the calling thread the log's owner.
    package func adoptByCurrentThread() { log.adoptByCurrentThread() }

    /// Makes `batches` durable, in order.
    ///
    /// - Parameter written: counts the batches that have been written. On `.noSpace` call again with the others only:
    ///   what is owed to the written ones, a sync first of all, comes with the next call that succeeds.
    /// - Throws: `.noSpace` when there is no room for the next segment (nothing of the failing batch was written);
    ///   anything else means that the process must stop.
    package func write(_ batches: ArraySlice<AppendBatch>, written: inout Int) throws(WALError) -> LogProgress? {
        guard let last = batches.last else { return nil }
        for batch in batches {
            var hardState = batch.hardState
            if let commit = hardState?.commit {
                // The replica's commit index can be ahead of what is written.
                hardState?.commit = min(commit, batch.entries.last?.index ?? log.lastIndex)
            }
            if !batch.entries.isEmpty || hardState != nil { try append(batch.entries, hardState) }
            owed.add(batch)
            written += 1
        }
        if owed.mustSync { try log.sync() }
        let paid = owed
        owed = Owed()
        return LogProgress(
            durableThrough: last.number, messages: paid.messages, didSync: paid.mustSync)
    }

    /// Appends `entries`. Where there is no room, the log first gives up what it kept for members that lag.
    private func append(_ entries: [Entry], _ hardState: HardState?) throws(WALError) {
        do throws(WALError) { try log.append(entries, hardState: hardState) } catch {
            guard error.code == .noSpace, try log.releaseSpace(through: unneeded) else { throw error }
            try log.append(entries, hardState: hardState)
        }
    }

    /// Drops whole segments that hold nothing after `index`, which the store has persisted, as far as the log's
    /// retention lets them go. `takeNewFirstIndex` tells the first entry that is left.
    package func cut(through index: LogIndex) throws(WALError) {
        unneeded = max(unneeded, index)
        try log.truncatePrefix(through: unneeded)
    }

    /// The log's first entry, when it is another one than at the last call: the log was cut, or a full disk made it
    /// give up entries. To be told with `ReplicaEvent.logBegins`.
    package func takeNewFirstIndex() -> LogIndex? {
        guard log.firstIndex != toldFirst else { return nil }
        toldFirst = log.firstIndex
        return toldFirst
    }

    /// Reads entries back for a member that lags: the answer to `LogItem.read`.
    ///
    /// - Throws: `.corrupt` when a record cannot be read back, `.failed`: the process must stop.
    package func read(_ read: LogRead) throws(WALError) -> ReplicaEvent {
        guard read.from >= log.firstIndex else { return .logUnavailable }
        let entries = try log.entries(from: read.from, to: read.to, bytesMax: read.bytesMax)
        if entries.isEmpty { return .logUnavailable }
        return .logEntries(entries)
    }

    /// True if the next segment has its room on the disk.
    package var isNextSegmentReserved: Bool { log.isNextSegmentReserved }

    /// Looks after the log's room on the disk: reserves the next segment, and gives up what is kept for members that
    /// lag when the disk is nearly full. Cheap: it looks at the disk when a segment has been begun, and else once a
    /// second, five times while room is lacking.
    ///
    /// - Parameter now: in nanoseconds.
    /// - Returns: whether there is room ahead. Else writes should be refused while the current segment still has room
    ///   for the entries that cannot be refused.
    package func reserve(now: UInt64) throws(WALError) -> Bool {
        let begun = log.statistics.segmentsStarted
        if lookedAfter != begun || now >= looksAgainAt {
            if log.isSpaceScarce { _ = try log.releaseSpace(through: unneeded) }
            do throws(WALError) { try log.reserveNextSegment() } catch {
                guard error.code == .noSpace else { throw error }
            }
            lookedAfter = begun
            looksAgainAt = now + (log.isNextSegmentReserved ? Self.lookPeriod : Self.fullLookPeriod)
        }
        return log.isNextSegmentReserved || log.reservedBytes >= log.segmentBytesMin
    }

    /// The time that the room that the disk was found to have is relied on, and the lack of it, in nanoseconds.
    private static let lookPeriod: UInt64 = 1_000_000_000
    private static let fullLookPeriod: UInt64 = 200_000_000

    package func close() throws(WALError) { try log.close() }

    /// The sync and the messages that written batches are owed.
    private struct Owed {
        var mustSync = false
        var messages: [Message] = []

        mutating func add(_ batch: AppendBatch) {
            mustSync = mustSync || batch.mustSync
            messages.append(contentsOf: batch.messagesAfterAppend)
        }
    }
}
