import MartletAuth
import MartletFakes
import MartletLeasing
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletRaftCore
import MartletSimulator
import MartletStateMachine
import Synchronization
import Testing

/// A state machine on a backend in memory, which applies one entry at a time.
private final class Machine {
    let backend = MemoryBackend()
    let store: Store
    let lessor = Lessor()
    let stateMachine: StateMachine
    private var index: UInt64 = 0

    init(options: StoreOptions = StoreOptions(), memberID: UInt64 = 0xa1) throws {
        store = try Store.open(backend: backend, options: options)
        stateMachine = try StateMachine(
            store: store, lessor: lessor,
            identity: StateMachine.Identity(clusterID: 0xc1, memberID: MemberID(memberID)))
    }

    func change(_ change: MemberTable.Change) throws {
        index += 1
        _ = try stateMachine.applyChange(
            index: LogIndex(index), term: Term(3), kind: .configurationChangeV2,
            payload: MemberChange(requestID: 9, change).encoded(), now: 0)
    }

    /// Applies an operation without reading the rows of its response.
    func start(_ operation: Operation) throws -> ApplyOutcome {
        index += 1
        return try stateMachine.apply(
            index: LogIndex(index), term: Term(3), payload: operation.payload(id: 9), now: 0
        ).outcome
    }

    func apply(_ operation: Operation) throws -> ApplyOutcome { try complete(try start(operation)) }

    func complete(_ outcome: ApplyOutcome) throws -> ApplyOutcome {
        try outcome.complete { () throws(StoreError) in try store.makeReader() }
    }

    @discardableResult
    func respond(_ operation: Operation) throws -> [UInt8] {
        guard case .response(let bytes) = try apply(operation) else { throw Mismatch("\(operation) was refused") }
        return bytes.array
    }

    func refuse(_ operation: Operation) throws -> RequestError? {
        guard case .refused(let error) = try apply(operation) else { return nil }
        return error
    }

    /// The state that a refused request must not change.
    var state: String {
        let published = stateMachine.published.withLock { "\($0)" }
        return "\(store.currentRevision) \(store.compactRevision) \(store.stateHash) \(lessor.records()) "
            + "\((1..<6).map { lessor.keys(of: LeaseID($0)) }) \(published) \(store.metaEntries(prefix: Bytes()))"
    }
}

/// Tests the effect of each request on the state machine, and the exact bytes of its response.
@Suite struct StateMachineTests {
    private func put(_ key: Bytes, _ value: Bytes = "v", lease: Int64 = 0) -> Operation {
        .put(PutOperation(key: key, value: value, lease: lease))
    }

    /// The header of a response at `revision`, for cluster c1, member a1 and term 3.
    private func header(_ revision: UInt8) -> [UInt8] { [8, 0xc1, 1, 16, 0xa1, 1, 24, revision, 32, 3] }

    private func answer(_ revision: UInt8, _ rest: [UInt8] = []) -> [UInt8] { [10, 10] + header(revision) + rest }

    @Test("Answers have the same bytes as etcd's")
    func bytes() throws {
        let machine = try Machine()
        #expect(try machine.respond(put("a", "1")) == answer(2))

        // The previous record: key a, created 2, modified 2, version 1, value 1.
        let first: [UInt8] = [10, 1, 97, 16, 2, 24, 2, 32, 1, 42, 1, 49]
        let again = PutOperation(key: "a", value: "2", wantsPrevious: true)
        #expect(try machine.respond(.put(again)) == answer(3, [18, 12] + first))
        let absent = PutOperation(key: "b", value: "2", wantsPrevious: true)
        #expect(try machine.respond(.put(absent)) == answer(4))

        let second: [UInt8] = [10, 1, 97, 16, 2, 24, 3, 32, 2, 42, 1, 50]
        let delete = DeleteOperation(key: "a", end: "b", wantsPrevious: true)
        #expect(try machine.respond(.delete(delete)) == answer(5, [16, 1, 26, 12] + second))

        // There is nothing to delete, so the revision stays the same.
        #expect(try machine.respond(.delete(delete)) == answer(5))

        #expect(try machine.respond(.grant(id: 7, ttlSeconds: 60)) == answer(5, [16, 7, 24, 60]))
        #expect(try machine.respond(.grant(id: 8, ttlSeconds: 1)) == answer(5, [16, 8, 24, 2]))
        #expect(try machine.respond(.revoke(8)) == answer(5))
        #expect(try machine.respond(.compact(3)) == answer(5))

        #expect(try machine.respond(.alarm(action: 1, member: 5, kind: 1)) == answer(5, [18, 4, 8, 5, 16, 1]))
        #expect(try machine.respond(.alarm(action: 0, member: 0, kind: 2)) == answer(5))
        #expect(try machine.respond(.alarm(action: 0, member: 0, kind: 0)) == answer(5, [18, 4, 8, 5, 16, 1]))
        #expect(try machine.respond(.alarm(action: 2, member: 5, kind: 1)) == answer(5, [18, 4, 8, 5, 16, 1]))
        #expect(try machine.respond(.alarm(action: 2, member: 5, kind: 1)) == answer(5))
        #expect(try machine.respond(.checkpoint([(7, 30)])) == [])
    }

