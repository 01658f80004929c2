import MartletMVCC
import MartletPrimitives
package import MartletWire

/// Transactions. They run in three steps: decide which branches run, check all their operations, and execute them.
/// Nothing changes before every check has passed. As in etcd, all compares see the state before the transaction.
extension StateMachine {
    func txn(_ bytes: UnsafeRawBufferPointer) throws(ApplyFailure) -> ApplyOutcome {
        let request = try decoding { () throws(WireError) in try TxnRequestView(decoding: bytes) }

        defer { closeTally() }
        return try store.write { (transaction) throws(ApplyFailure) -> ApplyOutcome in
            var path = TxnPath()
            try decide(request, in: &transaction, path: &path)

            path.rewind()
            try check(request, in: &transaction, path: &path)
            path.rewind()

            // If the request can write, etcd evaluates the comparisons and checks in a separate transaction, which it
            // counts in its metrics.
            if request.mayWrite { closeTally() }

            var builder = ResponseBuilder()
            try execute(request, in: &transaction, path: &path, &builder)
            return builder.finish(header: header(revision: transaction.readRevision), in: store)
        }
    }

    /// Evaluates the compares of a transaction and of the nested ones in the branch that will run.
    private func decide(
        _ request: TxnRequestView, in transaction: inout WriteTransaction, path: inout TxnPath
    ) throws(ApplyFailure) {
        var succeeded = true
        for compare in request.compare where succeeded {
            tally.ranges += 1
            do throws(StoreError) {
                succeeded = try compare.holds(in: transaction)
            } catch {
                throw .broken(error)
            }
        }
        path.record(succeeded)

        for operation in succeeded ? request.success : request.failure {
            if case .txn(let nested) = operation {
                try decide(nested, in: &transaction, path: &path)
            }
        }
    }

    private func check(
        _ request: TxnRequestView, in transaction: inout WriteTransaction, path: inout TxnPath
    ) throws(ApplyFailure) {
        let succeeded = path.next()
        for operation in succeeded ? request.success : request.failure {
            switch operation {
            case .range(let range): try check(range, in: transaction)
            case .put(let put):
                if refusesGrowth, !SpaceQuota.isCompactionMark(put) { throw .refused(.noSpace) }
                if put.ignoreValue || put.ignoreLease { tally.ranges += 1 }
                try check(put, in: &transaction)
            case .txn(let nested): try check(nested, in: &transaction, path: &path)
            case .deleteRange, .empty: break
            }
        }
    }

    private func check(_ range: RangeRequestView, in transaction: borrowing WriteTransaction) throws(ApplyFailure) {
        if range.revision == 0 { return }
        if range.revision > transaction.readRevision { throw .refused(.futureRevision) }
        if range.revision < store.compactRevision { throw .refused(.compacted) }
    }

    /// Executes a transaction and adds its response, except for the header. The response of each range, put and delete
    /// has a header with only a revision: that of this transaction once it has changed anything, and the previous one
    /// before. The response of a nested transaction has an empty header. Source: etcd.
    private func execute(
        _ request: TxnRequestView, in transaction: inout WriteTransaction, path: inout TxnPath,
        _ builder: inout ResponseBuilder
    ) throws(ApplyFailure) {
        let succeeded = path.next()
        builder.bool(2, succeeded)

        for operation in succeeded ? request.success : request.failure {
            switch operation {
            case .range(let range):
                tally.ranges += 1
                let header = ResponseHeader(revision: transaction.readRevision)
                let rows = DeferredRows(range, in: transaction)
                builder.operation(ResponseOpField.range, RangeResponse(header: header), rows)
            case .put(let put):
                let previous = try self.put(put, in: &transaction)
                let header = ResponseHeader(revision: transaction.readRevision)
                builder.operation(ResponseOpField.put, PutResponse(header: header), previous)
            case .deleteRange(let delete):
                let (deleted, previous) = try deleteRange(delete, in: &transaction)
                let header = ResponseHeader(revision: transaction.readRevision)
                let response = DeleteRangeResponse(header: header, deleted: deleted)
                builder.operation(ResponseOpField.deleteRange, response, previous)
            case .txn(let nested):
                try builder.operation(ResponseOpField.txn) { (builder) throws(ApplyFailure) in
                    builder.message(1, ResponseHeader())
                    try execute(nested, in: &transaction, path: &path, &builder)
                }
            case .empty: break
            }
        }
    }
}

