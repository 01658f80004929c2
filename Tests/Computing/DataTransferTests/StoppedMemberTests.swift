import MartletFakes
import MartletMVCC
import MartletPrimitives
import MartletStateMachine
import MartletWire
import Testing

@testable import MartletDataTransfer

/// Tests which entries of a stopped member's log a conversion applies.
@Suite struct StoppedMemberTests {
    private func put(id: UInt64) -> Bytes {
        InternalRaftRequest.encode(
            id: id, fieldNumber: InternalRaftRequest.FieldNumber.put, body: Bytes([0x0a, 1, 0x61]))
    }

    /// A member with its store at entry 1, and with puts from etcd's log as entries 2 to 5.
    private func member(voters: ClosedRange<UInt64>, commit: UInt64) throws -> StoppedMember {
        let backend = MemoryBackend()
        let store = try Store.open(backend: backend)
        store.setMeta(MetaKeys.bootstrap, Bytes(MetaKeys.bigEndian(0)))
        for id in voters.map({ MemberID($0) }) {
            store.setMeta(MetaKeys.member(id), MemberCodec.encode(ClusterMember(id: id, name: "", peerURLs: ["\(id)"])))
        }
        store.entryApplied(index: LogIndex(1), term: Term(1))

        return try StoppedMember(
            store: store, backend: backend, identity: .init(clusterID: 1, memberID: MemberID(1)),
            hardState: HardState(term: Term(2), vote: MemberID(2), commit: LogIndex(commit)),
            entries: (2...5).map { Entry(term: Term(2), index: LogIndex($0), payload: put(id: 0)) })
    }

    @Test("a member of a cluster keeps its vote, and neither applies nor drops entries after its commit index")
    func undecided() throws {
        let member = try member(voters: 1...3, commit: 3)

        #expect(member.undecided.map(\.index.rawValue) == [4, 5])
        #expect(member.state.store.numbers().persistedRevision == 3)
        #expect(member.hardState == HardState(term: Term(2), vote: MemberID(2), commit: LogIndex(3)))
    }

    @Test("the only voter applies its whole log")
    func onlyVoter() throws {
        let member = try member(voters: 1...1, commit: 3)
        #expect(member.undecided.isEmpty)
        #expect(member.state.store.numbers().persistedRevision == 5)
    }

    @Test("a removed member is refused")
    func removed() { #expect(throws: TransferError.self) { try member(voters: 2...3, commit: 3) } }

    @Test("the hash of the state begins after etcd's entries, so that converted members can compare it")
    func stateHash() throws {
        let state = try member(voters: 1...3, commit: 5).state
        #expect(state.store.stateHash == 0)

        for (index, id) in [(6, 9), (7, 0)] as [(UInt64, UInt64)] {
            _ = try state.apply(index: LogIndex(index), term: Term(3), payload: put(id: id), now: 0)
            #expect(state.store.stateHash != 0)
        }
    }
}
