import MartletLeasing
import MartletMVCC
import MartletPrimitives
import MartletStateMachine
import MartletWire
import Synchronization

/// Applies the end of a damaged log to a salvaged store.
///
/// During the replay, a key whose value is lost has a *placeholder* with the right revisions. Later transactions on the
/// key therefore take their original branch, and often write it again. At the end, each remaining placeholder is
/// replaced with the key's last known value.
struct SalvageReplay {
    private static let commitBytes = 8 << 20

    private let backend: any Backend
    private let store: Store
    private let machine: StateMachine
    private let placeholder: Bytes
    /// The keys that have had a placeholder, and their last known values.
    private var fallbacks: [Bytes: Bytes?]
    private var uncertain: Set<Bytes>
    /// True once writes are missing, so that a transaction may take another branch than it originally did.
    var lacksWrites = false
    /// True if leases, users or roles are missing, so that a request may be refused that originally succeeded.
    var lacksMeta = false

    init(_ backend: any Backend, placeholder: Bytes, fallbacks: [Bytes: Bytes?], uncertain: Set<Bytes>) throws {
        self.backend = backend
        self.placeholder = placeholder
        self.fallbacks = fallbacks
        self.uncertain = uncertain
        store = try Store.open(backend: backend)
        machine = try StateMachine(
            store: store, lessor: Lessor(), identity: StateMachine.Identity(clusterID: 0, memberID: .none))
    }

    var memberCount: Int { machine.published.withLock { $0.members.count } }

    /// Applies the next entry. Changes of members are left out, because the restored cluster has its own.
    mutating func apply(_ entry: Entry) throws {
        let writes = LoggedWrites(entry)
        let comparesLostValue = try writes.comparedKeys.contains {
            try uncertain.contains($0) || current($0)?.value == placeholder
        }
        let outcome = try applyNextEntry(entry.kind == .normal ? entry.payload : Bytes())

        if case .refused = outcome {
            if lacksMeta || lacksWrites { uncertain.formUnion(writes.keys) }
        } else if writes.isConditional {
            if lacksWrites || comparesLostValue { uncertain.formUnion(writes.keys) }
        } else {
            uncertain.subtract(writes.puts.map(\.key))
        }
    }

    /// Stands in for an entry that is lost. The keys that its damaged bytes name get placeholders.
    mutating func skip(_ damaged: Entry?) throws {
        lacksWrites = true
        var changes: [(key: Bytes, value: Bytes?)] = []
        for key in Set(damaged.map { LoggedWrites($0).keys } ?? []).sorted() where !key.isEmpty {
            let value = try current(key)?.value
            if value != placeholder { fallbacks.updateValue(value, forKey: key) }
            changes.append((key, placeholder))
        }
        try write(changes)
    }

    /// Replaces the placeholders, persists the store, and completes the report.
    mutating func finish(_ report: inout SalvageReport) throws {
        for key in uncertain { report.fates[key] = .uncertain }

        var changes: [(key: Bytes, value: Bytes?)] = []
        for (key, value) in fallbacks.sorted(by: { $0.key < $1.key }) where try current(key)?.value == placeholder {
            report.fates[key] = value == nil ? .lost : .older
            changes.append((key, value))
        }

        try write(changes)
        try persist()
        report.keyCount = store.numbers().keys
    }

    private func current(_ key: Bytes) throws -> (value: Bytes, lease: LeaseID)? {
        try store.write { transaction in
            try key.withUnsafeBytes { key in
                try transaction.withCurrentRecord(key) { $0.map { (Bytes(copying: $0.value), LeaseID($0.lease)) } }
            }
        }
    }

    /// Puts or deletes keys as one entry. They keep their leases.
    private func write(_ changes: [(key: Bytes, value: Bytes?)]) throws {
        let leases = try changes.map { try current($0.key)?.lease ?? .none }
        try store.write { transaction in
            for ((key, value), lease) in zip(changes, leases) {
                try key.withUnsafeBytes { key in
                    guard let value else {
                        _ = try transaction.deleteRange(key: key, end: UnsafeRawBufferPointer(start: nil, count: 0))
                        return
                    }
                    _ = try value.withUnsafeBytes { try transaction.put(key: key, value: $0, lease: lease) }
                }
            }
        }

        _ = try applyNextEntry(Bytes())
    }

    private func applyNextEntry(_ payload: Bytes) throws -> ApplyOutcome {
        let applied = try machine.apply(
            index: store.appliedIndex.advanced(by: 1), term: store.appliedTerm, payload: payload, now: 0)
        if store.isTailFull { try persist() }
        return applied.outcome
    }

    private func persist() throws {
        while let batch = store.nextBatch(maxBytes: Self.commitBytes) {
            try backend.commit(batch)
            store.persisted(batch)
        }
    }
}
