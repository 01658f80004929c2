import MartletPrimitives
import MartletWire

extension StoreReader {
    /// Collects references to all rows and sorts them. A sort by value also holds the values in memory meanwhile.
    func planSorted(
        _ query: RangeQuery, _ state: inout RangeState, _ summary: inout RangeSummary
    ) throws(StoreError) {
        let limit = query.limit > 0 ? Int(query.limit) : Int.max
        // Like etcd: a request without an order sorts in ascending order, but fetches and sorts only the first rows by
        // key, one more than the limit.
        let sortsFirstRowsOnly = query.order == .none && !query.hasFilters && limit < Int.max
        let fetchMax = sortsFirstRowsOnly ? limit + 1 : Int.max
        collectRows(query, &state, fetchMax: fetchMax)

        if query.target == .value {
            let bytes = state.sorted.reduce(0) { $0 + Int($1.version.recordBytes) }
            if scope == .brief, bytes > ReaderScope.briefBytesMax { throw .wouldBlock(needed: .memory) }
            try sortByValue(&state, descending: query.order == .descend)
        } else if query.order == .descend {
            // Rows with equal sort keys stay in ascending key order.
            state.sorted.sort { ($1.key, $0.order) < ($0.key, $1.order) }
        } else {
            state.sorted.sort { ($0.key, $0.order) < ($1.key, $1.order) }
        }

        summary.more = state.sorted.count > limit
        if summary.more { state.sorted.removeLast(state.sorted.count - limit) }
        summary.rowCount = state.sorted.count
        summary.rowBytes = 0
        for row in state.sorted { summary.rowBytes += row.rowBytes }

        state.mode = .sorted
        state.sortedNext = 0
    }

    private func collectRows(_ query: RangeQuery, _ state: inout RangeState, fetchMax: Int) {
        let point = state.point
        let filter = state.filter
        let keysOnly = state.keysOnly
        let target = query.target

        walk(&state) { (state, entry, _) in
            guard let version = entry.pointee.live(at: point), filter.passes(version) else { return true }
            if state.sorted.count == fetchMax { return false }

            let key =
                switch target {
                case .version: version.version
                case .create: version.createRevision
                case .mod: version.main
                case .key, .value: Int64(0)
                }

            let bytes =
                keysOnly ? KeyOnlyRow.rowBytes(keyCount: entry.pointee.keyCount, version) : version.rowBytes
            state.sorted.append(
                SortedRow(key: key, order: state.sorted.count, version: version, rowBytes: bytes))
            return true
        }
    }

    private func sortByValue(_ state: inout RangeState, descending: Bool) throws(StoreError) {
        // Read the records in the tail first, and then open the image. It contains every record that has left the tail
        // since.
        state.keepsLease = state.keysOnly
        var values: [Bytes?] = []
        values.reserveCapacity(state.sorted.count)
        for index in state.sorted.indices {
            let version = state.sorted[index].version
            guard let record = store.withState({ recordInMemory(version, $0) }) else {
                values.append(nil)
                continue
            }
            values.append(
                try record.withUnsafeBytes { (bytes) throws(StoreError) in try value(bytes, &state, index) })
        }

        if values.contains(where: { $0 == nil }) { try disk.begin() }
        defer { disk.end() }
        for index in state.sorted.indices where values[index] == nil {
            let version = state.sorted[index].version
            values[index] = try value(try stored(version.revision).bytes, &state, index)
        }

        state.sorted.sort { a, b in
            guard let x = values[a.order], let y = values[b.order], x != y else { return a.order < b.order }
            return descending ? y < x : x < y
        }
    }

    /// The value of a row. If rows are sent without values, also adds the lease to the size of the row, because only
    /// the record has it.
    private func value(
        _ record: UnsafeRawBufferPointer, _ state: inout RangeState, _ index: Int
    ) throws(StoreError) -> Bytes {
        let version = state.sorted[index].version
        let view = try KeyValueView.decode(record, at: version.revision)
        if state.keepsLease, view.lease != 0 {
            state.sorted[index].rowBytes = KeyOnlyRow.rowBytes(keyCount: view.key.count, version, lease: view.lease)
        }
        return Bytes(copying: view.value)
    }
}
