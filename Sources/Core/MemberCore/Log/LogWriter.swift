package import MartletPrimitives
package import MartletRaftCore
package import MartletWriteAheadLog

/// The result of one round of log writing.
package struct LogProgress: Sendable {
    /// Everything up to this append number is durable.
    package var durableThrough: UInt64
    /// Messages that had to wait for this round's batches to be durable, and may be sent now.
    package var messages: [Message]
    /// True if this round had to sync.
    package var didSync: Bool
}

/// Writes the replica's batches into the write-ahead log: one write for each batch, one sync for all of them.
///
/// Owner: the log's owner, through `LogTurn`.
package final class LogWriter {
    private let log: WriteAheadLog
    private let syncsEntries: Bool
    /// The hard state that was written last; nil before the first one.
    private var lastHardState: HardState?
    /// The pending sync and messages of batches that are already written, including by calls that threw `.noSpace`.
    private var pending = PendingWork()
    /// This member no longer needs the entries at or before this index.
    private var unneeded: LogIndex
    /// The log's first index as last reported by `takeNewFirstIndex`.
    private var reportedFirstIndex: LogIndex
    /// The number of segments that had been begun when disk space was last reserved.
    private var segmentsAtLastCheck: UInt64?
    /// The latest time for the next check of disk space, in nanoseconds.
    private var checksAgainAt: UInt64 = 0
    /// Called between the writes of a round and their sync, so that an owner with a clock can measure each.
    package var onWritten: (() -> Void)?

    /// - Parameters:
    ///   - unneeded: the index that the store has persisted.
    ///   - syncsEntries: false for `--unsafe-no-fsync`. Only a new term or vote is then synced.
    package init(log: WriteAheadLog, unneeded: LogIndex = .zero, syncsEntries: Bool = true) {
        self.log = log
        self.syncsEntries = syncsEntries
        self.unneeded = unneeded
        reportedFirstIndex = log.firstIndex
    }

    /// Bytes of the log on disk.
    package var bytesOnDisk: Int { log.bytesOnDisk }

    /// Bytes written to the log since it was opened.
    package var bytesWritten: UInt64 { log.statistics.bytesWritten }

    /// Sets `WriteAheadLog.onSync`.
    package func observeSyncs(_ observer: @escaping (WriteAheadLog.SyncPhase) -> Void) { log.onSync = observer }

    /// Makes the calling thread the log's owner.
    package func adoptByCurrentThread() { log.adoptByCurrentThread() }

    /// Makes `batches` durable, in order.
    ///
    /// - Parameter written: counts the batches that have been written. After `.noSpace`, call again with only the
    ///   unwritten batches. The next successful call syncs the written ones and returns their messages.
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

            let isVote = hardState.map { $0.term != lastHardState?.term || $0.vote != lastHardState?.vote } ?? false
            lastHardState = hardState ?? lastHardState
            pending.add(batch, maySync: syncsEntries || isVote)
            written += 1
        }

        onWritten?()
        if pending.mustSync { try log.sync() }

        let completed = pending
        pending = PendingWork()
        return LogProgress(
            durableThrough: last.number, messages: completed.messages, didSync: completed.mustSync)
    }

    /// Appends `entries`. If the disk is full, deletes the segments kept for lagging members and tries again.
    private func append(_ entries: [Entry], _ hardState: HardState?) throws(WALError) {
        do throws(WALError) { try log.append(entries, hardState: hardState) } catch {
            guard error.code == .noSpace, try log.releaseSpace(through: unneeded) else { throw error }
            try log.append(entries, hardState: hardState)
        }
    }

    /// Drops the segments that end at or before `index`, as far as the log's retention allows. The store must have
    /// persisted `index`. `takeNewFirstIndex` returns the first remaining index.
    package func cut(through index: LogIndex) throws(WALError) {
        unneeded = max(unneeded, index)
        try log.truncatePrefix(through: unneeded)
    }

    /// Drops a damaged segment and those before it, as soon as the store has persisted their entries and the disk has
    /// room for a new segment. Members that lag then get a snapshot. Does nothing if the segment is gone.
    ///
    /// - Returns: whether the segment is gone.
    @discardableResult
    package func retire(segment sequence: UInt64) throws(WALError) -> Bool {
        do throws(WALError) { return try log.retire(segment: sequence, through: unneeded) } catch {
            guard error.code == .noSpace else { throw error }
            return false
        }
    }

    /// Returns the log's first index if it has changed since the last call, through a cut or a full disk. The caller
    /// reports it with `ReplicaEvent.logBegins`.
    package func takeNewFirstIndex() -> LogIndex? {
        guard log.firstIndex != reportedFirstIndex else { return nil }
        reportedFirstIndex = log.firstIndex
        return reportedFirstIndex
    }

    /// Prepares a read for a member that lags. Does no I/O.
    package func prepare(_ read: LogRead) throws(WALError) -> PreparedLogRead {
        PreparedLogRead(wanted: read, reader: try log.makeReader())
    }

    /// True if disk space for the next segment is reserved.
    package var isNextSegmentReserved: Bool { log.isNextSegmentReserved }

    /// Reserves disk space for the next segment. If the disk is nearly full, deletes the segments kept for lagging
    /// members. The call is cheap: it checks the disk only after a new segment has begun, and otherwise once a second
    /// (five times a second while the disk is full).
    ///
    /// - Parameter now: in nanoseconds.
    /// - Returns: whether enough space is reserved. If not, writes should be refused while the current segment still
    ///   has room for the entries that cannot be refused.
    package func reserve(now: UInt64) throws(WALError) -> Bool {
        let begun = log.statistics.segmentsStarted
        if segmentsAtLastCheck != begun || now >= checksAgainAt {
            if log.isSpaceScarce { _ = try log.releaseSpace(through: unneeded) }
            do throws(WALError) { try log.reserveNextSegment() } catch {
                guard error.code == .noSpace else { throw error }
            }
            segmentsAtLastCheck = begun
            checksAgainAt = now + (log.isNextSegmentReserved ? Self.checkPeriod : Self.fullCheckPeriod)
        }

        return log.isNextSegmentReserved || log.reservedBytes >= log.segmentBytesMin
    }

    /// The time between two checks of disk space, in nanoseconds. `fullCheckPeriod` applies while the disk is full.
    private static let checkPeriod: UInt64 = 1_000_000_000
    private static let fullCheckPeriod: UInt64 = 200_000_000

    package func close() throws(WALError) { try log.close() }

    /// The sync and the messages that are still pending for written batches.
    private struct PendingWork {
        var mustSync = false
        var messages: [Message] = []

        mutating func add(_ batch: AppendBatch, maySync: Bool) {
            mustSync = mustSync || batch.mustSync && maySync

            // The thousands of acknowledgements of a stall would overflow the queue to the leader.
            for message in batch.messagesAfterAppend {
                if let last = messages.last, message.acknowledgesAll(of: last) { messages.removeLast() }
                messages.append(message)
            }
        }
    }
}

extension Message {
    /// Returns whether both messages are acknowledgements, and this one makes the earlier one redundant.
    fileprivate func acknowledgesAll(of earlier: Message) -> Bool {
        guard type == .appendResponse, earlier.type == .appendResponse else { return false }
        return to == earlier.to && term == earlier.term && index >= earlier.index
    }
}