    @Test("Headers within a transaction's answer have only the revision, and nested ones are empty")
    func innerHeaders() throws {
        let machine = try Machine()
        try machine.respond(put("a", "1"))

        let nested = TxnOperation(success: [.delete(DeleteOperation(key: "a"))])
        let txn = TxnOperation(success: [
            .range(RangeOperation(key: "a", countOnly: true)), .put(PutOperation(key: "b", value: "2")),
            .txn(nested), .range(RangeOperation(key: "a", countOnly: true)),
        ])
        let expected: [UInt8] =
            answer(3, [16, 1])
            // Before the first change, the header has the previous revision.
            + [26, 8, 10, 6, 10, 2, 24, 2, 32, 1]
            + [26, 6, 18, 4, 10, 2, 24, 3]
            + [26, 16, 34, 14, 10, 0, 16, 1, 26, 8, 26, 6, 10, 2, 24, 3, 16, 1]
            + [26, 6, 10, 4, 10, 2, 24, 3]
        #expect(try machine.respond(.txn(txn)) == expected)

        // This transaction writes nothing, and its compare fails.
        let compare = CompareOperation(target: 0, result: 0, key: "b", number: 9)
        let reading = TxnOperation(
            compares: [compare], failure: [.txn(TxnOperation(success: [.range(RangeOperation(key: "z"))]))])
        let read: [UInt8] = answer(3, [26, 14, 34, 12, 10, 0, 16, 1, 26, 6, 10, 4, 10, 2, 24, 3])
        #expect(try machine.respond(.txn(reading)) == read)
    }

    @Test("The rows of an answer do not change, however late they are read")
    func deferred() throws {
        var options = StoreOptions()
        options.tailBytesMax = 0
        let late = try Machine(options: options)
        let prompt = try Machine()
        let everything = BranchOperation.range(RangeOperation(key: "a", end: Bytes([0])))
        let txn = Operation.txn(
            TxnOperation(success: [
                everything, .put(PutOperation(key: "a", value: "2", wantsPrevious: true)), everything,
                .delete(DeleteOperation(key: "b", end: "z", wantsPrevious: true)), everything,
                .txn(TxnOperation(success: [.put(PutOperation(key: "c", value: "3")), everything])),
            ]))

        for machine in [late, prompt] {
            for key in ["a", "b", "d"] as [Bytes] { try machine.respond(put(key, "1")) }
        }
        let expected = try prompt.respond(txn)
        let outcome = try late.start(txn)
        guard case .deferred = outcome else { throw Mismatch("the rows were read at once: \(outcome)") }

        // All records in the response are replaced and compacted as far as possible.
        for key in ["a", "b", "c", "d"] as [Bytes] { try late.respond(put(key, "9")) }
        try late.respond(.compact(late.store.currentRevision))
        let writer = BackendWriter(store: late.store, backend: late.backend)
        let sweep = {
            while try writer.persist() != nil {}
            while [.more, .finished(late.store.currentRevision)].contains(late.store.sweepStep(maxKeys: 100)) {}
            while try writer.persist() != nil {}
        }
        try sweep()
        #expect(late.store.numbers().versions > 4)

        guard case .response(let bytes) = try late.complete(outcome) else { throw Mismatch("no answer") }
        #expect(bytes.array == expected)
    }

