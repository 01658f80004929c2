import MartletWire
import NIOCore
import Synchronization

/// The durations of the requests of one event loop. Each loop has its own, so that no two threads write to the same
/// counters. Any thread may read them.
final class LoopDurations: Sendable {
    /// A histogram for failures, and one for successes.
    fileprivate typealias Pair = (failed: Histogram, succeeded: Histogram)

    /// The methods that etcd measures, with its names for them.
    private static let types: [(method: RPCMethod, name: String)] = [
        (.range, "Range"), (.put, "Put"), (.deleteRange, "DeleteRange"), (.txn, "Txn"), (.compact, "Compaction"),
        (.leaseGrant, "LeaseGrant"), (.leaseRevoke, "LeaseRevoke"), (.alarm, "Alarm"), (.authenticate, "Authenticate"),
        (.authEnable, "AuthEnable"), (.authDisable, "AuthDisable"), (.authStatus, "AuthStatus"),
        (.authUserAdd, "AuthUserAdd"), (.authUserDelete, "AuthUserDelete"),
        (.authUserChangePassword, "AuthUserChangePassword"), (.authUserGrantRole, "AuthUserGrantRole"),
        (.authUserGet, "AuthUserGet"), (.authUserRevokeRole, "AuthUserRevokeRole"), (.authUserList, "AuthUserList"),
        (.authRoleAdd, "AuthRoleAdd"), (.authRoleGrantPermission, "AuthRoleGrantPermission"),
        (.authRoleGet, "AuthRoleGet"), (.authRoleRevokePermission, "AuthRoleRevokePermission"),
        (.authRoleDelete, "AuthRoleDelete"), (.authRoleList, "AuthRoleList"),
    ]

    /// The histograms of each method, indexed by its raw value; nil for a method that is not measured.
    private let requests: [Pair?]
    private let readOnlyTransactions = LoopDurations.requestPair()
    fileprivate let ranges: Pair = (Histogram(first: 0.0001, count: 20), Histogram(first: 0.0001, count: 20))

    fileprivate init() {
        requests = RPCMethod.allCases.map { method in
            Self.types.contains { $0.method == method } ? Self.requestPair() : nil
        }
    }

    private static func requestPair() -> Pair {
        (Histogram(first: 0.001, count: 14), Histogram(first: 0.001, count: 14))
    }

    fileprivate var requestsByType: [(name: String, pair: Pair)] {
        var all = [(name: "ReadonlyTxn", pair: readOnlyTransactions)]
        for (method, name) in Self.types {
            if let pair = requests[method.rawValue] { all.append((name, pair)) }
        }
        return all
    }

    fileprivate var pairs: [Pair] { [ranges] + requestsByType.map(\.pair) }

    func noteRequest(_ method: RPCMethod, isReadOnly: Bool, hasSucceeded: Bool, duration: TimeAmount) {
        guard let pair = isReadOnly ? readOnlyTransactions : requests[method.rawValue] else { return }
        (hasSucceeded ? pair.succeeded : pair.failed).observe(nanoseconds: UInt64(clamping: duration.nanoseconds))
    }

    func noteRange(hasSucceeded: Bool, since start: NIODeadline) {
        let nanoseconds = UInt64(clamping: (NIODeadline.now() - start).nanoseconds)
        (hasSucceeded ? ranges.succeeded : ranges.failed).observe(nanoseconds: nanoseconds)
    }
}

/// The durations of the requests of all event loops. Any thread.
final class CallDurations: MetricsSection {
    private let loops = Mutex<[Int: LoopDurations]>([:])

    /// The durations of the event loop with this index.
    func of(loop index: Int) -> LoopDurations {
        loops.withLock { loops in
            let durations = loops[index] ?? LoopDurations()
            loops[index] = durations
            return durations
        }
    }

    func add(to page: inout MetricsPage) {
        let sum = LoopDurations()
        for loop in loops.withLock({ Array($0.values) }) {
            for (total, part) in zip(sum.pairs, loop.pairs) {
                total.failed.add(part.failed)
                total.succeeded.add(part.succeeded)
            }
        }

        page.histograms(
            "etcd_server_request_duration_seconds", "Durations of requests, by type.",
            sum.requestsByType.flatMap { Self.series($0.pair, ",type=\"\($0.name)\"") })
        page.histograms(
            "etcd_server_range_duration_seconds", "Durations of reading ranges from the store.", Self.series(sum.ranges)
        )
    }

    /// As in etcd, a series exists from its first value on.
    private static func series(_ pair: LoopDurations.Pair, _ labels: String = "") -> [(
        labels: String, value: Histogram
    )] {
        let both = [
            (labels: "success=\"false\"" + labels, value: pair.failed),
            (labels: "success=\"true\"" + labels, value: pair.succeeded),
        ]
        return both.filter { $0.value.bucketCounts.contains { $0 > 0 } }
    }
}
