// StateMachine: applies committed requests, one after another, to the store, the leases, the alarms, the members, and
// the users and roles.
//
// Owner: the apply thread. Event loops read `published`, `auth`, the store and the lessor, which are thread-safe.
//
// Invariants:
// - Entries are applied in log order, without gaps. The same entries give the same state on every member.
// - Every change of leases, alarms, members, users and roles is in the same store transaction as the entry that caused
//   it.
// - A refused request changes nothing, because it is refused before its first change. The exception is a member with a
//   CORRUPT alarm, which applies writes and then reports a timeout.

package import MartletAuth
package import MartletLeasing
package import MartletMVCC
package import MartletPrimitives
import MartletWire
package import Synchronization

/// The outcome of a request.
package enum ApplyOutcome: Sendable {
    /// The encoded response message.
    case response(Bytes)
    /// A response with rows that have not been read yet. The member that received the request reads them.
    case deferred(DeferredResponse)
    case refused(RequestError)
    /// The entry has no request, so nobody waits for a response.
    case nothing
}

/// The result of an applied entry.
package struct Applied: Sendable {
    /// The ID of the request; 0 if it has none.
    package let requestID: UInt64
    package let outcome: ApplyOutcome

    package init(requestID: UInt64, outcome: ApplyOutcome) {
        self.requestID = requestID
        self.outcome = outcome
    }
}

/// The reason why a request was not completed: it was refused, or the store is broken and the process must stop.
enum ApplyFailure: StoreFailure {
    case refused(RequestError)
    case broken(StoreError)

    var breaksStore: Bool { if case .broken = self { true } else { false } }
}

/// The alarms and members, as event loops see them.
package struct PublishedState: Sendable {
    package var alarms: [Alarm] = []
    /// The members in ascending order of ID.
    package var members: [ClusterMember] = []
    /// The IDs of removed members, ascending. They are never used again.
    package var removed: [MemberID] = []
    /// See `MetaKeys.downgrade`.
    package var downgradeTarget: String?
    /// The two voters that are recorded as committing every entry together; see `LogRecord.pair`.
    package var recordedPair: Bytes?

    package var table: MemberTable { MemberTable(members: members, removed: removed) }

    /// Returns whether a CORRUPT alarm applies to `member`. That member then refuses its clients, and the others
    /// continue. An alarm for an unknown member, such as 0, applies to all members.
    package func isCorrupt(_ member: MemberID) -> Bool {
        alarms.contains { $0.kind == .corrupt && ($0.member == member || isUnknown($0.member)) }
    }

    private func isUnknown(_ member: MemberID) -> Bool {
        !members.contains { $0.id == member } && !removed.contains(member)
    }
}

extension PublishedState {
    fileprivate init(_ alarms: AlarmTable, _ table: MemberTable, _ store: Store) {
        self.init(
            alarms: alarms.active, members: table.members, removed: table.removed,
            downgradeTarget: store.meta(MetaKeys.downgrade).map { String(decoding: $0.array, as: UTF8.self) },
            recordedPair: store.meta(MetaKeys.pair))
    }
}

