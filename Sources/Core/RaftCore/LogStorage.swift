package import MartletPrimitives

/// Why entries that are not in memory cannot be read.
package enum LogStorageError: Error, Sendable, Hashable {
    /// The entries are before the log's first index. A member that needs them gets a snapshot.
    case compacted
    /// The entries are beyond the end of the stored log.
    case unavailable
    /// The entries can be read, but not right now (a read was started, a snapshot is being prepared): ask again later.
    case temporarilyUnavailable
}

/// Provides the durable entries that `Raft` no longer keeps in memory, for members that lag, and a snapshot for members
/// that lag further. It is called synchronously on the thread that owns the `Raft`, so it must not wait long for a
/// disk. Instead it throws `.temporarilyUnavailable`, and the owner fetches the entries and calls
/// `Raft.retryReplication()`.
package protocol LogStorage {
    /// The term of the entry at `index`, which is at or before the last index evicted from memory.
    func term(at index: LogIndex) throws(LogStorageError) -> Term
    /// Entries `from ..< to`, as many as fit in `bytesMax` (`Entry.sizeBytes` each), at least one; fewer are allowed.
    func entries(from: LogIndex, to: LogIndex, bytesMax: Int) throws(LogStorageError) -> [Entry]
    /// A snapshot that could be sent now. Its index must not exceed the commit index. Raft ignores a snapshot that is
    /// older than the log's compacted index. Throws `.temporarilyUnavailable` when there is none yet.
    func snapshot() throws(LogStorageError) -> SnapshotMetadata
    /// Returns whether a member should get the snapshot, although the log has the entries after `index` that it lacks.
    /// Safety does not depend on the result: to the member, the log looks compacted.
    func prefersSnapshot(for member: MemberID, after index: LogIndex) -> Bool
}

extension LogStorage {
    package func prefersSnapshot(for member: MemberID, after index: LogIndex) -> Bool { false }
}

/// The storage of a `Raft` that keeps its whole log in memory and has no snapshot to send.
package struct EmptyLogStorage: LogStorage {
    package init() {}
    package func term(at index: LogIndex) throws(LogStorageError) -> Term { throw .compacted }
    package func entries(from: LogIndex, to: LogIndex, bytesMax: Int) throws(LogStorageError) -> [Entry] {
        throw .compacted
    }
    package func snapshot() throws(LogStorageError) -> SnapshotMetadata { throw .temporarilyUnavailable }
}
