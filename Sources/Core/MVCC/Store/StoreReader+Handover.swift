package import MartletPrimitives

// An event loop never reads the backend. It hands two kinds of work to readers on other threads: fetching the records
// of a prepared slice, and making a plan that takes long.

/// The records that the prepared slice of a plan lacks. The plan's pin protects them, so the result of a fetch is
/// meaningless once the plan is gone.
package struct MissingRecords: Sendable {
    let rows: [RowReference]
    /// True if the rows are part of a long response.
    let isScan: Bool

    /// The total size of the records.
    package var bytes: Int { rows.reduce(0) { $0 + Int($1.recordBytes) } }
}

/// A plan on its way from the thread that made it to the thread that sends its rows.
package final class MovedPlan: @unchecked Sendable {
    // Used by one thread at a time. No other plan shares the reader.
    private let reader: StoreReader
    private var plan: RangePlan?

    fileprivate init(_ plan: consuming RangePlan, of reader: StoreReader) {
        self.reader = reader
        self.plan = consume plan
    }

    // A plan that was never taken is released on this thread, which must therefore own its reader.
    deinit { if plan != nil { reader.claim() } }

    /// Gives the plan to the calling thread, where it reads only from memory. Call this once.
    package func take() -> RangePlan {
        reader.claim()
        return plan.take()!
    }
}

extension StoreReader {
    /// Reads records for `RangePlan.supply`, and keeps them in the store's cache.
    package func fetch(_ missing: MissingRecords) throws(StoreError) -> [Bytes] {
        threadOwner.check("a store reader")

        var records: [Bytes] = []
        records.reserveCapacity(missing.rows.count)
        try disk.begin()
        defer { disk.end() }
        for row in missing.rows { records.append(Bytes(copying: try stored(row))) }

        let bytesMax = store.options.cacheBytesMax
        store.withState { state in
            for (row, record) in zip(missing.rows, records) {
                state.cache.add(record, at: row.revision, bytesMax: bytesMax, evicts: !missing.isScan)
            }
        }
        return records
    }

    /// Makes a plan within this reader's scope, for another thread.
    package func movedPlan(_ make: (StoreReader) throws(StoreError) -> RangePlan) throws(StoreError) -> MovedPlan {
        threadOwner.check("a store reader")

        // The plan gets a reader of its own, which moves with it. That reader borrows the backend only for planning.
        let own = store.makeReader(scope, disk: disk)
        defer { own.disk = RefusingBackendReader() }

        var plan = try make(own)
        // The first slice is prepared here, because with filters the search for its rows can visit the whole range.
        _ = plan.prepareSlice(maxBytes: RangeLimits.smallBytes)
        return MovedPlan(plan, of: own)
    }
}
