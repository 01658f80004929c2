package import MartletPrimitives
package import MartletWire

/// A running write transaction. All its changes get one main revision, and each sees the changes before it. Apply
/// thread only. Its errors (`.corrupted`, `.system`) mean that the backend cannot be read, and that the process must
/// stop.
///
/// A transaction reads only what its changes need. The content of the response is read afterwards, at a `point` of the
/// transaction.
@usableFromInline
package struct WriteTransaction: ~Copyable {
    let store: Store
    /// The main revision of the transaction's changes.
    package let revision: Int64

    init(_ store: Store) {
        self.store = store
        revision = store.state.pointee.current + 1
    }

    /// True if the transaction has changed anything.
    package var hasChanges: Bool { store.applier.pointee.staged.count > 0 }

    /// The revision for response headers and reads: the current one, or the transaction's own after its first change.
    package var readRevision: Int64 { hasChanges ? revision : revision - 1 }

    /// The state that the next operation sees. It can still be read when the transaction has ended.
    package var point: ReadPoint { ReadPoint(revision, subEnd: UInt32(store.applier.pointee.staged.count)) }

    // MARK: Reading

    /// The current version of a key; nil if the key does not exist.
    package func current(_ key: UnsafeRawBufferPointer) -> CurrentVersion? {
        store.state.pointee.index.find(key)?.pointee.live(at: revision).map { CurrentVersion($0) }
    }

    /// Passes the decoded record of a key to `body`, without a copy; nil if the key does not exist.
    package func withCurrentRecord<R>(
        _ key: UnsafeRawBufferPointer, _ body: (KeyValueView?) -> R
    ) throws(StoreError) -> R {
        guard let version = store.state.pointee.index.find(key)?.pointee.live(at: revision) else { return body(nil) }

        guard let record = recordInMemory(version) else {
            return body(try KeyValueView.decode(try stored(version).bytes, at: version.revision))
        }
        return try record.withUnsafeBytes { (bytes) throws(StoreError) -> R in
            body(try KeyValueView.decode(bytes, at: version.revision))
        }
    }

    /// Passes every existing key of a range to `body`, in order, until it returns false. `end` is as in `RangeQuery`.
    package func forEachCurrent(
        key: UnsafeRawBufferPointer, end: UnsafeRawBufferPointer,
        _ body: (UnsafeRawBufferPointer, CurrentVersion) -> Bool
    ) {
        if end.count == 0 {
            if let version = current(key) { _ = body(key, version) }
            return
        }
        guard let span = RangeQuery(key: key, end: end).span else { return }
        _ = store.state.pointee.index.scan(span, descending: false, entriesMax: .max) { entry in
            guard let version = entry.pointee.live(at: revision) else { return true }
            return body(entry.pointee.keyBytes, CurrentVersion(version))
        }
    }

    // MARK: Changing

    /// Writes a key. Returns its previous version, or nil if it did not exist. The caller has checked the lease and has
    /// resolved `ignore_value` and `ignore_lease`.
    @discardableResult
    package mutating func put(
        key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer, lease: LeaseID
    ) throws(StoreError) -> CurrentVersion? {
        let applier = store.applier
        let entry = store.state.pointee.index.locate(key, &applier.pointee.path)
        let old = entry?.pointee.live(at: revision)
        entry?.pointee.prefetchForPush()
        let previous = old.flatMap { previousForWatchers($0) }

        let at = Revision(main: revision, sub: UInt32(applier.pointee.staged.count))
        let number = (old?.version ?? 0) + 1
        let created = old?.createRevision ?? revision
        let event = Event.put(
            key: key, value: value, lease: lease, version: number, createRevision: created, at: at, previous: previous)
        let version = KeyVersion(
            main: revision, sub: at.sub, createRevision: created, version: number, hasLease: lease != .none,
            recordBytes: event.recordCount)

        store.withState { $0.index.add(version, key, isPresent: entry != nil, &applier.pointee.path) }
        applier.pointee.stage(event)
        return old.map { CurrentVersion($0) }
    }

    // MARK: Records

    /// The previous record for an event. Nil if no watcher wants it, or if it is not in memory. Watchers then read it
    /// themselves, so that no write waits for the disk on their behalf.
    func previousForWatchers(_ old: KeyVersion) -> Bytes? {
        // A transaction can put a key and then delete it. Watchers get the value from before the revision, as on etcd.
        guard store.keepPrevious, old.main < revision else { return nil }
        return recordInMemory(old)
    }

    private func recordInMemory(_ version: KeyVersion) -> Bytes? {
        if version.main == revision { return store.applier.pointee.staged.record(sub: version.sub) }
        // The backend thread trims the tail, so even the apply thread needs the lock here.
        return store.withState { $0.record(at: version.revision) }
    }

    func stored(_ version: KeyVersion) throws(StoreError) -> StoredRecord {
        let at = version.revision
        guard let found = try store.transactionImage().record(at: at) else {
            throw .corrupted(revision: at, detail: "it is missing", file: store.backend.path)
        }
        return found
    }
}

extension KeyValueView {
    /// Decodes a stored record. Throws `.corrupted` with `revision` if that is impossible.
    static func decode(_ bytes: UnsafeRawBufferPointer, at revision: Revision) throws(StoreError) -> KeyValueView {
        do {
            return try KeyValueView(decoding: bytes)
        } catch {
            throw .corrupted(revision: revision, detail: "not a KeyValue: \(error)")
        }
    }
}
