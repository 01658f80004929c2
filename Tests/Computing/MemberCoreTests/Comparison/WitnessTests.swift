import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
import Testing

/// Tests that a copied store is no witness for its source.
@Suite struct WitnessTests {
    /// One hash for each of the members 1, 2 and so on; 0 stands for no response.
    private func hashes(_ values: [UInt32], copies: [UInt64]) -> [MemberID: MemberHashes] {
        Dictionary(
            uniqueKeysWithValues: zip(UInt64(1)..., values).map { id, value in
                let marks = value == 0 ? [] : [StateHashMark(index: LogIndex(9), hash: value)]
                return (MemberID(id), MemberHashes(marks, isCopy: copies.contains(id)))
            })
    }

    /// The members that are proved wrong.
    private func proved(_ values: UInt32..., copies: [UInt64], learners: Int = 0) -> [UInt64] {
        let all = hashes(values, copies: copies)
        let voters = Array(all.keys.sorted().dropLast(learners))
        let suspects = StateSuspect.among(all.marks, voters: voters, copies: all.copies, waitsForAll: false).suspects
        return suspects.filter(\.isProven).map(\.member.rawValue)
    }

    /// The verdict on member 1, which is a copy.
    private func verdict(_ values: UInt32...) -> CopyVerdict {
        let all = hashes(values, copies: [1])
        return CopyVerdict(of: MemberID(1), among: all, voters: all.keys.sorted())
    }

    @Test func copiesAndTheirSourceOutvoteNobody() {
        #expect(proved(7, 7, 8, copies: []) == [3])
        #expect(proved(7, 7, 8, copies: [2]) == [])
        #expect(proved(7, 7, 7, 7, 8, copies: [2, 3, 4]) == [])
        #expect(proved(7, 8, 7, copies: [3], learners: 1) == [])
    }

    @Test func twoOriginalsStillDecide() {
        #expect(proved(7, 8, 7, copies: [2]) == [2])
        #expect(proved(7, 7, 7, 8, 0, copies: [3]) == [4])
    }

    @Test func onlyAllVotersConfirmACopy() {
        #expect(verdict(7, 7, 7) == .confirmed)
        #expect(verdict(7, 7) == .confirmed)
        #expect(verdict(0) == .confirmed)

        #expect(verdict(7, 7, 0) == .open)
        #expect(verdict(0, 7, 7) == .open)
        #expect(verdict(7, 8, 0) == .open)

        #expect(verdict(7, 7, 8) == .contested(by: [MemberID(3)]))
        #expect(verdict(7, 8, 8) == .wrong)
        #expect(verdict(7, 7, 7, 7, 8) == .outvotes([MemberID(5)]))
    }

    @Test("Reports keep the bytes of version 0.3, which finds no difference in a copy's")
    func reports() throws {
        let marks = (1...64).map { StateHashMark(index: LogIndex($0), hash: UInt32($0)) }
        let original = ProbeReport.running(MemberHashes(marks))
        #expect(original.encoded == StateHashMark.encode(marks))
        #expect(ProbeReport(decoding: original.encoded) == original)

        let stalled = ProbeReport.running(MemberHashes(marks), stalls: [.log, .commits])
        #expect(ProbeReport(decoding: stalled.encoded) == stalled)
        #expect(MemberHashes(decoding: stalled.encoded) == nil, "an earlier release would take the stalls for hashes")

        let repair = ProbeReport.repairing(receivedBytes: 258)
        #expect(repair.encoded.array == [2, 1, 0, 0, 0, 0, 0, 0])
        #expect(ProbeReport(decoding: repair.encoded) == repair)
        #expect(ProbeReport(decoding: "thirteen char") == nil)

        let copy = MemberHashes(marks, isCopy: true).encoded
        #expect(ProbeReport(decoding: copy) == .running(MemberHashes(Array(marks.dropFirst()), isCopy: true)))

        let read = try #require(StateHashMark.decode(copy))
        let all = [MemberID(1): marks, MemberID(2): read, MemberID(3): read]
        let result = StateSuspect.among(all, voters: all.keys.sorted(), waitsForAll: true)
        #expect(result.suspects.isEmpty)
        #expect(result.isDecided)
    }
}