/// Applies requests. The head of this file describes the owner and the invariants.
package final class StateMachine: Sendable {
    package struct Identity: Sendable {
        package let clusterID: UInt64
        package let memberID: MemberID

        package init(clusterID: UInt64, memberID: MemberID) {
            self.clusterID = clusterID
            self.memberID = memberID
        }
    }

    package let store: Store
    package let lessor: Lessor
    /// Users, roles and tokens for other threads. Any thread.
    package let auth: PublishedAuth
    package let identity: Identity
    /// A copy of the alarms and members for other threads. Updated when they change.
    package let published: Mutex<PublishedState>
    /// A copy of the terms of the applied entries. A term appears here before the store shows its first entry as
    /// applied. Any thread.
    package let publishedTerms: Mutex<TermHistory>
    /// Hashes of the state at some applied indexes, for comparison with other members. Any thread.
    package let hashes: StateHashes
    /// Counts the operations that were executed. Any thread.
    package let operations = OperationCounts()
    /// True if the alarm NOSPACE refuses entries that are in the log already. All members must agree on that. It is
    /// false only for a volatile store, which has no peers, and where `RenewalRoom` decides what enters the log.
    private let enforcesNoSpace: Bool

    // Only the apply thread uses these variables, which makes the unchecked access safe.
    nonisolated(unsafe) var alarms: AlarmTable
    nonisolated(unsafe) var table: MemberTable
    nonisolated(unsafe) var authorizer: Authorizer
    nonisolated(unsafe) var term = Term.zero
    nonisolated(unsafe) private var terms: TermHistory
    /// The operations of the current store transaction.
    nonisolated(unsafe) var tally = OperationTally()
    /// True if a CORRUPT alarm applies to this member: its state differs from that of the others.
    nonisolated(unsafe) private var isCorrupt = false
    /// True if no request has been applied since the cluster was bootstrapped.
    nonisolated(unsafe) private var awaitsFirstRequest: Bool

    /// The cluster's bootstrap ID (`MetaKeys.bootstrap`); 0 while it is unknown. Any thread.
    package let bootstrap: Atomic<UInt64>

    var refusesGrowth: Bool { enforcesNoSpace && alarms.contains(.noSpace) }

    /// Restores leases, alarms, members, users and roles from the store.
    ///
    /// - Throws: `StateMachineError` if a stored record cannot be read.
    package init(
        store: Store, lessor: Lessor, identity: Identity, hashStride: UInt64 = StateHashes.strideDefault,
        enforcesNoSpace: Bool = true
    ) throws(StateMachineError) {
        hashes = StateHashes(stride: hashStride)
        // The stored state can be compared with that of other members before anything is applied.
        if store.appliedIndex > .zero { hashes.note(index: store.appliedIndex, hash: store.stateHash) }

        let stored = Self.bootstrap(in: store)
        bootstrap = Atomic(stored ?? 0)
        awaitsFirstRequest = stored == 0

        let storedTerms = store.meta(MetaKeys.terms).flatMap(TermHistory.init) ?? TermHistory()
        terms = storedTerms
        publishedTerms = Mutex(storedTerms)

        self.store = store
        self.lessor = lessor
        self.enforcesNoSpace = enforcesNoSpace
        self.identity = identity
        alarms = AlarmTable(store: store)
        table = try Self.members(in: store)

        let users = try Self.authTable(in: store)
        authorizer = Authorizer(users)
        auth = PublishedAuth(users)

        do {
            try lessor.restore(store.metaEntries(prefix: MetaKeys.leasePrefix).map(\.value))
        } catch {
            throw .unreadable(key: MetaKeys.leasePrefix, detail: "\(error)")
        }

        let state = PublishedState(alarms, table, store)
        isCorrupt = state.isCorrupt(identity.memberID)
        published = Mutex(state)

        do {
            try store.forEachLeasedKey { key, lease in
                // Ignore a key whose lease does not exist. Revoking a lease deletes its keys, so this can only happen
                // if the store has lost an entry, and recovery refuses such a store.
                try? lessor.attach(key: Bytes(copying: key), to: lease)
            }
        } catch {
            throw .store(error)
        }
    }

    /// The value of `MetaKeys.bootstrap` in the store; nil if an earlier version bootstrapped the cluster.
    package static func bootstrap(in store: Store) -> UInt64? {
        store.meta(MetaKeys.bootstrap).flatMap(MetaKeys.parseBigEndian)
    }

    /// The ID of the request in an entry; 0 if there is none.
    package static func requestID(in payload: Bytes) -> UInt64 {
        payload.withUnsafeBytes { (try? InternalRaftRequestView(decoding: $0))?.id ?? 0 }
    }

    /// Reads the member table from the store.
    ///
    /// - Throws: `.unreadable`.
    package static func members(in store: Store) throws(StateMachineError) -> MemberTable {
        var members: [ClusterMember] = []
        for (key, value) in store.metaEntries(prefix: MetaKeys.memberPrefix) {
            do {
                members.append(try MemberCodec.decode(value))
            } catch {
                throw .unreadable(key: key, detail: "\(error)")
            }
        }

        var removed: [MemberID] = []
        for (key, _) in store.metaEntries(prefix: MetaKeys.removedPrefix) {
            guard let id = MetaKeys.parseRemoved(key) else {
                throw .unreadable(key: key, detail: "its key contains no member ID")
            }
            removed.append(id)
        }

        return MemberTable(members: members, removed: removed)
    }

    /// The header of a response, with the term of the last applied entry.
    func header(revision: Int64) -> ResponseHeader {
        ResponseHeader(
            clusterID: identity.clusterID, memberID: identity.memberID.rawValue, revision: revision,
            raftTerm: term.rawValue)
    }

    /// Applies one committed entry. Entries must come in log order, without gaps.
    ///
    /// - Parameter now: Monotonic time in nanoseconds, for the deadlines of leases and of simple tokens.
    /// - Throws: An error after which the store cannot be trusted. The process must stop.
    package func apply(index: LogIndex, term: Term, payload: Bytes, now: UInt64) throws(StoreError) -> Applied {
        invariant(
            index.rawValue == store.appliedIndex.rawValue + 1, "entry \(index) does not follow \(store.appliedIndex)")

        self.term = term
        let result = try apply(payload, now: now)

        if awaitsFirstRequest, result.requestID != 0 {
            awaitsFirstRequest = false
            store.setMeta(MetaKeys.bootstrap, Bytes(MetaKeys.bigEndian(result.requestID)))
            bootstrap.store(result.requestID, ordering: .releasing)
        } else if awaitsFirstRequest, !payload.isEmpty {
            // Entries from etcd's log have no request ID. Each member has applied a different part of them, so hashes
            // can only be compared from the first request of this cluster on.
            store.restartStateHash()
        }

        // An error skips this call, because an entry that was applied partly must not be persisted as applied.
        close(index: index, term: term)
        return result
    }

    /// Marks the end of an entry's effects.
    func close(index: LogIndex, term: Term) {
        if term != terms.lastTerm {
            terms.append(EntryID(term: term, index: index))
            store.setMeta(MetaKeys.terms, terms.encoded)
            publishedTerms.withLock { $0 = terms }
        }

        store.entryApplied(index: index, term: term)
        hashes.note(index: index, hash: store.stateHash)
    }

    private func apply(_ payload: Bytes, now: UInt64) throws(StoreError) -> Applied {
        guard !payload.isEmpty else { return Applied(requestID: 0, outcome: .nothing) }

        return try payload.withUnsafeBytes { (bytes) throws(StoreError) -> Applied in
            var requestID: UInt64 = 0
            var hidesOutcome = false
            do throws(ApplyFailure) {
                let request = try decoding { () throws(WireError) in try InternalRaftRequestView(decoding: bytes) }
                requestID = request.id

                // A corrupt member applies all requests, but must not respond from its wrong state. It reports a
                // timeout, which tells the client that the outcome is unknown.
                hidesOutcome = isCorrupt && request.body.dependsOnStore

                let caller = Caller(name: Bytes(copying: request.userName), revision: request.authRevision)
                if authorizer.table.isEnabled { try authorize(request.body, by: caller) }

                let response = try dispatch(request.body, by: caller, now: now)
                return Applied(requestID: requestID, outcome: hidesOutcome ? .refused(.timeout) : response)
            } catch {
                switch error {
                case .refused(let reason):
                    return Applied(requestID: requestID, outcome: .refused(hidesOutcome ? .timeout : reason))
                case .broken(let reason): throw reason
                }
            }
        }
    }

    private func dispatch(
        _ body: InternalRaftRequestView.Body, by caller: Caller, now: UInt64
    ) throws(ApplyFailure) -> ApplyOutcome {
        switch body {
        case .put(let bytes): return try put(bytes)
        case .deleteRange(let bytes): return try deleteRange(bytes)
        case .txn(let bytes): return try txn(bytes)
        case .compaction(let bytes): return .response(try compact(bytes))
        case .leaseGrant(let bytes): return .response(try leaseGrant(bytes, now: now))
        case .leaseRevoke(let bytes): return .response(try leaseRevoke(bytes))
        case .leaseCheckpoint(let bytes): return .response(try leaseCheckpoint(bytes))
        case .alarm(let bytes): return .response(try alarm(bytes))
        case .clusterMemberAttrSet(let bytes): return .response(try memberAttributes(bytes))
        case .downgradeInfoSet(let bytes): return .response(try downgrade(bytes))
        case .clusterVersionSet: return .response(Bytes())
        case .other(let fieldNumber, let bytes):
            return .response(try changeAuth(fieldNumber, bytes, by: caller, now: now))
        case .none, .range: throw .refused(.malformed)
        }
    }

    /// Publishes alarms and members to other threads.
    func publish() {
        let state = PublishedState(alarms, table, store)
        isCorrupt = state.isCorrupt(identity.memberID)
        published.withLock { $0 = state }
    }
}

