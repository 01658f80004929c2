package import MartletPrimitives
import MartletWire

/// A planned response to a range request, at one pinned revision. Its counts and sizes are known. Its rows are written
/// slice by slice.
///
/// Only the thread of its reader may use a plan. An open plan prevents the removal of records that it needs, so callers
/// limit the time they keep it. Memory: O(slice), except for responses that are sorted by anything but the key.
package struct RangePlan: ~Copyable, @unchecked Sendable {
    // Used on its reader's thread only.
    private let reader: StoreReader
    private let state: UnsafeMutablePointer<RangeState>
    /// The revision at which the rows are read.
    package let queryRevision: Int64
    /// The current revision when the plan was made, for the response header.
    package let headerRevision: Int64
    /// The number of keys in the range, regardless of the limit and the filters.
    package let count: Int64
    /// True if the limit cut off rows.
    package let more: Bool
    /// The number of rows in the response.
    package let rowCount: Int
    /// The exact size of all rows in bytes. Each row is an element of `RangeResponse.kvs`, with its tag and length.
    package let rowBytes: Int

    init(_ reader: StoreReader, _ state: UnsafeMutablePointer<RangeState>, _ summary: RangeSummary) {
        self.reader = reader
        self.state = state
        queryRevision = state.pointee.point.main
        headerRevision = summary.headerRevision
        count = Int64(summary.count)
        more = summary.more
        rowCount = summary.rowCount
        rowBytes = summary.rowBytes
    }

    deinit { reader.giveBack(state) }

    /// Prepares the next slice: as many rows as fit into `maxBytes`, but at least one. Returns the size of the slice,
    /// and so of the buffer for `writeSlice`; 0 after the last row.
    package mutating func prepareSlice(maxBytes: Int) -> Int {
        reader.threadOwner.check("a range plan")
        if !state.pointee.isPrepared { reader.prepareSlice(&state.pointee, maxBytes: maxBytes) }
        return state.pointee.sliceBytes
    }

    /// The records of the prepared slice that are not in memory; nil if there are none.
    package mutating func missingRecords() -> MissingRecords? {
        guard state.pointee.needsDisk else { return nil }
        return MissingRecords(
            rows: state.pointee.rows.filter { $0.record == nil }, isScan: rowCount > RangeLimits.smallRows)
    }

    /// Completes the prepared slice with the result of `StoreReader.fetch`.
    package mutating func supply(_ records: [Bytes]) {
        reader.threadOwner.check("a range plan")

        var next = 0
        for index in state.pointee.rows.indices where state.pointee.rows[index].record == nil {
            state.pointee.rows[index].record = records[next]
            next += 1
        }
        invariant(next == records.count, "records are supplied to another slice")
    }

    /// Writes the prepared slice. Throws `.corrupted` for a damaged record, `.system` if the backend cannot be read,
    /// and `.wouldBlock` if the reader may not read `missingRecords`. The plan cannot be used after an error.
    package mutating func writeSlice(into buffer: UnsafeMutableRawBufferPointer) throws(StoreError) {
        reader.threadOwner.check("a range plan")
        invariant(
            state.pointee.isPrepared && buffer.count == state.pointee.sliceBytes,
            "no slice of \(buffer.count) bytes is prepared")
        try reader.writeSlice(&state.pointee, into: buffer)
    }

    /// Writes all remaining rows. The buffer must have exactly their size: `rowBytes`, if none has been written yet.
    package mutating func writeAll(into buffer: UnsafeMutableRawBufferPointer) throws(StoreError) {
        var rest = buffer
        while true {
            let count = prepareSlice(maxBytes: RangePlan.stepBytes)
            if count == 0 { break }
            try writeSlice(into: UnsafeMutableRawBufferPointer(rebasing: rest[..<count]))
            rest = UnsafeMutableRawBufferPointer(rebasing: rest[count...])
        }

        invariant(rest.count == 0, "a range response is \(rest.count) bytes shorter than planned")
    }

    private static let stepBytes = 256 << 10
}

/// The results of planning a range.
struct RangeSummary {
    var headerRevision: Int64
    var count = 0
    var more = false
    var rowCount = 0
    var rowBytes = 0
}

/// Limits for the work that is done in one hold of the store's lock.
enum RangeLimits {
    /// Responses up to this number of rows and bytes are collected while the lock is held for planning.
    static let smallRows = 32
    static let smallBytes = 64 << 10
    /// The maximum number of index entries that are visited in one hold of the lock.
    static let entriesPerStep = 512
    /// The maximum number of leaves that are counted entry by entry in one hold of the lock, because they changed after
    /// the requested revision.
    static let leavesPerStep = 64
}

