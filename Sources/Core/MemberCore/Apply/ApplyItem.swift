package import MartletPrimitives

/// One item of the apply thread's inbox.
package enum ApplyItem: Sendable {
    /// Committed entries, in log order.
    case entries([Entry])
    /// A linearizable read, which waits until `index` is applied.
    case read(context: UInt64, index: LogIndex)
    /// The hashes that `ApplyUpkeep.mustHashCompactions` asked for have been taken.
    case compactionsHashed
}

extension ApplyItem {
    var payloadBytes: Int {
        guard case .entries(let entries) = self else { return 0 }
        return entries.reduce(0) { $0 + $1.payload.count }
    }
}
