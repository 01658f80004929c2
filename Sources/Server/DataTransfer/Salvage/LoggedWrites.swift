import MartletPrimitives
import MartletWire

/// The keys that a log entry may write. The branches of a transaction all count.
struct LoggedWrites {
    struct Put {
        let key: Bytes
        let value: Bytes
        /// Nil if the put keeps the key's lease.
        let lease: LeaseID?
    }

    private(set) var puts: [Put] = []
    /// The keys of the puts that keep the current value. They are not in `puts`.
    private(set) var keysWithKeptValue: [Bytes] = []
    /// The keys of all puts and deletions. A range is named by its first key.
    private(set) var keys: [Bytes] = []
    /// The keys whose values decide which branch runs.
    private(set) var comparedKeys: [Bytes] = []
    private(set) var isConditional = false

    /// Keeps what it has read if the entry cannot be decoded.
    init(_ entry: Entry) {
        guard entry.kind == .normal else { return }
        entry.payload.withUnsafeBytes { bytes in
            switch (try? InternalRaftRequestView(decoding: bytes))?.body {
            case .put(let body): if let put = try? PutRequestView(decoding: body) { add(.put(put)) }
            case .deleteRange(let body):
                if let deletion = try? DeleteRangeRequestView(decoding: body) { add(.deleteRange(deletion)) }
            case .txn(let body): if let transaction = try? TxnRequestView(decoding: body) { add(.txn(transaction)) }
            default: break
            }
        }
    }

    private mutating func add(_ operation: RequestOpView) {
        switch operation {
        case .put(let put):
            let key = Bytes(copying: put.key)
            keys.append(key)
            if put.ignoreValue {
                keysWithKeptValue.append(key)
            } else {
                let lease: LeaseID? = put.ignoreLease ? nil : LeaseID(put.lease)
                puts.append(Put(key: key, value: Bytes(copying: put.value), lease: lease))
            }
        case .deleteRange(let deletion): keys.append(Bytes(copying: deletion.key))
        case .txn(let transaction):
            isConditional = isConditional || !transaction.compare.isEmpty
            comparedKeys += transaction.compare.filter { $0.value != nil }.map { Bytes(copying: $0.key) }
            for operation in transaction.success + transaction.failure { add(operation) }
        case .range, .empty: break
        }
    }
}
