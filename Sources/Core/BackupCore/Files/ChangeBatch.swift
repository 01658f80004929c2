package import MartletPrimitives

/// Committed entries that a member applied together, and the state that they led to.
package struct ChangeBatch: Equatable, Sendable {
    /// The entries are consecutive, and there is at least one.
    package var entries: [Entry]
    package let seconds: Int
    package let revision: Int64
    /// The hash over all records ever written, as of the last entry; see `Store.stateHash`.
    package let stateHash: UInt32
    /// True if the member applied the entries while it caught up after a start, or right after its clock jumped. They
    /// were then made at some time between the last batch that is not late and `seconds`.
    package var isLate: Bool

    package init(entries: [Entry], seconds: Int, revision: Int64, stateHash: UInt32, isLate: Bool = false) {
        self.entries = entries
        self.seconds = seconds
        self.revision = revision
        self.stateHash = stateHash
        self.isLate = isLate
    }

    package var end: BackupMoment {
        let last = entries[entries.count - 1]
        return BackupMoment(entry: EntryID(term: last.term, index: last.index), revision: revision, seconds: seconds)
    }
}
