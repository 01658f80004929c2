package import MartletPrimitives
package import MartletStateMachine

/// A member whose state hash differs from that of other members.
package struct StateSuspect: Sendable, Hashable {
    package let member: MemberID
    /// The first index at which the member is known to differ. `newest` is the last such index.
    package let first: LogIndex
    package let newest: LogIndex
    /// A majority has another state. False when no majority agrees: then nobody can tell which state is right.
    package let isProven: Bool

    /// Compares the members' hashes.
    ///
    /// The hash of a majority of the voters is taken as correct. Without such a majority at an index, no member is
    /// blamed until all voters have reported. The majority of all reports then decides, learners included, if there are
    /// at least three reports. Otherwise all reporting members are blamed. A member that agrees at a newer index, after
    /// a snapshot, is not blamed for older differences.
    ///
    /// A copied store is no independent evidence for its source. Otherwise one wrong store and one repair would make a
    /// majority, and the only correct store would be replaced. So copies count only for a hash that at least two
    /// members with original stores have.
    ///
    /// - Parameters:
    ///   - marks: the hashes of each member, ascending by index.
    ///   - copies: the members whose stores are unconfirmed copies (`CopyVerdict`).
    ///   - waitsForAll: false to judge without the voters that have not been heard.
    /// - Returns: the suspects in order of identity, and whether every difference could be judged.
    package static func among(
        _ marks: [MemberID: [StateHashMark]], voters: [MemberID], copies: [MemberID] = [], waitsForAll: Bool
    ) -> (suspects: [StateSuspect], isDecided: Bool) {
        var suspects: [MemberID: StateSuspect] = [:]
        var isDecided = true

        for index in Set(marks.values.joined().map(\.index)).sorted() {
            var membersByHash: [UInt32: [MemberID]] = [:]
            for member in marks.keys.sorted() {
                guard let mark = marks[member]?.first(where: { $0.index == index }) else { continue }
                membersByHash[mark.hash, default: []].append(member)
            }

            let countedMembers = membersByHash.mapValues { members in
                let originals = members.filter { !copies.contains($0) }
                return originals.count > 1 ? members : originals
            }
            let votes = countedMembers.mapValues { members in members.count { voters.contains($0) } }
            var correctHash = votes.first { $0.value * 2 > voters.count }?.key
            if correctHash == nil {
                // Members that are already proven wrong do not count as a disagreement.
                let contenders = membersByHash.filter { !$0.value.allSatisfy { suspects[$0]?.isProven == true } }
                guard contenders.count > 1 else { continue }

                isDecided = membersByHash.values.joined().count { voters.contains($0) } == voters.count
                guard isDecided || !waitsForAll else { continue }
                let count = membersByHash.values.reduce(0) { $0 + $1.count }
                correctHash = countedMembers.first { count > 2 && $0.value.count * 2 > count }?.key
            } else {
                isDecided = true
            }

            for (hash, members) in membersByHash {
                for member in members {
                    if hash == correctHash {
                        suspects[member] = nil
                    } else {
                        let first = suspects[member]?.first ?? index
                        suspects[member] = StateSuspect(
                            member: member, first: first, newest: index, isProven: correctHash != nil)
                    }
                }
            }
        }

        return (suspects.values.sorted { $0.member < $1.member }, isDecided)
    }
}
