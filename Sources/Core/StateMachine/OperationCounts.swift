package import Synchronization

/// Counts operations on keys since the start of the process, as etcd does. Every store transaction adds its ranges,
/// puts and deletes. It also counts as a transaction if it has more than one of them. The apply thread adds; any thread
/// reads.
package final class OperationCounts: Sendable {
    package let ranges = Atomic<Int>(0)
    package let puts = Atomic<Int>(0)
    package let deletes = Atomic<Int>(0)
    package let transactions = Atomic<Int>(0)
    /// The total size of keys and values that were put.
    package let putBytes = Atomic<Int>(0)

    func add(_ tally: OperationTally) {
        if tally.ranges > 0 { ranges.add(tally.ranges, ordering: .relaxed) }
        if tally.puts > 0 { puts.add(tally.puts, ordering: .relaxed) }
        if tally.deletes > 0 { deletes.add(tally.deletes, ordering: .relaxed) }
        if tally.putBytes > 0 { putBytes.add(tally.putBytes, ordering: .relaxed) }
        if tally.ranges + tally.puts + tally.deletes > 1 { transactions.add(1, ordering: .relaxed) }
    }
}

/// The operations of one store transaction.
struct OperationTally {
    var ranges = 0
    var puts = 0
    var deletes = 0
    var putBytes = 0
}

extension StateMachine {
    /// Adds the operations of the current store transaction to the counters.
    func closeTally() {
        operations.add(tally)
        tally = OperationTally()
    }
}
