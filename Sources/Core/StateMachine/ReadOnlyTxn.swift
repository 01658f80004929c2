package import MartletMVCC
package import MartletPrimitives
package import MartletWire

extension StateMachine {
    /// Runs a transaction that writes nothing on the published state, without a log entry. Any thread may call this.
    /// The apply thread takes no part, so neither thread can delay the other. The caller checks alarms and permissions.
    ///
    /// - Parameter header: The header of the response, except for its revision.
    /// - Throws: `.wouldBlock`, and the errors of a damaged store.
    package func readOnlyTxn(
        _ request: Bytes, header: ResponseHeader, with reader: StoreReader
    ) throws(StoreError) -> ApplyOutcome {
        var txn = ReadOnlyTxn(store: store, reader: reader, pin: try store.pinIfReadable(nil))
        let outcome: ApplyOutcome
        do throws(ApplyFailure) {
            outcome = try request.withUnsafeBytes { (bytes) throws(ApplyFailure) -> ApplyOutcome in
                let view = try decoding { () throws(WireError) in try TxnRequestView(decoding: bytes) }
                return try txn.respond(view, header: header)
            }
        } catch {
            switch error {
            case .refused(let reason): outcome = .refused(reason)
            case .broken(let reason): throw reason
            }
        }

        operations.add(txn.tally)
        return outcome
    }
}

/// A transaction without writes, at one pinned revision. It responds like `StateMachine.txn`.
private struct ReadOnlyTxn {
    private static let sliceBytes = 64 << 10

    let store: Store
    let reader: StoreReader
    let pin: HistoryPin
    var tally = OperationTally()
    /// The size of the rows that the compares have read.
    var comparedBytes = 0

    mutating func respond(_ request: TxnRequestView, header: ResponseHeader) throws(ApplyFailure) -> ApplyOutcome {
        var builder = ResponseBuilder()
        try execute(request, &builder)

        var header = header
        header.revision = pin.revision

        // A range that names an older revision needs a pin of its own.
        let store = self.store
        let pin = self.pin
        return try builder.finish(header: header) { (oldest) throws(ApplyFailure) -> HistoryPin in
            if oldest >= pin.revision { return pin }
            return try storing { () throws(StoreError) in try store.pinIfReadable(oldest) }
        }
    }

    private mutating func execute(_ request: TxnRequestView, _ builder: inout ResponseBuilder) throws(ApplyFailure) {
        var succeeded = true
        for compare in request.compare where succeeded {
            tally.ranges += 1
            do throws(StoreError) {
                succeeded = try holds(compare)
            } catch {
                throw .broken(error)
            }
        }

        builder.bool(2, succeeded)
        for operation in succeeded ? request.success : request.failure {
            switch operation {
            case .range(let range):
                if range.revision > pin.revision { throw .refused(.futureRevision) }
                if range.revision != 0, range.revision < store.compactRevision { throw .refused(.compacted) }

                tally.ranges += 1
                let response = RangeResponse(header: ResponseHeader(revision: pin.revision))
                let rows = DeferredRows(range, current: ReadPoint(pin.revision))
                builder.operation(ResponseOpField.range, response, rows)
            case .txn(let nested):
                try builder.operation(ResponseOpField.txn) { (builder) throws(ApplyFailure) in
                    builder.message(1, ResponseHeader())
                    try execute(nested, &builder)
                }
            case .put, .deleteRange: throw .refused(.malformed)
            case .empty: break
            }
        }
    }

    /// See `CompareView.holds`. Only values and leases need records; the index has all other fields.
    private mutating func holds(_ compare: CompareView) throws(StoreError) -> Bool {
        var query = RangeQuery(key: compare.key, end: compare.rangeEnd, keysOnly: !compare.readsRecords)
        query.point = ReadPoint(pin.revision)
        var plan = try reader.plan(query)
        if plan.rowCount == 0 { return compare.matches(existing: nil) }

        comparedBytes += plan.rowBytes
        if reader.scope == .brief, comparedBytes > ReaderScope.briefBytesMax { throw .wouldBlock(needed: .memory) }

        while true {
            let count = plan.prepareSlice(maxBytes: Self.sliceBytes)
            if count == 0 { return true }

            let slice = try Bytes(count: count) { (buffer) throws(StoreError) in try plan.writeSlice(into: buffer) }
            let allMatch = try slice.withUnsafeBytes { (rows) throws(StoreError) in try Self.all(rows, match: compare) }
            if !allMatch { return false }
        }
    }

    private static func all(_ bytes: UnsafeRawBufferPointer, match compare: CompareView) throws(StoreError) -> Bool {
        var rows = ProtoReader(bytes)
        while (try? rows.nextField()) != nil {
            guard let row = try? KeyValueView(decoding: rows.bytes()) else {
                throw .corrupted(revision: nil, detail: "a record is not a KeyValue")
            }
            if !compare.matches(existing: row) { return false }
        }
        return true
    }
}