extension InternalRaftRequestView.Body {
    /// True if the response depends on the contents of the store or the lessor.
    fileprivate var dependsOnStore: Bool {
        switch self {
        case .put, .deleteRange, .txn, .compaction, .leaseGrant, .leaseRevoke: true
        default: false
        }
    }
}

/// An error that prevents the state machine from starting.
package enum StateMachineError: Error, CustomStringConvertible {
    case unreadable(key: Bytes, detail: String)
    case store(StoreError)

    package var description: String {
        switch self {
        case .unreadable(let key, let detail): "the store's meta record \(key) cannot be read: \(detail)"
        case .store(let error): "\(error)"
        }
    }
}

/// Decodes a part of a request. Admission has checked client requests before, so an error means that the bytes have
/// another origin. The request is refused.
func decoding<T>(_ body: () throws(WireError) -> T) throws(ApplyFailure) -> T {
    do throws(WireError) {
        return try body()
    } catch {
        throw .refused(.malformed)
    }
}

/// Runs a store call. Converts its errors into refusals, or into `.broken` if the store has failed.
func storing<T: ~Copyable>(_ body: () throws(StoreError) -> T) throws(ApplyFailure) -> T {
    do throws(StoreError) {
        return try body()
    } catch {
        switch error {
        case .compacted: throw .refused(.compacted)
        case .futureRevision: throw .refused(.futureRevision)
        default: throw .broken(error)
        }
    }
}