extension StoreReader {
    /// Plans a range request: resolves its revision, counts its keys and computes the size of its rows. Reads records
    /// only to sort by value. Throws `.futureRevision`, `.compacted` and `.wouldBlock`. Source:
    /// docs/internals/etcd-behaviour.md, section 1.1.
    package func plan(_ query: RangeQuery) throws(StoreError) -> RangePlan {
        threadOwner.check("a store reader")

        let needsLease = query.isSingle && query.keysOnly && query.target == .value
        if needsLease { return try planByValue(query) }

        let state = takeState()
        state.pointee.rowField = query.rowField
        do throws(StoreError) {
            let summary =
                query.isSingle
                ? try planSingle(query, &state.pointee) : try planSpan(query, &state.pointee)
            return RangePlan(self, state, summary)
        } catch {
            giveBack(state)
            throw error
        }
    }

    /// Plans a single key as a range, because only sorted responses contain the lease that etcd returns here (see
    /// `KeyOnlyRow`).
    private func planByValue(_ query: RangeQuery) throws(StoreError) -> RangePlan {
        let key = Bytes(copying: query.key)
        return try RangeQuery.with(key: key, end: Bytes(key.array + [0])) { (span) throws(StoreError) in
            var query = query
            query.key = span.key
            query.end = span.end
            return try plan(query)
        }
    }

    private func planSingle(_ query: RangeQuery, _ state: inout RangeState) throws(StoreError) -> RangeSummary {
        try store.withState { (shared) throws(StoreError) -> RangeSummary in
            let (point, header) = try resolve(query, shared)
            state.point = point
            var summary = RangeSummary(headerRevision: header)

            guard let entry = shared.index.find(query.key),
                let version = entry.pointee.live(at: point, needsNumbers: query.keysOnly || query.hasFilters)
            else { return summary }
            summary.count = 1
            if query.countOnly || !query.filter.passes(version) { return summary }

            state.keysOnly = query.keysOnly
            append(entry, version, to: &state, shared)
            summary.rowCount = 1
            summary.rowBytes = state.sliceBytes
            state.isPrepared = true

            // The slice holds on to a record that is in memory. Only a record on disk needs protection from the sweep.
            if state.needsDisk { pin(&state) }
            return summary
        }
    }

    private func planSpan(_ query: RangeQuery, _ state: inout RangeState) throws(StoreError) -> RangeSummary {
        guard let span = query.span else {
            return try store.withState { (shared) throws(StoreError) -> RangeSummary in
                let (point, header) = try resolve(query, shared)
                state.point = point
                return RangeSummary(headerRevision: header)
            }
        }

        state.setSpan(span)
        state.keysOnly = query.keysOnly
        state.filter = query.filter
        state.needsNumbers = query.keysOnly || query.hasFilters
        state.descending = query.target == .key && query.order == .descend
        let limit = query.limit > 0 ? Int(query.limit) : Int.max
        state.rowsLeft = limit

        var summary = RangeSummary(headerRevision: 0)
        let isPlain = query.target == .key && !query.hasFilters && !query.keysOnly && !state.descending
        let isDone = try countSpan(query, &state, &summary, gathers: isPlain && !query.countOnly, limit: limit)
        if query.countOnly {
            summary.rowBytes = 0
            unpinIfPinned(&state)
            return summary
        }
        if isDone { return summary }

        if scope == .brief, !isPlain {
            let visitsAllKeys = query.target != .key || query.hasFilters
            let visited = visitsAllKeys ? summary.count : min(summary.count, limit)
            if visited > ReaderScope.briefKeysMax { throw .wouldBlock(needed: .memory) }
        }

        // Counting may have advanced the start of the span.
        state.setSpan(span)
        if query.target != .key {
            try planSorted(query, &state, &summary)
            return summary
        }

        // The size that was counted above belongs to the range's first keys. Only a response with exactly these
        // keys, or with the whole range, can use that size.
        state.mode = .natural
        let isSizeKnown = isPlain || (!query.hasFilters && !query.keysOnly && summary.count <= limit)
        if isSizeKnown {
            summary.rowCount = min(summary.count, limit)
            summary.more = summary.count > limit
        } else {
            measureRows(query, &state, &summary, limit: limit)
            state.setSpan(span)
            state.rowsLeft = summary.rowCount
        }
        return summary
    }

    private func unpinIfPinned(_ state: inout RangeState) {
        if state.isPinned { unpin(&state) }
    }