    @Test("Checks run in etcd's order, and a refused request changes nothing")
    func order() throws {
        let machine = try Machine()
        try machine.respond(.grant(id: 1, ttlSeconds: 60))
        try machine.respond(put("a", "1", lease: 1))
        try machine.respond(put("a", "2", lease: 1))
        try machine.respond(.compact(2))

        let good = BranchOperation.put(PutOperation(key: "b", value: "3"))
        let lease = PutOperation(key: "b", lease: 4, ignoresValue: true)
        let key = PutOperation(key: "b", ignoresValue: true)
        let future = RangeOperation(key: "a", revision: 4)
        let old = RangeOperation(key: "a", revision: 1)
        let cases: [(Operation, RequestError)] = [
            (.put(lease), .leaseNotFound), (.put(key), .keyNotFound),
            (.put(PutOperation(key: "b", value: "v", ignoresLease: true)), .keyNotFound),
            (.txn(TxnOperation(success: [good, .put(lease)])), .leaseNotFound),
            (.txn(TxnOperation(success: [good, .put(key), .put(lease)])), .keyNotFound),
            (.txn(TxnOperation(success: [good, .range(future), .put(key)])), .futureRevision),
            (.txn(TxnOperation(success: [good, .range(old), .put(key)])), .compacted),
            (.txn(TxnOperation(success: [good, .txn(TxnOperation(success: [good, .put(lease)]))])), .leaseNotFound),
            (.compact(2), .compacted), (.compact(4), .futureRevision), (.compact(-7), .compacted),
            (.grant(id: 1, ttlSeconds: 60), .leaseExists), (.grant(id: 0, ttlSeconds: 60), .leaseNotFound),
            (.grant(id: 1, ttlSeconds: 9_000_000_001), .leaseTTLTooLarge), (.revoke(4), .leaseNotFound),
            (.alarm(action: 9, member: 1, kind: 1), .malformed), (.garbage(4, [0x0a, 9]), .malformed),
            (.garbage(6, [0x12, 9]), .malformed), (.garbage(10, [0x80]), .malformed),
            (.garbage(1500, []), .malformed), (.garbage(3, []), .malformed),
        ]

        for (operation, error) in cases {
            let before = machine.state
            #expect(try machine.refuse(operation) == error, "\(operation)")
            #expect(machine.state == before, "\(operation)")
        }

        // The other branch of the transaction is not checked.
        #expect(try machine.refuse(.txn(TxnOperation(success: [good], failure: [.put(lease), .range(future)]))) == nil)
    }

    @Test("Invalid attributes leave a member unchanged")
    func attributes() throws {
        let world = World(seed: 1)
        try world.open()
        world.propose(.attributes(member: World.memberID, name: "m1", clientURLs: ["http://c:1"]))
        try world.settle()

        // The ID is right and the name is new, but the end of the message is damaged.
        world.propose(.garbage(1301, [8, 0xa1, 1, 18, 4, 10, 1, 120, 0x12]))
        try world.settle()

        world.die(losesPower: true)
        try world.open()
        try world.settle()
    }

    @Test("NOSPACE refuses requests that grow the store, and allows those that shrink it")
    func noSpace() throws {
        let machine = try Machine()
        try machine.respond(.grant(id: 1, ttlSeconds: 60))
        try machine.respond(put("a", "1", lease: 1))
        try machine.respond(put("b", "1"))
        try machine.respond(.alarm(action: 1, member: 5, kind: 1))
        try machine.respond(.alarm(action: 1, member: 6, kind: 1))
        let growing = BranchOperation.put(PutOperation(key: "c", lease: 4))
        let shrinking = BranchOperation.delete(DeleteOperation(key: "b"))

        let before = machine.state
        #expect(try machine.refuse(put("c", lease: 4)) == .noSpace)
        #expect(try machine.refuse(.grant(id: 0, ttlSeconds: 60)) == .noSpace)
        #expect(try machine.refuse(.txn(TxnOperation(success: [shrinking, growing]))) == .noSpace)
        let nested = TxnOperation(success: [shrinking, .txn(TxnOperation(success: [growing]))])
        #expect(try machine.refuse(.txn(nested)) == .noSpace)
        #expect(machine.state == before)

        #expect(try machine.refuse(.txn(TxnOperation(success: [shrinking], failure: [growing]))) == nil)
        #expect(try machine.refuse(.compact(2)) == nil)
        #expect(try machine.refuse(.checkpoint([(1, 30)])) == nil)
        #expect(try machine.refuse(.revoke(1)) == nil)
        #expect(try machine.refuse(.delete(DeleteOperation(key: "a"))) == nil)

        // Writes are refused until the last alarm is cleared.
        try machine.respond(.alarm(action: 2, member: 5, kind: 1))
        #expect(try machine.refuse(put("c")) == .noSpace)

        try machine.respond(.alarm(action: 2, member: 6, kind: 1))
        #expect(try machine.refuse(put("c")) == nil)
    }