extension TxnRequestView {
    /// True if any branch, including those of nested transactions, has a put or a delete.
    fileprivate var mayWrite: Bool {
        func mayWrite(_ operation: RequestOpView) -> Bool {
            switch operation {
            case .put, .deleteRange: true
            case .txn(let nested): nested.mayWrite
            case .range, .empty: false
            }
        }

        return success.contains(where: mayWrite) || failure.contains(where: mayWrite)
    }
}

/// The branches that a transaction and its nested transactions take, in the order of execution.
struct TxnPath {
    /// The outermost branch is kept apart, so that a transaction without nested ones needs no array.
    private var outermost: Bool?
    private var nested: [Bool] = []
    private var position = 0

    mutating func record(_ succeeded: Bool) {
        if outermost == nil { outermost = succeeded } else { nested.append(succeeded) }
    }

    mutating func next() -> Bool {
        defer { position += 1 }
        if position == 0, let outermost { return outermost }
        return nested[position - 1]
    }

    mutating func rewind() { position = 0 }
}

extension CompareView {
    /// True if the comparison needs the stored record of a key, because the index lacks the compared field.
    package var readsRecords: Bool { target == CompareTarget.value || target == CompareTarget.lease }

    /// Returns whether the comparison holds for its key, or for every key of its range. A key that does not exist
    /// compares as all zeros, except that a VALUE comparison with it never holds.
    func holds(in transaction: borrowing WriteTransaction) throws(StoreError) -> Bool {
        if rangeEnd.count == 0 { return try holds(forKey: key, transaction.current(key), in: transaction) }

        var hasKeys = false
        var isMet = true
        var failure: StoreError?
        transaction.forEachCurrent(key: key, end: rangeEnd) { key, version in
            hasKeys = true
            do throws(StoreError) {
                isMet = try holds(forKey: key, version, in: transaction)
            } catch {
                failure = error
                isMet = false
            }
            return isMet
        }

        if let failure { throw failure }
        return hasKeys ? isMet : matches(existing: nil)
    }

    private func holds(
        forKey key: UnsafeRawBufferPointer, _ version: CurrentVersion?, in transaction: borrowing WriteTransaction
    ) throws(StoreError) -> Bool {
        if readsRecords {
            return try transaction.withCurrentRecord(key, matches(existing:))
        }

        var view = KeyValueView()
        if let version {
            view.createRevision = version.createRevision
            view.modRevision = version.modRevision
            view.version = version.version
        }
        return matches(view)
    }

    /// Compares a record that may not exist.
    func matches(existing record: KeyValueView?) -> Bool {
        guard let record else { return target != CompareTarget.value && matches(KeyValueView()) }
        return matches(record)
    }

    private func matches(_ record: KeyValueView) -> Bool {
        let order: Int
        switch target {
        case CompareTarget.version: order = Self.order(record.version, version)
        case CompareTarget.create: order = Self.order(record.createRevision, createRevision)
        case CompareTarget.mod: order = Self.order(record.modRevision, modRevision)
        case CompareTarget.value:
            order = compareBytes(record.value, value ?? UnsafeRawBufferPointer(start: nil, count: 0))
        case CompareTarget.lease: order = Self.order(record.lease, lease)
        default: order = 0
        }

        return switch result {
        case CompareResult.equal: order == 0
        case CompareResult.greater: order > 0
        case CompareResult.less: order < 0
        case CompareResult.notEqual: order != 0
        default: true
        }
    }

    private static func order(_ a: Int64, _ b: Int64) -> Int {
        if a == b { return 0 }
        return a < b ? -1 : 1
    }
}

/// `etcdserverpb.Compare.CompareResult`.
private enum CompareResult {
    static let equal: Int32 = 0
    static let greater: Int32 = 1
    static let less: Int32 = 2
    static let notEqual: Int32 = 3
}

/// `etcdserverpb.Compare.CompareTarget`.
enum CompareTarget {
    static let version: Int32 = 0
    static let create: Int32 = 1
    static let mod: Int32 = 2
    static let value: Int32 = 3
    static let lease: Int32 = 4
}
