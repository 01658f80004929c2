package import MartletMVCC
package import MartletPrimitives
import MartletWire

/// One version of a key, or its deletion.
package struct KeyRecord: Sendable {
    package var key: Bytes
    /// Nil for a deletion.
    package var value: Bytes?
    package var revision: Int64
    /// The revision that created the key; 0 for a deletion.
    package var createRevision: Int64
    package var hasLease: Bool
    /// The time of the change in seconds since 1970, if it is known.
    package var seconds: Int?
    /// False for a key of the state with which a history begins, and true for the changes that follow.
    package var isChange = false

    package init(key: Bytes, value: Bytes?, revision: Int64, createRevision: Int64, hasLease: Bool = false) {
        self.key = key
        self.value = value
        self.revision = revision
        self.createRevision = createRevision
        self.hasLease = hasLease
    }

    /// Decodes a `mvccpb.KeyValue`. Returns nil if its key begins with none of the prefixes.
    init?(_ bytes: UnsafeRawBufferPointer, deletedAt deletion: Int64?, prefixes: [Bytes]) throws {
        let view = try KeyValueView(decoding: bytes)
        guard prefixes.contains(where: { view.key.starts(with: $0.array) }) else { return nil }
        self.init(
            key: Bytes(copying: view.key), value: deletion == nil ? Bytes(copying: view.value) : nil,
            revision: deletion ?? view.modRevision, createRevision: view.createRevision, hasLease: view.lease != 0)
    }
}

/// Reads of a restored store, which no other thread uses.
extension Store {
    private static let sliceBytes = 1 << 20

    /// The revisions whose state can be read.
    package var readableRevisions: ClosedRange<Int64> {
        min(max(1, compactRevision), currentRevision)...currentRevision
    }

    /// Calls `body` for each key with one of the prefixes as it was at a revision.
    package func forEachKey(prefixes: [Bytes], at revision: Int64, _ body: (KeyRecord) -> Void) throws {
        for prefix in prefixes { try forEachKey(withPrefix: prefix, at: revision, body) }
    }

    private func forEachKey(withPrefix prefix: Bytes, at revision: Int64, _ body: (KeyRecord) -> Void) throws {
        let reader = try makeReader()

        // The range ends at the first key after the prefix. A single zero byte means that it has no end.
        var end = prefix.array
        while end.last == 0xff { end.removeLast() }
        if let last = end.popLast() { end.append(last + 1) } else { end = [0] }

        // The plan borrows the bounds.
        try prefix.withUnsafeBytes { key in
            try end.withUnsafeBytes { end in
                var plan = try reader.plan(RangeQuery(key: key, end: end, revision: revision))
                while case let count = plan.prepareSlice(maxBytes: Self.sliceBytes), count > 0 {
                    let slice = try Bytes(count: count) { try plan.writeSlice(into: $0) }
                    try slice.withUnsafeBytes { bytes in
                        var rows = ProtoReader(bytes)
                        while try rows.nextField() != nil {
                            try KeyRecord(try rows.bytes(), deletedAt: nil, prefixes: [Bytes()]).map(body)
                        }
                    }
                }
            }
        }
    }

    /// Calls `body` for each key with one of the prefixes as it was at the first revision, and then for their changes
    /// in order. The revisions must have been persisted, as they are in a store that has just been opened.
    package func forEachRecord(prefixes: [Bytes], in revisions: ClosedRange<Int64>, _ body: (KeyRecord) -> Void) throws
    {
        try forEachKey(prefixes: prefixes, at: revisions.lowerBound, body)

        let image = try makeImageReader()
        try image.begin()
        defer { image.end() }

        var next = try image.seek(Revision(main: revisions.lowerBound + 1, sub: 0))
        while let stored = next, stored.revision.main <= revisions.upperBound {
            let deletion = stored.isTombstone ? stored.revision.main : nil
            var record = try KeyRecord(stored.bytes, deletedAt: deletion, prefixes: prefixes)
            record?.isChange = true
            record.map(body)
            next = try image.next()
        }
    }
}
