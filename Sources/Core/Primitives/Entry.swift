/// The kind of a log entry. Raw values are those of `raftpb.EntryType`.
@frozen @usableFromInline
package enum EntryKind: UInt8, Sendable, Hashable {
    /// A request for the state machine. The first entry of a new leader has an empty payload.
    case normal = 0
    /// An encoded `raftpb.ConfChange`.
    case configurationChange = 1
    /// An encoded `raftpb.ConfChangeV2`. An empty payload ends a joint configuration.
    case configurationChangeV2 = 2

    /// True if entries of this kind change the membership when they are applied.
    @inlinable package var changesConfiguration: Bool { self != .normal }
}

/// One entry of the replicated log. Source: Raft paper, section 5.3; `raftpb.Entry`.
@frozen @usableFromInline
package struct Entry: Sendable, Hashable {
    @usableFromInline package var term: Term
    @usableFromInline package var index: LogIndex
    @usableFromInline package var kind: EntryKind
    @usableFromInline package var payload: Bytes

    @inlinable package init(term: Term, index: LogIndex, kind: EntryKind = .normal, payload: Bytes = Bytes()) {
        self.term = term
        self.index = index
        self.kind = kind
        self.payload = payload
    }

    /// An upper bound of the encoded fields around the payload, in bytes.
    @inlinable package static var overheadBytes: Int { 32 }

    /// The entry's size for Raft's byte limits. Only `uncommittedBytesMax` counts payloads alone, so that entries
    /// without payload are never refused.
    @inlinable package var sizeBytes: Int { payload.count + Entry.overheadBytes }
}

/// The term and the index of a log entry. Two logs that share an entry ID are equal up to that entry.
@frozen @usableFromInline
package struct EntryID: Sendable, Hashable {
    @usableFromInline package var term: Term
    @usableFromInline package var index: LogIndex

    @inlinable package init(term: Term, index: LogIndex) {
        self.term = term
        self.index = index
    }

    /// The position before the first entry of a new log.
    package static let zero = EntryID(term: .zero, index: .zero)
}
