import MartletLeasing
import MartletMVCC
import MartletPrimitives
import MartletWire

/// Puts, deletes and compaction.
extension StateMachine {
    func put(_ bytes: UnsafeRawBufferPointer) throws(ApplyFailure) -> ApplyOutcome {
        let request = try decoding { () throws(WireError) in try PutRequestView(decoding: bytes) }
        if refusesGrowth, !SpaceQuota.isCompactionMark(request) { throw .refused(.noSpace) }

        defer { closeTally() }
        return try store.write { (transaction) throws(ApplyFailure) -> ApplyOutcome in
            do throws(ApplyFailure) {
                try check(request, in: &transaction)
            } catch {
                // Like etcd, count the lookup of a missing key as a range.
                if case .refused(.keyNotFound) = error { tally.ranges += 1 }
                throw error
            }

            let previous = try put(request, in: &transaction)
            let response = PutResponse(header: header(revision: transaction.readRevision))
            guard let previous else { return .response(response.encoded()) }

            var builder = ResponseBuilder()
            builder.add(previous)
            return builder.finish(header: response.header, in: store)
        }
    }

    /// Checks a put before the transaction changes anything. Source: etcd 3.7's order of checks.
    func check(_ request: PutRequestView, in transaction: inout WriteTransaction) throws(ApplyFailure) {
        if request.lease != 0, lessor.record(of: LeaseID(request.lease)) == nil {
            throw .refused(.leaseNotFound)
        }

        guard request.ignoreValue || request.ignoreLease else { return }
        if transaction.current(request.key) == nil { throw .refused(.keyNotFound) }
    }

    /// Executes a put that `check` has accepted. Returns the version that it replaced, if the request asks for it.
    func put(
        _ request: PutRequestView, in transaction: inout WriteTransaction
    ) throws(ApplyFailure) -> DeferredRows? {
        // In these cases etcd reads the current record first, and counts that as a range.
        if request.ignoreValue || request.ignoreLease || request.prevKv { tally.ranges += 1 }

        // The rows remember the point before the put, where the replaced version is still visible.
        let previous = request.prevKv ? DeferredRows(previous: 2, key: request.key, in: transaction) : nil

        var lease = LeaseID(request.lease)
        let replaced: CurrentVersion?
        if request.ignoreValue || request.ignoreLease {
            // Copy the parts that are kept, because the put replaces the record.
            let (keptValue, keptLease) = try storing { () throws(StoreError) in
                try transaction.withCurrentRecord(request.key) { (current) -> (Bytes, LeaseID) in
                    (current.map { Bytes(copying: $0.value) } ?? Bytes(), LeaseID(current?.lease ?? 0))
                }
            }
            if request.ignoreLease { lease = keptLease }
            let value = request.ignoreValue ? keptValue : Bytes(copying: request.value)

            replaced = try storing { () throws(StoreError) in
                try value.withUnsafeBytes { (value) throws(StoreError) in
                    try transaction.put(key: request.key, value: value, lease: lease)
                }
            }
        } else {
            replaced = try storing { () throws(StoreError) in
                try transaction.put(key: request.key, value: request.value, lease: lease)
            }
        }

        if lease != .none {
            // Ignore errors. `check` has found a requested lease, and only this thread removes leases. A lease that
            // `ignoreLease` keeps may not exist any more.
            try? lessor.attach(key: Bytes(copying: request.key), to: lease)
        } else if replaced?.hasLease == true {
            lessor.detach(key: Bytes(copying: request.key))
        }

        tally.puts += 1
        tally.putBytes += request.key.count + request.value.count
        return replaced == nil ? nil : previous
    }

    func deleteRange(_ bytes: UnsafeRawBufferPointer) throws(ApplyFailure) -> ApplyOutcome {
        let request = try decoding { () throws(WireError) in try DeleteRangeRequestView(decoding: bytes) }

        defer { closeTally() }
        return try store.write { (transaction) throws(ApplyFailure) -> ApplyOutcome in
            let (deleted, previous) = try deleteRange(request, in: &transaction)

            var builder = ResponseBuilder()
            builder.number(2, deleted)
            if let previous { builder.add(previous) }
            return builder.finish(header: header(revision: transaction.readRevision), in: store)
        }
    }

    /// Executes a deletion. Returns the number of deleted keys, and their last versions if the request asks for them.
    func deleteRange(
        _ request: DeleteRangeRequestView, in transaction: inout WriteTransaction
    ) throws(ApplyFailure) -> (deleted: Int64, previous: DeferredRows?) {
        if request.prevKv { tally.ranges += 1 }
        tally.deletes += 1

        let previous =
            request.prevKv
            ? DeferredRows(previous: 3, key: request.key, end: request.rangeEnd, in: transaction) : nil
        let result = try storing { () throws(StoreError) in
            try transaction.deleteRange(key: request.key, end: request.rangeEnd)
        }
        if !result.leased.isEmpty { lessor.detach(ascending: result.leased) }

        return (Int64(result.deleted), result.deleted == 0 ? nil : previous)
    }

    func compact(_ bytes: UnsafeRawBufferPointer) throws(ApplyFailure) -> Bytes {
        let request = try decoding { () throws(WireError) in try CompactionRequest(decoding: bytes) }
        try storing { () throws(StoreError) in try store.compact(to: request.revision) }
        return CompactionResponse(header: header(revision: store.currentRevision)).encoded()
    }
}