    /// Counts the keys of the span and pins its revision. With `gathers`, also collects the rows of a small response.
    /// Returns true if it collected them.
    private func countSpan(
        _ query: RangeQuery, _ state: inout RangeState, _ summary: inout RangeSummary, gathers: Bool, limit: Int
    ) throws(StoreError) -> Bool {
        var tally = RangeTally(rowsMax: limit, leavesMax: RangeLimits.leavesPerStep)
        var isGathered = false
        var isFirst = true

        repeat {
            try store.withState { (shared) throws(StoreError) in
                if isFirst {
                    (state.point, summary.headerRevision) = try resolve(query, shared)
                    pin(&state)
                    isFirst = false
                }

                tally.leavesLeft = RangeLimits.leavesPerStep
                state.withSpan { shared.index.count($0, at: state.point, &tally) }
                if let next = tally.resume {
                    // Counting always ascends, whatever the order of the rows is.
                    let descending = state.descending
                    state.descending = false
                    state.resume(at: next)
                    state.descending = descending
                } else if gathers {
                    isGathered = gatherSmall(query, &state, tally, shared, limit: limit)
                }
            }
        } while tally.resume != nil

        summary.count = tally.keys
        summary.rowBytes = tally.rowBytes
        if isGathered {
            summary.rowCount = state.rows.count
            summary.more = tally.keys > limit
            if !state.needsDisk { unpinIfPinned(&state) }
        }
        return isGathered
    }

    /// Collects the rows of a small response while the lock is held. Returns false if the response is too large, or if
    /// too many deleted keys lie between the rows.
    private func gatherSmall(
        _ query: RangeQuery, _ state: inout RangeState, _ tally: RangeTally, _ shared: borrowing StoreState, limit: Int
    ) -> Bool {
        let rows = min(tally.keys, limit)
        let isSmall = rows <= RangeLimits.smallRows && tally.rowBytes <= RangeLimits.smallBytes
        guard isSmall, let span = query.span else { return false }

        if rows > 0 {
            let point = state.point
            _ = shared.index.scan(span, descending: false, entriesMax: RangeLimits.entriesPerStep) { entry in
                if let version = entry.pointee.live(at: point, needsNumbers: false) {
                    append(entry, version, to: &state, shared)
                }
                return state.rows.count < rows
            }
        }

        if state.rows.count < rows {
            state.clearSlice()
            return false
        }
        state.isPrepared = rows > 0
        return true
    }

    /// Counts the rows and their size entry by entry, for queries that the index's totals do not cover.
    private func measureRows(
        _ query: RangeQuery, _ state: inout RangeState, _ summary: inout RangeSummary, limit: Int
    ) {
        var rows = 0
        var bytes = 0
        var hasMore = false
        let point = state.point
        let filter = state.filter
        let keysOnly = state.keysOnly

        walk(&state) { (_, entry, _) in
            guard let version = entry.pointee.live(at: point), filter.passes(version) else { return true }
            if rows == limit {
                hasMore = true
                return false
            }
            rows += 1
            bytes += keysOnly ? KeyOnlyRow.rowBytes(keyCount: entry.pointee.keyCount, version) : version.rowBytes
            return true
        }

        summary.rowCount = rows
        summary.rowBytes = bytes
        summary.more = hasMore
    }

    /// Passes the entries of the state's span to `body` until it returns false. Releases the lock between steps.
    /// Returns true at the end of the span.
    @inline(__always)
    @discardableResult
    func walk(
        _ state: inout RangeState,
        _ body: (inout RangeState, UnsafeMutablePointer<KeyEntry>, borrowing StoreState) -> Bool
    ) -> Bool {
        // The bounds are taken out of the state during the scan, so that `body` can change the state.
        var start: [UInt8] = []
        var end: [UInt8] = []
        while true {
            swap(&start, &state.start)
            swap(&end, &state.end)
            var isRefused = false

            let isFinished = store.withState { shared in
                let bound = state.hasEnd
                let stop = start.withUnsafeBytes { start in
                    end.withUnsafeBytes { end in
                        shared.index.scan(
                            KeySpan(start: start, end: bound ? end : nil), descending: state.descending,
                            entriesMax: RangeLimits.entriesPerStep
                        ) { entry in
                            isRefused = !body(&state, entry, shared)
                            return !isRefused
                        }
                    }
                }

                swap(&start, &state.start)
                swap(&end, &state.end)
                guard case .stopped(let entry) = stop else { return true }
                state.resume(at: entry)
                return false
            }

            if isFinished { return true }
            if isRefused { return false }
        }
    }
}
