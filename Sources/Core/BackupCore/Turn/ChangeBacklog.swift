import DequeModule
package import MartletPrimitives
import Synchronization

/// The newest applied entries, for continuous backups. The apply thread adds them and never waits for the backups.
///
/// Every member keeps a backlog, so that a new leader has the entries that the old one did not send.
package final class ChangeBacklog: Sendable {
    /// The largest incremental file that is written or read.
    package static let fileBytesMax = 256 << 20
    /// The size of an incremental file before compression. That much is sent without waiting for the interval.
    private static let fileBytesTarget = 4 << 20
    /// The calendar has jumped if it moves by this much more or less than the monotonic clock.
    private static let jumpSecondsMin = 10

    private struct Content {
        /// The entry before the first batch.
        var base = EntryID.zero
        var batches = Deque<ChangeBatch>()
        /// The time of each batch on the monotonic clock.
        var milliseconds = Deque<Int>()
        /// The calendar's lead over the monotonic clock at the last batch.
        var leadSeconds: Int?
        var bytes = 0
        var bytesSinceSignal = 0
        /// The time of the oldest entry that was not forgotten on purpose.
        var oldestMilliseconds: Int?
        /// The entries up to this one may be older than the member's start.
        var caughtUp = LogIndex.zero

        var last: EntryID { batches.last?.end.entry ?? base }

        mutating func removeFirst() {
            let batch = batches.removeFirst()
            milliseconds.removeFirst()
            base = batch.end.entry
            bytes -= batch.footprintBytes
        }
    }

    private let bytesMax: Int
    private let content = Mutex(Content())

    /// - Parameter bytesMax: Above this size the oldest entries are dropped, and the next backup begins a new chain.
    package init(bytesMax: Int = 64 << 20) { self.bytesMax = bytesMax }

    /// Sets the entry that precedes the first recorded batch.
    package func begin(after entry: EntryID) { content.withLock { $0.base = entry } }

    /// Notes that the entries after `index` are applied when they are made. Call this before the turn's first step.
    package func noteCaughtUp(with index: LogIndex) { content.withLock { $0.caughtUp = index } }

    /// Returns true if the lane `changes` must wake, because there is a new leader or a full incremental file.
    package func record(_ batch: ChangeBatch, at milliseconds: Int) -> Bool {
        var batch = batch
        let bytes = batch.footprintBytes
        let lead = batch.seconds - milliseconds / 1000

        return content.withLock { content in
            batch.isLate = abs(lead - (content.leadSeconds ?? lead)) >= Self.jumpSecondsMin
            content.leadSeconds = lead

            content.milliseconds.append(milliseconds)
            let isNewTerm = content.last.term != batch.end.entry.term
            content.batches.append(batch)
            content.bytes += bytes
            content.oldestMilliseconds = content.oldestMilliseconds ?? milliseconds

            while content.bytes > bytesMax, content.batches.count > 1 { content.removeFirst() }
            content.bytesSinceSignal += bytes
            guard isNewTerm || content.bytesSinceSignal >= Self.fileBytesTarget else { return false }
            content.bytesSinceSignal = 0
            return true
        }
    }

    package var last: EntryID { content.withLock { $0.last } }
    var bytes: Int { content.withLock { $0.bytes } }
    var oldestMilliseconds: Int? { content.withLock { $0.oldestMilliseconds } }

    /// True if the entry is a part of this member's history, and all later ones are still here.
    func continues(_ entry: EntryID) -> Bool {
        content.withLock { content in
            guard entry.index > content.base.index else { return entry == content.base }
            let batch = content.batches.first { $0.end.entry.index >= entry.index }
            return batch?.entries.first { $0.index == entry.index }?.term == entry.term
        }
    }

    /// Returns the next batches, for one incremental file. Returns nil if the entries right after `index` are gone, or
    /// are too large for an incremental file.
    ///
    /// - Parameter term: Batches that begin in a later term are left to their leader.
    func nextBatches(after index: LogIndex, through term: Term) -> [ChangeBatch]? {
        content.withLock { content in
            guard content.base.index <= index else { return nil }

            var selected = [ChangeBatch]()
            var bytes = 0
            for var batch in content.batches where batch.end.entry.index > index {
                // The location has the earlier entries, with their true times. A restart gives them a later one.
                if batch.entries[0].index <= index { batch.entries.removeAll { $0.index <= index } }
                guard bytes < Self.fileBytesTarget, batch.entries[0].term <= term else { break }

                // This member won `term` after its start, so only entries of earlier terms can be replayed ones. Empty
                // entries change nothing, so their time does not matter.
                let isReplayed = batch.entries.contains {
                    $0.index <= content.caughtUp && $0.term < term && !$0.payload.isEmpty
                }
                batch.isLate = batch.isLate || isReplayed
                selected.append(batch)
                bytes += batch.footprintBytes
            }

            // The margin is for incompressible data, and for the overhead of encryption.
            return bytes < Self.fileBytesMax * 9 / 10 ? selected : nil
        }
    }

    /// Forgets the batches that end no later than an entry.
    func forget(through index: LogIndex) {
        // If an overflow has dropped later entries, the lag must still count from before them.
        guard content.withLock({ $0.base.index <= index }) else { return }
        forget { last, _ in last <= index }
    }

    func forget(before time: Int) { forget { _, milliseconds in milliseconds < time } }

    private func forget(while isNeedless: (_ last: LogIndex, _ milliseconds: Int) -> Bool) {
        // The apply thread must not wait while thousands of batches are freed.
        var isDone = false
        while !isDone {
            isDone = content.withLock { content in
                for _ in 0..<64 {
                    guard let first = content.batches.first, isNeedless(first.end.entry.index, content.milliseconds[0])
                    else {
                        content.oldestMilliseconds = content.milliseconds.first
                        return true
                    }
                    content.removeFirst()
                }
                return false
            }
        }
    }
}

extension ChangeBatch {
    /// The approximate memory of the batch. It takes no more than that in an incremental file.
    var footprintBytes: Int { entries.reduce(96) { $0 + $1.payload.count + 80 } }
}
