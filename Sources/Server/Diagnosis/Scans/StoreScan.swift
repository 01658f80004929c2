package import MartletMVCC
package import MartletPrimitives
import MartletWire

/// A long read in short steps. It holds no lock and pins no revision between them. Owner: the reader's thread.
package protocol StoreScan: AnyObject {
    /// Does the next step. Returns the result after the last one.
    func step(_ store: ScannedStore) throws(StoreError) -> (any Report)?
}

/// The reads that scans are made of. Owner: the reader's thread.
package struct ScannedStore {
    /// A key without its value.
    struct Row {
        let key: Bytes
        let revision: Int64
        let version: Int64
    }

    /// The maximum rows and bytes that one step reads.
    static let stepRows = 128
    static let stepBytes = 256 << 10

    let store: Store
    let reader: StoreReader

    package init(_ store: Store, reader: StoreReader) {
        self.store = store
        self.reader = reader
    }

    /// The first keys of a range, from the index. Returns fewer than `limit` rows if the keys are long.
    func rows(_ key: Bytes, _ end: Bytes, limit: Int, revision: Int64 = 0) throws(StoreError) -> [Row] {
        var rows: [Row] = []
        try read(key, end, limit: limit, revision: revision, keysOnly: true) {
            rows.append(Row(key: Bytes(copying: $0.key), revision: $0.modRevision, version: $0.version))
        }
        return rows
    }

    /// The value of a key at a revision; nil if the key did not exist.
    package func value(of key: Bytes, revision: Int64) throws(StoreError) -> Bytes? {
        var value: Bytes?
        try read(key, Bytes(), limit: 1, revision: revision, keysOnly: false) { value = Bytes(copying: $0.value) }
        return value
    }

    func size(_ key: Bytes, _ end: Bytes = Bytes()) -> (keys: Int, rowBytes: Int) {
        key.withUnsafeBytes { key in end.withUnsafeBytes { store.usage(key: key, end: $0) } }
    }

    private func read(
        _ key: Bytes, _ end: Bytes, limit: Int, revision: Int64, keysOnly: Bool, _ body: (KeyValueView) -> Void
    ) throws(StoreError) {
        let slice = try RangeQuery.with(key: key, end: end) { (query) throws(StoreError) -> Bytes in
            query.limit = Int64(limit)
            query.revision = revision
            query.keysOnly = keysOnly

            var plan = try reader.plan(query)
            let count = plan.prepareSlice(maxBytes: Self.stepBytes)
            guard count > 0 else { return Bytes() }
            return try Bytes(count: count) { (buffer) throws(StoreError) in try plan.writeSlice(into: buffer) }
        }

        slice.withUnsafeBytes { bytes in
            var rows = ProtoReader(bytes)
            while (try? rows.nextField()) != nil, let row = try? KeyValueView(decoding: rows.bytes()) { body(row) }
        }
    }
}
