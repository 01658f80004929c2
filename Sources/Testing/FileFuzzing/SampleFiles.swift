import MartletEtcdFormats
import MartletFakes
import MartletIOInterfaces
import MartletLeasing
import MartletMVCC
import MartletPrimitives
import MartletSnapshots
import MartletStateMachine
import MartletWire

/// The files of one small member in every format. The member has history, a lease, a user, a role and a peer.
struct SampleFiles: Sendable {
    private typealias Field = InternalRaftRequest.FieldNumber

    static let identity: StateMachine.Identity = StateMachine.Identity(clusterID: 7, memberID: MemberID(1))
    static let snapDirectory: String = "/snap"
    static let logDirectory: String = "/wal"
    static let shared: SampleFiles = {
        do { return try SampleFiles() } catch { invariantFailed("the samples cannot be made: \(error)") }
    }()

    private static let transaction: String = """
        {"compare": [{"key": "YQ==", "target": "MOD", "result": 1, "mod_revision": "0"}],
         "success": [{"request_put": {"key": "Yw==", "value": "Mw==", "prevKv": true}},
                     {"requestTxn": {"success": [{"request_range": {"key": "YQ==", "limit": 1e1}}]}}],
         "failure": [{"request_delete_range": {"key": "YQ==", "range_end": "AA=="}}],
         "unknown": [null, false, -1.5, {"text": "\\ud83d\\ude00\\n"}]}
        """
    /// The store has the effect of these requests.
    private static let stored: [(method: RPCMethod, field: UInt32, json: String)] = [
        (.leaseGrant, Field.leaseGrant, #"{"ID": 5, "TTL": 60}"#),
        (.put, Field.put, #"{"key": "YQ==", "value": "MA=="}"#),
        (.put, Field.put, #"{"key": "YQ==", "value": "MQ=="}"#),
        (.put, Field.put, #"{"key": "Yg==", "value": "Mg==", "lease": 5}"#),
        (.compact, Field.compaction, #"{"revision": 3}"#),
        (.txn, Field.txn, transaction),
        (.deleteRange, Field.deleteRange, #"{"key": "Yw=="}"#),
        (.authRoleAdd, Field.authRoleAdd, #"{"name": "reader"}"#),
        (.authRoleGrantPermission, Field.authRoleGrantPermission, #"{"name": "reader", "perm": {"key": "YQ=="}}"#),
        (.authUserAdd, Field.authUserAdd, #"{"name": "ann", "options": {"no_password": true}}"#),
        (.authUserGrantRole, Field.authUserGrantRole, #"{"user": "ann", "role": "reader"}"#),
    ]
    /// These requests are only in etcd's log.
    private static let logged: [(method: RPCMethod, field: UInt32, json: String)] = [
        (.txn, Field.txn, transaction),
        (.leaseGrant, Field.leaseGrant, #"{"ID": 6, "TTL": 60}"#),
        (.leaseRevoke, Field.leaseRevoke, #"{"ID": 5}"#),
        (.compact, Field.compaction, #"{"revision": 5}"#),
        (.authUserAdd, Field.authUserAdd, #"{"name": "bob", "hashedPassword": "aGFzaA=="}"#),
        (.alarm, Field.alarm, #"{"action": "ACTIVATE", "memberID": 2, "alarm": "NOSPACE"}"#),
    ]

    /// The member as etcd stores it.
    let etcd: MemoryFileSystem = MemoryFileSystem(seed: 0)
    private var snapshot: [UInt8] = []

    private init() throws {
        let state: StateMachine = try Self.member()
        var options: SnapshotOptions = SnapshotOptions()
        options.compressionLevel = 0
        let writer: SnapshotWriter = try SnapshotWriter(
            reader: try state.store.makeImageReader(), clusterID: Self.identity.clusterID,
            memberID: Self.identity.memberID, options: options)
        while let chunk = try writer.nextChunk() { snapshot += chunk.array }

        let learner: ClusterMember = ClusterMember(id: MemberID(3), name: "", peerURLs: ["http://c"], isLearner: true)
        let change: Bytes = MemberChange(requestID: 1, .add(learner, learnersMax: 1)).encoded()
        let payloads: [Bytes] = try Self.logged.map(Self.payload) + [change]
        let entries: [Entry] = zip((state.store.appliedIndex.rawValue + 1)..., payloads).map { index, payload in
            Entry(
                term: Term(2), index: LogIndex(index), kind: payload == change ? .configurationChangeV2 : .normal,
                payload: payload)
        }

        for directory in [Self.snapDirectory, Self.logDirectory] { try etcd.createDirectory(directory) }
        try EtcdDirectory.write(
            state, entries: entries,
            hardState: HardState(term: Term(2), vote: MemberID(1), commit: state.store.appliedIndex),
            snapDirectory: Self.snapDirectory, logDirectory: Self.logDirectory, etcd)
    }

    func bytes(of target: FileFuzzTarget) -> [UInt8] {
        switch target {
        case .json: Array(Self.transaction.utf8)
        case .snapshot: snapshot
        case .bolt, .etcdLog, .etcdMembers: etcd.contents(of: path(of: target)) ?? []
        }
    }

    /// The path in `etcd` of one of etcd's files.
    func path(of target: FileFuzzTarget) -> String {
        let directory: String = target == .etcdLog ? Self.logDirectory : Self.snapDirectory
        guard let name = try? etcd.list(directory).first(where: { ($0 == "db") == (target == .bolt) }) else {
            invariantFailed("no sample of \(target)")
        }
        return "\(directory)/\(name)"
    }

    static func requestType(_ method: RPCMethod) -> APISchema.MessageType {
        guard let types = method.messageTypes else { invariantFailed("\(method) has no JSON form") }
        return types.request
    }

    private static func member() throws -> StateMachine {
        let backend: MemoryBackend = MemoryBackend()
        let store: Store = try Store.open(backend: backend)
        for (id, name) in [(MemberID(1), "a"), (MemberID(2), "b")] {
            let member: ClusterMember = ClusterMember(id: id, name: name, peerURLs: ["http://" + name])
            store.setMeta(MetaKeys.member(id), MemberCodec.encode(member))
        }

        let state: StateMachine = try StateMachine(store: store, lessor: Lessor(), identity: identity)
        for (index, request) in zip(UInt64(1)..., stored) {
            let applied: Applied = try state.apply(
                index: LogIndex(index), term: Term(1), payload: try payload(request), now: 0)
            if case .refused(let reason) = applied.outcome { invariantFailed("\(request.method): \(reason)") }
        }

        while let batch = store.nextBatch(maxBytes: 1 << 20) {
            try backend.commit(batch)
            store.persisted(batch)
        }
        return state
    }

    private static func payload(_ request: (method: RPCMethod, field: UInt32, json: String)) throws -> Bytes {
        var reader: JSONRequestReader = JSONRequestReader(Array(request.json.utf8), type: requestType(request.method))
        return InternalRaftRequest.encode(id: 1, fieldNumber: request.field, body: try reader.next() ?? Bytes())
    }
}
