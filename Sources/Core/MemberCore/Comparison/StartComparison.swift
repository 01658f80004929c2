package import MartletMVCC
package import MartletPrimitives
package import MartletStateMachine

/// The feature gate `InitialCorruptCheck`: a starting member compares a hash of all its records with the others.
package enum StartComparison: Equatable {
    case agrees
    /// The hashes differ, but none has a majority. The member serves.
    case undecided(StateSuspect)
    /// A majority has another hash. The member must stop.
    case differs(StateSuspect)

    /// Members without a mark do not count. `copies` names the members whose stores were copied from another member and
    /// are not confirmed yet (`CopyVerdict`).
    package init(
        of own: MemberID, among marks: [MemberID: [StateHashMark]], voters: [MemberID], copies: [MemberID] = []
    ) {
        let suspects = StateSuspect.among(marks, voters: voters, copies: copies, waitsForAll: false).suspects
        guard let suspect = suspects.first(where: { $0.member == own }) else {
            self = .agrees
            return
        }
        self = suspect.isProven ? .differs(suspect) : .undecided(suspect)
    }

    /// A new store and a snapshot that was just verified are not compared.
    package static func isDue(after recovery: MemberParts.Recovery) -> Bool {
        !recovery.isFirstStart && !recovery.hasInstalledImage
    }
}

extension KeyValueHash {
    /// Returns the marks to send to a member that has compacted at `revision`. The result is empty for another
    /// revision, because hashes after different compactions are not comparable.
    package func marks(ifCompactedAt revision: Int64) -> [StateHashMark] {
        compactRevision == revision ? [StateHashMark(self)] : []
    }
}
