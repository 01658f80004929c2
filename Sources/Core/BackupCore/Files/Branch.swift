package import MartletPrimitives
package import MartletStateMachine

/// The entries that have led to one state of a history.
///
/// A history forks when a member starts from a clone or an old copy of a disk. Both branches then use the same indexes,
/// but not the same terms, because each start raises the term by a random number.
package struct Branch: Equatable, Sendable {
    /// The end of the branch. No applied entry comes after it.
    package let entry: EntryID
    package let terms: TermHistory

    /// - Parameter terms: Must be read after `entry`, so that they cover it.
    package init(entry: EntryID, terms: TermHistory = TermHistory()) {
        self.entry = entry
        self.terms = terms
    }

    /// True if the file ends with an entry of this branch. Where the store has forgotten the terms, their order
    /// decides.
    package func contains(_ name: BackupName) -> Bool { name.precedes(entry) && !contradicts(name) }

    /// True if the entry is known to belong to this branch. An entry whose term is forgotten does not count.
    package func has(_ other: EntryID) -> Bool {
        other == entry || other.index <= entry.index && terms.term(at: other.index) == other.term
    }

    /// True if the file ends with an entry that this branch does not have, and will never get.
    ///
    /// - Parameter isLatest: True if no writer of this branch can have been further than `terms`.
    package func contradicts(_ name: BackupName, isLatest: Bool = false) -> Bool {
        let end = name.end.entry
        guard let own = terms.term(at: end.index) else { return false }
        let isOwnTermFinal = isLatest || end.index <= entry.index
        return end.term < own || (end.term > own && isOwnTermFinal)
    }

    /// Describes files of other branches; nil if there are none.
    package static func describe(_ names: [BackupName]) -> String? {
        guard let last = names.max(by: BackupName.precedes) else { return nil }
        return "\(counted(names.count, "file")), up to \(last.text)"
    }
}
