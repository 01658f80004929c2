import MartletLeasing
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletRaftCore
import MartletSimulator
import MartletStateMachine
import MartletWire
import Testing

/// An event loop serves a transaction without writes by itself. Its response must be that of the state machine.
@Suite struct ReadOnlyTxnTests {
    private func withoutWrites(_ txn: TxnOperation) -> TxnOperation {
        func reads(_ branch: [BranchOperation]) -> [BranchOperation] {
            branch.compactMap { operation in
                switch operation {
                case .range: operation
                case .txn(let nested): .txn(withoutWrites(nested))
                case .put, .delete: nil
                }
            }
        }
        return TxnOperation(compares: txn.compares, success: reads(txn.success), failure: reads(txn.failure))
    }

    @Test(arguments: [1, 2, 3] as [UInt64]) func respondsLikeTheStateMachine(seed: UInt64) throws {
        let fixture = try TurnFixture(tailBytesKept: 1000)
        let store = fixture.store
        let machine = fixture.stateMachine
        let brief = store.makeMemoryReader(isBrief: true)
        let disk = try store.makeReader()

        func apply(_ operation: Operation) throws -> ApplyOutcome {
            let entry = fixture.entry(operation)
            return try machine.apply(index: entry.index, term: entry.term, payload: entry.payload, now: 0).outcome
        }

        func text(_ outcome: ApplyOutcome) throws -> String {
            switch try outcome.complete(with: { disk }) {
            case .response(let bytes): "\(bytes)"
            case let other: "\(other)"
            }
        }

        let header = ResponseHeader(clusterID: 0xc1, memberID: TurnFixture.member.rawValue, revision: 0, raftTerm: 1)
        var workload = Workload(random: PRNG(seed: seed), memberID: TurnFixture.member.rawValue)
        workload.raisesAlarms = false
        var fromMemory = 0
        var fromDisk = 0

        for _ in 0..<1500 {
            workload.revision = store.currentRevision
            let operation = workload.next()
            _ = try apply(operation)
            try fixture.persistAll()

            guard case .txn(let whole) = operation else { continue }
            let txn = withoutWrites(whole)
            let outcome: ApplyOutcome
            do throws(StoreError) {
                outcome = try machine.readOnlyTxn(Bytes(txn.encoded), header: header, with: brief)
                fromMemory += 1
            } catch {
                #expect(error == .wouldBlock(needed: .disk))
                outcome = try machine.readOnlyTxn(Bytes(txn.encoded), header: header, with: disk)
                fromDisk += 1
            }
            #expect(try text(outcome) == text(try apply(.txn(txn))), "\(txn)")
        }

        #expect(fromMemory > 0)
        #expect(fromDisk > 0)
    }
}
