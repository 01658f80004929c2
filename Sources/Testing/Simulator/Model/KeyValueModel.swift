package import MartletPrimitives
package import MartletStateMachine

/// A change of one key, with the record that it replaced.
package struct Change: Hashable, Sendable {
    /// The new record. For a deletion only its key and mod revision are set.
    package var record: Record
    package var isDelete: Bool
    package var previous: Record?

    package init(record: Record, isDelete: Bool, previous: Record?) {
        self.record = record
        self.isDelete = isDelete
        self.previous = previous
    }
}

/// The expected state of a member after the committed entries. The model is as simple as possible: it keeps every
/// version forever, without index, tail or backend. Source: docs/internals/etcd-behaviour.md, sections 1.1 to 1.4.
package struct KeyValueModel: Sendable {
    package private(set) var revision: Int64 = 1
    package private(set) var compactRevision: Int64 = -1
    /// The changes of every revision from 2 on, in the order of their operations.
    package private(set) var changes: [[Change]] = []
    /// Every version of a key, ascending; a deletion has version 0.
    private var histories: [Bytes: [Record]] = [:]
    /// All keys that ever existed, ascending.
    private var keys: [Bytes] = []
    /// The granted TTL of each lease, seconds.
    package private(set) var leases: [Int64: Int64] = [:]
    /// Sorted by kind, then by member.
    package private(set) var alarms: [Alarm] = []
    /// The members that were removed from the cluster. No alarm can be raised for them.
    private var removedMembers: [MemberID] = []
    private let ttlSecondsMin: Int64

    package init(ttlSecondsMin: Int64 = 2) { self.ttlSecondsMin = ttlSecondsMin }

    // MARK: Reading

    /// The record of `key` at `revision`; nil if the key did not exist.
    package func record(_ key: Bytes, at revision: Int64) -> Record? {
        guard let history = histories[key], let version = history.last(where: { $0.modRevision <= revision }) else {
            return nil
        }
        return version.version == 0 ? nil : version
    }

    /// The records of a range at a revision, sorted by key.
    package func records(_ range: KeyRange, at revision: Int64) -> [Record] {
        if range.end.isEmpty { return record(range.key, at: revision).map { [$0] } ?? [] }
        return keys.filter { range.contains($0) }.compactMap { record($0, at: revision) }
    }

    /// The changes of keys in `range` from revision `first` to `last`, in order.
    package func changes(in range: KeyRange, from first: Int64, through last: Int64) -> [Change] {
        guard max(2, first) <= last else { return [] }

        var found: [Change] = []
        for revision in max(2, first)...last {
            for change in changes[Int(revision) - 2] where range.contains(change.record.key) { found.append(change) }
        }
        return found
    }

    package func keys(ofLease id: Int64) -> [Bytes] {
        keys.filter { record($0, at: revision)?.lease == id }
    }

    // MARK: Applying

    /// Applies one committed request and returns the expected response.
    package mutating func apply(_ request: Request) -> Response {
        switch request {
        case .single(let operation):
            if let refusal = refusal([operation]) { return Response(.refused(refusal), revision: 0) }
            let result = perform([operation])[0]
            return Response(.single(result), revision: revision)
        case .txn(let compares, let success, let failure):
            let succeeded = compares.allSatisfy { holds($0) }
            let operations = succeeded ? success : failure
            if let refusal = refusal(operations) { return Response(.refused(refusal), revision: 0) }
            let results = perform(operations)
            return Response(.txn(succeeded: succeeded, results), revision: revision)
        case .compact(let target):
            if target <= compactRevision { return Response(.refused(.compacted), revision: 0) }
            if target > revision { return Response(.refused(.futureRevision), revision: 0) }
            compactRevision = target
            return Response(.done, revision: revision)
        case .grant(let id, let ttlSeconds):
            if isFull { return Response(.refused(.noSpace), revision: 0) }
            if leases[id] != nil { return Response(.refused(.leaseExists), revision: 0) }
            leases[id] = max(ttlSeconds, ttlSecondsMin)
            return Response(.lease(id: id, ttlSeconds: leases[id]!), revision: revision)
        case .revoke(let id):
            if leases[id] == nil { return Response(.refused(.leaseNotFound), revision: 0) }
            let attached = keys(ofLease: id)
            leases[id] = nil
            _ = perform(attached.map { .delete(KeyRange(key: $0), wantsPrevious: false) })
            return Response(.done, revision: revision)
        case .alarm(let action, let member, let kind): return alarm(action, Alarm(member: member, kind: kind))
        case .access: return Response(.done, revision: revision)
        case .checkpoint, .other: return Response(.done, revision: 0)
        }
    }

    /// True while any member has the alarm NOSPACE. Requests must not grow the store then.
    private var isFull: Bool { alarms.contains { $0.kind == .noSpace } }

    private mutating func alarm(_ action: Int32, _ alarm: Alarm) -> Response {
        var concerned: [Alarm] = []
        switch action {
        case StateMachine.AlarmAction.activate:
            if removedMembers.contains(alarm.member) { break }
            if !alarms.contains(alarm) { alarms.append(alarm) }
            alarms.sort { ($0.kind.rawValue, $0.member) < ($1.kind.rawValue, $1.member) }
            concerned = [alarm]
        case StateMachine.AlarmAction.deactivate:
            // Clearing NOSPACE clears both of its reasons: the quota and the full disk.
            let removed = alarms.filter {
                $0 == alarm || $0.member == alarm.member && $0.kind.apiType == alarm.kind.rawValue
            }
            if !removed.isEmpty { concerned = [alarm] }
            alarms.removeAll { removed.contains($0) }
        default: concerned = alarms.filter { $0.kind == alarm.kind }
        }

        // Clients see both reasons as NOSPACE.
        let shown = concerned.map { Alarm(member: $0.member, kind: $0.kind == .diskFull ? .noSpace : $0.kind) }
        return Response(.alarms(shown), revision: revision)
    }

    /// Removes the alarms of a member that was removed from the cluster.
    package mutating func forget(_ member: MemberID) {
        alarms.removeAll { $0.member == member }
        removedMembers.append(member)
    }

    private func refusal(_ operations: [KeyOperation]) -> RequestError? {
        for case .put(_, _, let lease, _) in operations {
            if isFull { return .noSpace }
            if lease != 0, leases[lease] == nil { return .leaseNotFound }
        }
        return nil
    }

    private func holds(_ compare: Comparison) -> Bool {
        let record = record(compare.key, at: revision)
        let number =
            switch compare.target {
            case .version: record?.version ?? 0
            case .createRevision: record?.createRevision ?? 0
            case .modRevision: record?.modRevision ?? 0
            }
        return number == compare.number
    }

    /// Executes operations. Their changes get the next revision; without changes the revision stays.
    private mutating func perform(_ operations: [KeyOperation]) -> [OperationResult] {
        let next = revision + 1
        var newChanges: [Change] = []
        var results: [OperationResult] = []

        for operation in operations {
            switch operation {
            case .put(let key, let value, let lease, let wantsPrevious):
                let previous = record(key, at: next)
                let record = Record(
                    key: key, value: value, createRevision: previous?.createRevision ?? next, modRevision: next,
                    version: (previous?.version ?? 0) + 1, lease: lease)
                add(record)
                newChanges.append(Change(record: record, isDelete: false, previous: previous))
                results.append(.put(previous: wantsPrevious ? previous : nil))
            case .delete(let range, let wantsPrevious):
                let removed = records(range, at: next)
                for previous in removed {
                    let tombstone = Record(key: previous.key, modRevision: next)
                    add(tombstone)
                    newChanges.append(Change(record: tombstone, isDelete: true, previous: previous))
                }
                results.append(.delete(count: Int64(removed.count), previous: wantsPrevious ? removed : []))
            case .range(let range): results.append(.range(records(range, at: newChanges.isEmpty ? revision : next)))
            }
        }

        if !newChanges.isEmpty {
            revision = next
            changes.append(newChanges)
        }
        return results
    }

    private mutating func add(_ record: Record) {
        if histories[record.key] == nil {
            let position = keys.firstIndex { $0 > record.key } ?? keys.count
            keys.insert(record.key, at: position)
        }
        histories[record.key, default: []].append(record)
    }
}
