import MartletFakes
import MartletLeasing
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletRaftCore
import MartletSimulator
import MartletStateMachine

/// A store with its state machine, and a source of committed entries.
final class TurnFixture {
    static let member = MemberID(0xa1)

    let backend = MemoryBackend()
    let store: Store
    let stateMachine: StateMachine
    let writer: BackendWriter
    private var index: UInt64 = 0

    init(
        hashesCompactions: Bool = false, tailBytesKept: Int = StoreOptions().tailBytesKept,
        tailBytesMax: Int = StoreOptions().tailBytesMax
    ) throws {
        var options = StoreOptions()
        options.tailBytesMax = tailBytesMax
        options.tailBytesKept = tailBytesKept
        options.hashesCompactions = hashesCompactions
        options.markBytesMin = 0
        store = try Store.open(backend: backend, options: options)
        stateMachine = try StateMachine(
            store: store, lessor: Lessor(), identity: StateMachine.Identity(clusterID: 0xc1, memberID: Self.member))
        writer = BackendWriter(store: store, backend: backend)
    }

    func entry(_ operation: Operation) -> Entry {
        index += 1
        return Entry(term: Term(1), index: LogIndex(index), payload: operation.payload(id: index))
    }

    func put(_ key: Bytes = "a", bytes: Int = 10) -> Entry {
        entry(.put(PutOperation(key: key, value: Bytes([UInt8](repeating: 7, count: bytes)))))
    }

    func change(_ change: MemberTable.Change) -> Entry {
        index += 1
        return Entry(
            term: Term(1), index: LogIndex(index), kind: .configurationChangeV2,
            payload: MemberChange(requestID: index, change).encoded())
    }

    func persistAll() throws { while try writer.persist() != nil {} }
}
