import Foundation
import MartletEtcdAPI
import NIOConcurrencyHelpers

/// A change of one key. A deletion has no value.
struct Change: Hashable, Sendable {
    var key: String
    var value: String?
    var lease: Int64 = 0
}

/// A row of a response.
struct Row: Hashable, Sendable {
    var key: String
    var value: String
    var modRevision: Int64
    var createRevision: Int64
    var version: Int64
    var lease: Int64

    init(
        key: String, value: String, modRevision: Int64, createRevision: Int64, version: Int64, lease: Int64 = 0
    ) {
        self.key = key
        self.value = value
        self.modRevision = modRevision
        self.createRevision = createRevision
        self.version = version
        self.lease = lease
    }

    init(_ row: Mvccpb_KeyValue) {
        key = String(decoding: row.key, as: UTF8.self)
        value = String(decoding: row.value, as: UTF8.self)
        modRevision = row.modRevision
        createRevision = row.createRevision
        version = row.version
        lease = row.lease
    }
}

/// The rows in a watch event: the new row, which is nil after a deletion, and the previous one.
struct ChangedRows: Hashable, Sendable {
    var row: Row?
    var previous: Row?
}

/// A call as its client saw it. Times are nanoseconds of one clock.
struct Operation: Sendable {
    enum Request: Sendable {
        /// Puts all keys in one revision.
        case put([Change])
        /// Puts the key if its mod revision is `expected`; 0 stands for a missing key.
        case swap(Change, expected: Int64)
        case delete(String)
        /// Reads a range of keys, or one key if `upTo` is nil.
        case read(from: String, upTo: String?, isSerializable: Bool)
        /// Reads an old revision.
        case readPast(from: String, upTo: String?, revision: Int64, isSerializable: Bool)
        case compact(Int64)
    }

    enum Outcome: Sendable {
        case written(Int64)
        /// The call changed nothing, because its comparison failed or there was nothing to delete. It returned these
        /// rows.
        case unchanged(Int64, [Row])
        case read(Int64, [Row])
        case compacted(Int64)
        /// The requested revision was compacted already.
        case tooOld
        /// The call has had no effect and will never have one.
        case refused(String)
        /// The call may have had its effect, or may still have it.
        case unknown(String)
    }

    var member: String
    var begin: UInt64
    var end: UInt64
    var request: Request
    var outcome: Outcome
}

/// A step in the life of a lease, as its client saw it.
struct LeaseStep: Sendable {
    enum Kind: Sendable {
        /// The client requested the lease. The acknowledgement is a separate step.
        case asked
        /// A grant or a renewal with this TTL was acknowledged.
        case alive(seconds: Int64)
        /// The client requested the revocation.
        case revoking
        /// A member said that the lease does not exist.
        case missing(String)
    }

    var id: Int64
    /// The start time of the call, in nanoseconds.
    var begin: UInt64
    var end: UInt64
    var kind: Kind
}

/// The first response to a watch that started at an old revision.
struct WatchStart: Sendable {
    enum Outcome: Sendable {
        case events(first: Int64)
        case compacted(Int64)
    }

    var watcher: String
    /// The requested first revision.
    var revision: Int64
    /// The newest compaction that the member had certainly applied before the watch began; 0 for none.
    var floor: Int64
    var end: UInt64
    var outcome: Outcome
}

/// All calls of all clients, and all events of their watches. Any task may use it.
final class History: Sendable {
    private struct State {
        var operations: [Operation] = []
        /// The changes that watches delivered, by revision and in order.
        var events: [Int64: [Change]] = [:]
        var rows: [Int64: [ChangedRows]] = [:]
        /// The time when a watch first delivered each revision.
        var seen: [Int64: UInt64] = [:]
        var leases: [LeaseStep] = []
        var watchStarts: [WatchStart] = []
        var violations: [String] = []
        var nextValue = 0
        var newest: Int64 = 1
    }

    private let state = NIOLockedValueBox(State())

    func newValue(client: Int) -> String {
        state.withLockedValue { state in
            state.nextValue += 1
            return "c\(client)-\(state.nextValue)"
        }
    }

    /// A lease ID that is unique in this history.
    func newLease() -> Int64 {
        state.withLockedValue { state in
            state.nextValue += 1
            return Int64(1_000_000 + state.nextValue)
        }
    }

    func note(_ operation: Operation) {
        state.withLockedValue { state in
            state.operations.append(operation)
            if let revision = operation.revision { state.newest = max(state.newest, revision) }
        }
    }

    func note(_ step: LeaseStep) { state.withLockedValue { $0.leases.append(step) } }

    func note(_ start: WatchStart) { state.withLockedValue { $0.watchStarts.append(start) } }

    func violation(_ text: String) { state.withLockedValue { $0.violations.append(text) } }

    /// Records the changes that a watch delivered for a revision. All watches must deliver the same changes.
    ///
    /// - Parameter rows: the rows of each change; empty if they were not recorded.
    func watched(
        _ revision: Int64, _ changes: [Change], _ rows: [ChangedRows] = [], by watcher: String, at time: UInt64 = .max
    ) {
        state.withLockedValue { state in
            state.seen[revision] = min(time, state.seen[revision] ?? .max)
            state.newest = max(state.newest, revision)
            if !rows.isEmpty { state.rows[revision] = state.rows[revision] ?? rows }

            if let known = state.events[revision] {
                let rowsDiffer = !rows.isEmpty && state.rows[revision] != rows
                if known != changes || rowsDiffer {
                    state.violations.append(
                        "revision \(revision): \(watcher) shows \(changes) \(rows), others \(known) "
                            + "\(state.rows[revision] ?? [])")
                }
            } else {
                state.events[revision] = changes
            }
        }
    }

    var operations: [Operation] { state.withLockedValue { $0.operations } }
    /// The number of operations whose outcome is known.
    var answeredCount: Int { operations.count { if case .unknown = $0.outcome { false } else { true } } }
    var events: [Int64: [Change]] { state.withLockedValue { $0.events } }
    var rows: [Int64: [ChangedRows]] { state.withLockedValue { $0.rows } }
    var seen: [Int64: UInt64] { state.withLockedValue { $0.seen } }
    var leases: [LeaseStep] { state.withLockedValue { $0.leases } }
    var watchStarts: [WatchStart] { state.withLockedValue { $0.watchStarts } }
    var violations: [String] { state.withLockedValue { $0.violations } }
    /// The newest revision that any client has seen.
    var newest: Int64 { state.withLockedValue { $0.newest } }
}

extension Operation {
    /// The member's revision at the time of its response.
    var revision: Int64? {
        switch outcome {
        case .written(let revision), .unchanged(let revision, _), .read(let revision, _), .compacted(let revision):
            revision
        case .tooOld, .refused, .unknown: nil
        }
    }

    /// True if the call may read an old state.
    var isSerializable: Bool {
        switch request {
        case .read(_, _, let isSerializable), .readPast(_, _, _, let isSerializable): isSerializable
        case .put, .swap, .delete, .compact: false
        }
    }
}
