package import MartletMVCC
package import MartletPrimitives
import MartletWire

/// Reads one store for a hub. Owner: the hub's event loop, which also owns `reader`.
package final class StoreWatchSource: WatchSource {
    /// Runs its first argument with a reader of the scope `.disk`, and then the second. See `WatchSource.readLater`.
    package typealias Later = (@escaping @Sendable (StoreReader) -> Void, @escaping () -> Void) -> Void

    private let store: Store
    private let later: Later?
    private let reader: StoreReader
    private let currentIdentity: () -> WatchIdentity

    /// - Parameters:
    ///   - later: Implements `readLater`. Required if `reader` may not read the disk.
    ///   - identity: Called for the header of each response; must be fast.
    package init(
        store: Store, reader: StoreReader, later: Later? = nil, identity: @escaping () -> WatchIdentity
    ) {
        invariant(later != nil || reader.scope == .disk, "a watch hub has no disk reader")
        self.later = later
        self.store = store
        self.reader = reader
        currentIdentity = identity
    }

    package var currentRevision: Int64 { store.currentRevision }
    package var compactRevision: Int64 { store.compactRevision }
    package var tailStart: Int64 { store.tailStart }
    package var identity: WatchIdentity { currentIdentity() }

    /// Makes the store keep previous values from now on. This is never switched off again, because other hubs of the
    /// store may need them.
    package func wantPrevious() {
        if !store.keepPrevious { store.keepPrevious = true }
    }

    package func tailEvents(after: Int64, through: Int64, maxBytes: Int) -> [RevisionEvents]? {
        store.tailEvents(after: after, through: through, maxBytes: maxBytes)
    }

    package func historyEvents(
        after: Int64, maxBytes: Int, limits: WatchConfiguration, wantPrevious: Bool
    ) throws(StoreError) -> (events: [RevisionEvents], through: Int64) {
        try reader.historyEvents(
            after: after, maxRevisions: limits.historyRevisionsMax, maxBytes: maxBytes,
            maxEvents: limits.revisionEventsMax, maxRevisionBytes: limits.revisionBytesMax, wantPrevious: wantPrevious,
            maxPreviousBytes: limits.previousBytesMax)
    }

    package func recordBytes(of key: UnsafeRawBufferPointer, at revision: Int64) -> Int {
        store.recordBytes(of: key, at: revision)
    }

    package func pin(_ revision: Int64) -> (any Sendable)? {
        guard let pin = try? store.pinIfReadable(revision) else { return nil }
        return pin
    }

    package func record(of key: UnsafeRawBufferPointer, atPinned revision: Int64) throws(StoreError) -> Bytes? {
        try reader.record(of: key, atPinned: revision)
    }

    package func slice(
        ofPinned main: Int64, from sub: UInt32, maxEvents: Int, maxBytes: Int
    ) throws(StoreError) -> EventSlice {
        if let recent = store.tailEvents(after: main - 1, through: main, maxBytes: 1)?.first {
            return recent.slice(from: sub, maxEvents: maxEvents)
        }
        return try reader.historySlice(ofPinned: main, from: sub, maxEvents: maxEvents, maxBytes: maxBytes)
    }

    package func readLater(_ read: @escaping WatchRead, then: @escaping () -> Void) {
        guard let later else { invariantFailed("a reader of the disk would block") }

        let store = self.store
        let identity = self.identity
        later({ reader in read(StoreWatchSource(store: store, reader: reader, identity: { identity })) }, then)
    }

    package func record(of key: UnsafeRawBufferPointer, at revision: Int64) throws(StoreError) -> Bytes? {
        do throws(StoreError) {
            var plan = try reader.plan(RangeQuery(key: key, revision: revision))
            guard plan.rowCount == 1 else { return nil }

            let row = UnsafeMutableRawBufferPointer.allocate(byteCount: plan.rowBytes, alignment: 1)
            defer { row.deallocate() }
            try plan.writeAll(into: row)

            // A row is field 2 of a range response: a tag, a length and the record.
            var fields = ProtoReader(UnsafeRawBufferPointer(row))
            guard case .bytes(2)? = try? fields.nextField(), let record = try? fields.bytes() else {
                throw .corrupted(revision: Revision(main: revision), detail: "a range row is not a field")
            }
            return Bytes(copying: record)
        } catch .compacted {
            return nil
        }
    }
}
