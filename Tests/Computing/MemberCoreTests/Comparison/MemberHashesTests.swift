import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
import Testing

/// Tests the hashes that a probe carries.
@Suite struct MemberHashesTests {
    private func hashes(_ byIndex: KeyValuePairs<UInt64, UInt32>) -> MemberHashes {
        MemberHashes(byIndex.map { StateHashMark(index: LogIndex($0.key), hash: $0.value) })
    }

    @Test("Members agree if their hashes are equal at all shared indexes")
    func agreement() {
        let ours = hashes([2: 20, 4: 40, 6: 60])

        #expect(ours.agrees(with: ours) == true)
        #expect(ours.agrees(with: hashes([1: 0, 3: 0, 4: 40, 7: 0])) == true)
    }

    @Test("A difference is found at any shared index")
    func difference() {
        let ours = hashes([2: 20, 4: 40, 6: 60])

        #expect(ours.agrees(with: hashes([2: 0, 4: 40, 6: 60])) == false)
        #expect(ours.agrees(with: hashes([2: 20, 3: 30, 4: 0, 6: 60])) == false)
        #expect(ours.agrees(with: hashes([4: 40, 5: 50, 6: 0])) == false)
    }

    @Test("Members without a shared index neither agree nor differ")
    func noSharedIndex() {
        let ours = hashes([2: 20, 4: 40])

        #expect(ours.agrees(with: hashes([1: 20, 3: 40, 5: 40])) == nil)
        #expect(ours.agrees(with: MemberHashes()) == nil)
    }

    @Test("The hashes of all distances ascend, and have each index once", arguments: [1, 50, 256] as [UInt64])
    func order(stride: UInt64) {
        let hashes = StateHashes(stride: stride)
        let indexes: [UInt64] = Array(1...2050)
        for index in indexes { hashes.note(index: LogIndex(index), hash: 0) }

        var expected = Set(indexes.suffix(16))
        expected.formUnion(indexes.filter { $0.isMultiple(of: max(1, stride / 16)) }.suffix(16))
        expected.formUnion(indexes.filter { $0.isMultiple(of: stride) }.suffix(32))
        #expect(hashes.marks.map(\.index.rawValue) == expected.sorted())
    }
}
