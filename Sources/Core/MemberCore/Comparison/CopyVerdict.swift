package import MartletPrimitives
import MartletStateMachine

/// What a comparison of all records says about a store that was copied from another member.
///
/// A copy has every fault that its source had, so at first its hash does not count as independent evidence. It is
/// confirmed only when all voters agree with it, because it can then outvote no voter that has the correct data. Any
/// later difference is a new fault of one member.
package enum CopyVerdict: Equatable {
    case confirmed
    /// A voter has not given a comparable hash.
    case open
    /// These members have other records, and are proved wrong. The copy is confirmed after their repair.
    case outvotes([MemberID])
    /// These members have other records, and nobody can tell who is right.
    case contested(by: [MemberID])
    /// A majority has other records.
    case wrong

    /// - Parameter hashes: at most one mark for each member, all at the same revision.
    package init(of own: MemberID, among hashes: [MemberID: MemberHashes], voters: [MemberID]) {
        let marks = hashes[own]?.marks ?? []
        let others = voters.filter { $0 != own }.sorted()
        let responders = others.filter { hashes[$0]?.marks.first.map { $0.index == marks.first?.index } == true }
        let differing = responders.filter { hashes[$0]?.marks != marks }
        guard !differing.isEmpty else {
            self = responders == others ? .confirmed : .open
            return
        }

        switch StartComparison(of: own, among: hashes.marks, voters: voters, copies: hashes.copies) {
        case .agrees: self = .outvotes(differing)
        case .undecided: self = responders == others ? .contested(by: differing) : .open
        case .differs: self = .wrong
        }
    }
}
