import Foundation
import NIOConcurrencyHelpers

/// A change of one key within a revision. A deletion has no value.
struct Change: Hashable, Sendable {
    var key: Data
    var value: Data?
}

/// The requests of the writers and the answers of the server. Any task may use it.
final class Journal: Sendable {
    private struct State {
        /// Acknowledged writes by revision.
        var acknowledged: [Int64: Set<Change>] = [:]
        /// All values that were ever sent. The store may only have values from this set.
        var sent: Set<Data> = []
        var highestRevision: Int64 = 1
        var compactRevision: Int64 = 0
        /// The leases whose grant was acknowledged.
        var granted: Set<Int64> = []
        /// The leases whose revocation was sent.
        var revoking: Set<Int64> = []
        /// The leases whose revocation was acknowledged.
        var revoked: Set<Int64> = []
        var violations: [String] = []
        var nextValue = 0
    }

    private let state = NIOLockedValueBox(State())

    /// A value that is unique among all writes.
    func newValue(writer: Int, filler: Int) -> Data {
        state.withLockedValue { state in
            state.nextValue += 1
            let value = Data("w\(writer)-\(state.nextValue)-".utf8) + Data(repeating: 0x2e, count: filler)
            state.sent.insert(value)
            return value
        }
    }

    func acknowledge(revision: Int64, _ changes: [Change]) {
        state.withLockedValue { state in
            if state.acknowledged.updateValue(Set(changes), forKey: revision) != nil {
                state.violations.append("two writes were acknowledged with revision \(revision)")
            }
            state.highestRevision = max(state.highestRevision, revision)
        }
    }

    func acknowledgeCompaction(_ revision: Int64) {
        state.withLockedValue { $0.compactRevision = max($0.compactRevision, revision) }
    }

    func acknowledgeGrant(_ id: Int64) { state.withLockedValue { _ = $0.granted.insert(id) } }
    func beginRevocation(_ id: Int64) { state.withLockedValue { _ = $0.revoking.insert(id) } }
    func acknowledgeRevocation(_ id: Int64) { state.withLockedValue { _ = $0.revoked.insert(id) } }
    func violation(_ text: String) { state.withLockedValue { $0.violations.append(text) } }

    var highestRevision: Int64 { state.withLockedValue { $0.highestRevision } }
    var compactRevision: Int64 { state.withLockedValue { $0.compactRevision } }
    var violations: [String] { state.withLockedValue { $0.violations } }
    var acknowledgedCount: Int { state.withLockedValue { $0.acknowledged.count } }
    /// The leases that must exist, and those that must not.
    var leases: (present: Set<Int64>, absent: Set<Int64>) {
        state.withLockedValue { ($0.granted.subtracting($0.revoking), $0.revoked) }
    }

    /// A random lease that is not being revoked; nil if there is none.
    func anyLease() -> Int64? { state.withLockedValue { $0.granted.subtracting($0.revoking).randomElement() } }

    func acknowledgedChanges(after revision: Int64) -> [Int64: Set<Change>] {
        state.withLockedValue { $0.acknowledged.filter { $0.key > revision } }
    }

    func wasSent(_ value: Data) -> Bool { state.withLockedValue { $0.sent.contains(value) } }
}