    @Test("NOSPACE allows exactly the put that API servers make before a compaction")
    func compactionMark() throws {
        let machine = try Machine()
        try machine.respond(put("a", "1"))
        try machine.respond(.alarm(action: 1, member: 5, kind: 1))
        func elect(_ key: String, _ value: String) -> Operation {
            let put = PutOperation(key: Bytes(Array(key.utf8)), value: Bytes(Array(value.utf8)))
            return .txn(TxnOperation(success: [.put(put)]))
        }

        for key in ["compact_rev_key", "/tenant/compact_rev_key"] {
            for value in ["0", "9223372036854775807"] { #expect(try machine.refuse(elect(key, value)) == nil) }
        }

        let long = String(repeating: "x", count: 300) + "compact_rev_key"
        let otherPuts = [
            ("compact_rev_key", "x"), ("compact_rev_key", "111111111111111111111"), ("compact_rev", "1"),
            ("compact_rev_key2", "1"), (long, "1"), ("y", "1"),
        ]
        for (key, value) in otherPuts {
            #expect(try machine.refuse(elect(key, value)) == .noSpace, "\(key) \(value)")
        }

        #expect(try machine.refuse(.compact(3)) == nil)
    }

    @Test("A member's full disk is shown as NOSPACE, but does not refuse writes")
    func diskFull() throws {
        let machine = try Machine()
        try machine.respond(.alarm(action: 1, member: 5, kind: 100))
        #expect(try machine.refuse(put("a", "1")) == nil)
        #expect(try machine.respond(.alarm(action: 0, member: 0, kind: 1)) == answer(2, [18, 4, 8, 5, 16, 1]))

        try machine.respond(.alarm(action: 1, member: 5, kind: 1))
        #expect(try machine.refuse(put("a", "1")) == .noSpace)

        // Disarming NOSPACE clears the alarm for all its reasons.
        try machine.respond(.alarm(action: 2, member: 5, kind: 1))
        #expect(machine.stateMachine.published.withLock { $0.alarms } == [])
        #expect(machine.store.metaEntries(prefix: MetaKeys.alarmPrefix).isEmpty)
    }

    @Test("CORRUPT hides results at the member that it names, and does not change the applied state")
    func corrupt() throws {
        let named = try Machine()
        let other = try Machine(memberID: 0xa2)
        for machine in [named, other] {
            for id in [0xa1, 0xa2, 0xa3] as [UInt64] {
                try machine.change(
                    .add(ClusterMember(id: MemberID(id), name: "m", peerURLs: ["http://p:\(id)"]), learnersMax: 1))
            }
            try machine.respond(.grant(id: 1, ttlSeconds: 60))
        }

        let requests: [Operation] = [
            put("a"), .txn(TxnOperation()), .delete(DeleteOperation(key: "a")), .compact(1), .revoke(9),
            .grant(id: 1, ttlSeconds: 5), .garbage(4, [0x80]),
        ]

        // The alarm names a member, all members, or a missing member. An alarm for a missing member applies to all
        // members.
        for (member, namesOther) in [(0xa1, false), (0, true), (5, true)] as [(UInt64, Bool)] {
            for machine in [named, other] { try machine.respond(.alarm(action: 1, member: member, kind: 2)) }
            for request in requests {
                #expect(try named.refuse(request) == .timeout, "\(request)")
                let error = try other.refuse(request)
                #expect((error == .timeout) == namesOther, "\(request)")
            }

            for (machine, isRefused) in [(named, true), (other, namesOther)] {
                // The event loops refuse reads by this view.
                #expect(AppliedView(machine.stateMachine).isCorrupt == isRefused)
                // Requests that do not concern the store get their response.
                try machine.respond(.alarm(action: 0, member: 0, kind: 0))
                try machine.respond(.attributes(member: 0xa1, name: "b", clientURLs: []))
                try machine.respond(.alarm(action: 2, member: member, kind: 2))
            }
            #expect(named.state == other.state)
        }
        #expect(try named.refuse(put("a")) == nil)

        // Removing a member clears its alarms.
        try other.respond(.alarm(action: 1, member: 0xa3, kind: 2))
        try other.respond(.alarm(action: 1, member: 0xa3, kind: 1))
        try other.change(.remove(MemberID(0xa3)))
        #expect(other.stateMachine.published.withLock { $0.alarms } == [])
        #expect(other.store.metaEntries(prefix: MetaKeys.alarmPrefix).isEmpty)
        #expect(try other.refuse(put("a")) == nil)

        // An alarm that is applied after its member's removal is dropped too, because no member would ever clear it.
        try other.respond(.alarm(action: 1, member: 0xa3, kind: 1))
        #expect(try other.refuse(put("a")) == nil)
    }

    @Test("The end of a lease deletes exactly its keys, in one revision")
    func leases() throws {
        let machine = try Machine()
        try machine.respond(.grant(id: 1, ttlSeconds: 60))
        try machine.respond(.grant(id: 2, ttlSeconds: 60))
        for key in ["e", "a", "c", "b", "d", "f"] as [Bytes] { try machine.respond(put(key, lease: 1)) }

        // b moves to another lease, c is detached, d keeps its lease, e is put again, and f is deleted.
        try machine.respond(put("b", lease: 2))
        try machine.respond(put("c"))
        try machine.respond(.put(PutOperation(key: "d", value: "w", ignoresLease: true)))
        try machine.respond(.put(PutOperation(key: "e", lease: 1, ignoresValue: true)))
        try machine.respond(.delete(DeleteOperation(key: "f")))
        #expect(machine.lessor.keys(of: LeaseID(1)) == ["a", "d", "e"])
        #expect(machine.lessor.keys(of: LeaseID(2)) == ["b"])

        let revision = machine.store.currentRevision
        try machine.respond(.revoke(1))
        #expect(machine.store.currentRevision == revision + 1)
        let events = try #require(
            machine.store.tailEvents(after: revision, through: revision + 1, maxBytes: 1 << 20)?.first)
        #expect(events.events.map { $0.withKey { Bytes(copying: $0) } } == ["a", "d", "e"])
        #expect(events.events.map { $0.isDelete } == [true, true, true])

        // A new lease with the ID of a revoked one does not have the old keys.
        try machine.respond(.grant(id: 1, ttlSeconds: 60))
        #expect(machine.lessor.keys(of: LeaseID(1)).isEmpty)

        try machine.respond(.revoke(2))
        let rows = try World.rows(machine.store, at: 0)
        let left = ModelRecord(create: 4, mod: 9, version: 2, value: "v", lease: 0).encoded("c")
        #expect(rows == [18, UInt8(left.count)] + left.array)
    }

