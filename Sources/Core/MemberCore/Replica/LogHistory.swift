import MartletPrimitives
import MartletRaftCore

/// The part of the log that Raft no longer has in memory. This object knows the terms, but must ask the log's owner to
/// read entries from disk.
///
/// Owner: the replica's thread.
final class LogHistory: LogStorage {
    /// The limit of queued reads. The queue keeps a member that is far behind from delaying the others for long.
    private static let wantedMax = 16

    /// The first entry of each term in the log on disk, ascending. Covers the entries that were applied when the
    /// process started; Raft knows the terms of later ones.
    private let terms: [EntryID]
    private let readBytesMax: Int
    /// The contiguous entries of the last read. They are dropped at the next read, or after some ticks without use.
    private var cache: [Entry] = []
    private var ticksSinceUse = 0
    private var wanted: [LogRead] = []
    private var isReading = false
    /// The snapshot that could be streamed now.
    var offered: SnapshotMetadata?
    var choice: SnapshotChoice

    init(terms: [EntryID], readBytesMax: Int, choice: SnapshotChoice) {
        self.choice = choice
        self.terms = terms
        self.readBytesMax = readBytesMax
    }

    func term(at index: LogIndex) throws(LogStorageError) -> Term {
        guard let run = terms.last(where: { $0.index <= index }) else { throw .compacted }
        return run.term
    }

    func entries(from: LogIndex, to: LogIndex, bytesMax: Int) throws(LogStorageError) -> [Entry] {
        if let first = cache.first, from >= first.index, from.rawValue - first.index.rawValue < UInt64(cache.count) {
            ticksSinceUse = 0
            return slice(from: Int(from.rawValue - first.index.rawValue), to: to, bytesMax: bytesMax)
        }

        if wanted.count < Self.wantedMax, !wanted.contains(where: { $0.from == from }) {
            wanted.append(LogRead(from: from, to: to, bytesMax: readBytesMax))
        }
        throw .temporarilyUnavailable
    }

    private func slice(from position: Int, to: LogIndex, bytesMax: Int) -> [Entry] {
        var end = position
        var bytes = 0
        while end < cache.count, cache[end].index < to {
            bytes += cache[end].sizeBytes
            if bytes > bytesMax, end > position { break }
            end += 1
        }
        return Array(cache[position..<end])
    }

    func snapshot() throws(LogStorageError) -> SnapshotMetadata {
        guard let offered else { throw .temporarilyUnavailable }
        return offered
    }

    func prefersSnapshot(for member: MemberID, after index: LogIndex) -> Bool {
        choice.prefersSnapshot(for: member, after: index)
    }

    /// The next read to make, if none is under way.
    func nextRead() -> LogRead? {
        guard !isReading, !wanted.isEmpty else { return nil }
        isReading = true
        return wanted.removeFirst()
    }

    /// Stores the result of a read. `entries` is empty if the log no longer has them.
    func respond(_ entries: [Entry]) {
        isReading = false
        ticksSinceUse = 0
        cache = entries
        // A member that needs more entries asks again.
        wanted.removeAll { wanted in entries.contains { $0.index == wanted.from } }
    }

    /// Frees entries that no member has used for a while.
    func tick() {
        ticksSinceUse += 1
        if ticksSinceUse > 10 { cache = [] }
    }

    /// Drops all requests, because this member does not lead any more.
    func forget() {
        wanted = []
        cache = []
    }
}
