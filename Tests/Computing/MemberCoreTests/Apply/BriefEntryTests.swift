import MartletMemberCore
import MartletPrimitives
import MartletRaftCore
import MartletSimulator
import Testing

/// An event loop applies only brief entries, so no other may pass for one.
@Suite struct BriefEntryTests {
    private let fixture: TurnFixture
    private let put = BranchOperation.put(PutOperation(key: "a"))

    init() throws { fixture = try TurnFixture() }

    private func isBrief(compareEnd: Bytes = "", _ success: [BranchOperation], else failure: BranchOperation...) -> Bool
    {
        let compare = CompareOperation(target: 2, result: 0, key: "a", end: compareEnd)
        return fixture.entry(.txn(TxnOperation(compares: [compare], success: success, failure: failure))).isBrief
    }

    @Test func writesOfSingleKeysAreBrief() {
        #expect(fixture.put(bytes: 10_000).isBrief)
        #expect(fixture.entry(.delete(DeleteOperation(key: "a"))).isBrief)
        #expect(isBrief([put], else: .range(RangeOperation(key: "a"))))
        #expect(isBrief([.delete(DeleteOperation(key: "a"))], else: .range(RangeOperation(key: "a"))))
    }

    @Test func whatMayWaitForTheDiskIsNot() {
        let keeps = PutOperation(key: "a", ignoresValue: true)
        let compares = [3, 4].map { TxnOperation(compares: [CompareOperation(target: $0, result: 0, key: "a")]) }
        let nested = compares.map { TxnOperation(failure: [.txn($0)]) } + [TxnOperation(success: [.put(keeps)])]
        let puts: [Operation] = [.put(keeps), .put(PutOperation(key: "a", ignoresLease: true))]

        for operation in puts + (compares + nested).map(Operation.txn) {
            let entry = fixture.entry(operation)
            #expect(entry.readsRecords, "\(operation)")
            #expect(!entry.isBrief, "\(operation)")
        }

        #expect(!fixture.put().readsRecords)
        #expect(!fixture.entry(.txn(TxnOperation(success: [put]))).readsRecords)
    }

    @Test func whatGrowsWithTheStoreOrTheRequestIsNot() {
        #expect(!fixture.put(bytes: 1 << 20).isBrief)
        #expect(!fixture.entry(.delete(DeleteOperation(key: "a", end: "b"))).isBrief)
        #expect(!fixture.entry(.revoke(1)).isBrief)
        #expect(!fixture.entry(.compact(1)).isBrief)
        #expect(!fixture.entry(.garbage(6, [0xff])).isBrief)

        #expect(!isBrief(compareEnd: "b", [put]))
        #expect(!isBrief([put], else: .range(RangeOperation(key: "a", end: "b"))))
        #expect(!isBrief([.delete(DeleteOperation(key: "a", end: "b"))]))
        #expect(!isBrief([.txn(TxnOperation())]))
        #expect(!isBrief(Array(repeating: put, count: 100)))
    }
}