    @Test("ignore_value and ignore_lease keep the existing value and lease")
    func ignoring() throws {
        let machine = try Machine()
        try machine.respond(.grant(id: 1, ttlSeconds: 60))
        try machine.respond(put("a", "one", lease: 1))

        try machine.respond(.put(PutOperation(key: "a", value: "two", ignoresLease: true)))
        try machine.respond(.put(PutOperation(key: "a", ignoresValue: true, ignoresLease: true)))
        let kept = ModelRecord(create: 2, mod: 4, version: 3, value: "two", lease: 1).encoded("a")
        #expect(try World.rows(machine.store, at: 0) == [18, UInt8(kept.count)] + kept.array)

        // Without ignore_lease a put detaches the key from its lease.
        try machine.respond(.put(PutOperation(key: "a", ignoresValue: true)))
        #expect(machine.lessor.keys(of: LeaseID(1)).isEmpty)

        // Within a transaction, ignore_value and ignore_lease see the results of earlier operations.
        let txn = TxnOperation(success: [
            .put(PutOperation(key: "a", value: "three", lease: 1)),
            .txn(TxnOperation(success: [.put(PutOperation(key: "a", ignoresValue: true, ignoresLease: true))])),
        ])
        try machine.respond(.txn(txn))
        let twice = ModelRecord(create: 2, mod: 6, version: 6, value: "three", lease: 1).encoded("a")
        #expect(try World.rows(machine.store, at: 0) == [18, UInt8(twice.count)] + twice.array)
    }

    @Test("An entry that fails because of a broken store does not count as applied")
    func broken() throws {
        var options = StoreOptions()
        options.tailBytesMax = 0
        let machine = try Machine(options: options)
        let writer = BackendWriter(store: machine.store, backend: machine.backend)

        try machine.respond(put("a", "1"))
        while try writer.persist() != nil {}
        #expect(machine.backend.corrupt(Revision(main: 2), byte: 3))

        #expect(throws: StoreError.self) {
            try machine.apply(.put(PutOperation(key: "a", value: "2", ignoresLease: true)))
        }

        // The backend may have another turn before the process exits.
        #expect(try writer.persist() == nil)
        #expect(machine.store.appliedIndex == LogIndex(1))
    }
}
