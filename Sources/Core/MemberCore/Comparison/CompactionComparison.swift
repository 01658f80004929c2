package import MartletMVCC
package import MartletPrimitives
package import MartletStateMachine

/// Compares the hashes that members have taken at compactions or on request. Such a hash covers the records as they
/// were read from the store, while `StateComparison` covers them as they were applied.
package struct CompactionComparison: Sendable {
    /// The newest revision for which each member was accused. An alarm that an operator has cleared comes back only
    /// for a newer one.
    private var accused: [MemberID: LogIndex] = [:]

    package init() {}

    /// The hashes of a store's last compactions.
    package static func marks(of store: Store) -> [StateHashMark] {
        store.compactionHashes.map { StateHashMark($0) }
    }

    /// Like `suspects(among:voters:copies:corrupt:)`, with the voters and alarms of the leader's state.
    package mutating func suspects(
        among marks: [MemberID: [StateHashMark]], copies: [MemberID] = [], state: PublishedState
    ) -> [StateSuspect] {
        let corrupt = state.members.map(\.id).filter(state.isCorrupt)
        return suspects(among: marks, voters: state.table.voters, copies: copies, corrupt: corrupt)
    }

    /// Returns the members that differ from the majority and have not yet been named in an alarm for that difference.
    ///
    /// A majority of the voters decides at once. Without one, a difference is judged only when all voters have reported
    /// their hashes.
    ///
    /// - Parameters:
    ///   - copies: the members whose stores are unconfirmed copies of another member's store (`CopyVerdict`).
    ///   - corrupt: the members that an alarm CORRUPT names now.
    package mutating func suspects(
        among marks: [MemberID: [StateHashMark]], voters: [MemberID], copies: [MemberID] = [], corrupt: [MemberID]
    ) -> [StateSuspect] {
        let suspects = StateSuspect.among(marks, voters: voters, copies: copies, waitsForAll: true).suspects
        for suspect in suspects where corrupt.contains(suspect.member) { accused[suspect.member] = suspect.newest }
        return suspects.filter { $0.newest > accused[$0.member] ?? .zero }
    }
}

extension StateHashMark {
    /// A mark whose index is the revision of the hash.
    package init(_ hash: KeyValueHash) { self.init(index: LogIndex(UInt64(hash.hashRevision)), hash: hash.hash) }
}
