package import MartletPrimitives
import MartletWire

/// Facts about the opening of a store.
package struct StoreOpening: Sendable {
    /// The number of versions that came from the catalog, and of those that came from their records.
    package var listedVersions = 0
    package var scannedVersions = 0
    /// True if every record was verified. Otherwise the background check should begin at once.
    package var isVerified = false
    /// The reason why the catalog was not used; nil if it was used or empty.
    package var catalogFault: String?
}

/// The lease of a key's newest version in the catalog. It spares `forEachLeasedKey` the read of the record.
struct ListedLease {
    /// The key in the index. Its address identifies its entry.
    let key: KeyReference
    let revision: Revision
    let lease: LeaseID
}

extension Store {
    /// Opens the store in `backend`, or creates one if the backend is empty. Reads the meta table, loads the index from
    /// the catalog, and adds the records that the catalog does not list. Throws `.corrupted` with the revision if it
    /// reads damaged data, and `.incompatible` for another version of the format.
    package static func open(
        backend: any Backend, options: StoreOptions = StoreOptions()
    ) throws(StoreError) -> Store {
        let reader = try backend.makeReader()
        try reader.begin()
        defer { reader.end() }

        var recovery = Recovery()
        do throws(StoreError) {
            try recovery.readMeta(reader)
            try recovery.buildIndex(reader, backend.catalog)
            if !recovery.opening.isVerified, recovery.state.liveBytes <= options.verifiedAtOpeningBytesMax {
                try recovery.verify(reader)
            }
        } catch { throw error.located(backend.path) }

        var applier = ApplierState(meta: recovery.meta, stateHash: recovery.stateHash, reader: reader)
        applier.listedLeases = recovery.leases
        let opening = recovery.opening
        return Store(backend: backend, options: options, opening: opening, state: recovery.finish(), applier: applier)
    }

    /// Passes every existing key that is attached to a lease to `body`, in key order. Apply thread, after opening the
    /// store and before the first write.
    package func forEachLeasedKey(
        _ body: (UnsafeRawBufferPointer, LeaseID) -> Void
    ) throws(StoreError) {
        let reader = try backend.makeReader()
        try reader.begin()
        defer { reader.end() }

        var failure: StoreError?
        var listed = exchange(&applier.pointee.listedLeases, with: [])[...]
        let everything = KeySpan(start: UnsafeRawBufferPointer(start: nil, count: 0), end: nil)
        _ = state.pointee.index.scan(everything, descending: false, entriesMax: .max) { entry in
            // The listed leases are in key order too, so only the first one can belong to this entry.
            let known = listed.first?.key == entry.pointee.key ? listed.popFirst() : nil
            guard entry.pointee.hasLease else { return true }

            do throws(StoreError) {
                let lease: LeaseID
                if let known, known.revision == entry.pointee.revision {
                    lease = known.lease
                } else {
                    lease = try Self.lease(of: entry.pointee.latest, reader, self)
                }
                body(entry.pointee.keyBytes, lease)
                return true
            } catch {
                failure = error
                return false
            }
        }

        if let failure { throw failure }
    }

    private static func lease(
        of version: KeyVersion, _ reader: any BackendReader, _ store: Store
    ) throws(StoreError) -> LeaseID {
        if let record = store.withState({ $0.tail.record(main: version.main, sub: version.sub) }) {
            return try record.withUnsafeBytes { (bytes) throws(StoreError) in
                LeaseID(try KeyValueView.decode(bytes, at: version.revision).lease)
            }
        }

        let at = version.revision
        guard let stored = try reader.record(at: at) else {
            throw .corrupted(revision: at, detail: "it is missing", file: store.backend.path)
        }
        return LeaseID(try KeyValueView.decode(stored.bytes, at: at).lease)
    }
}

/// Rebuilds the state of a store from an image of its backend.
private struct Recovery: ~Copyable {
    var state = StoreState(current: 1)
    var path = IndexPath()
    var meta: [Bytes: Bytes] = [:]
    var stateHash: UInt32 = 0
    var leases: [ListedLease] = []
    var opening = StoreOpening()

    mutating func readMeta(_ reader: any BackendReader) throws(StoreError) {
        var own: [Bytes: Bytes] = [:]
        for (key, value) in try reader.allMeta() {
            if Store.isOwnMeta(key) {
                own[key] = value
            } else {
                meta[key] = value
            }
        }
        state.metaBytes = meta.reduce(0) { $0 + Store.metaCost($1.key, $1.value) }

        guard let format = own[MetaKey.format] else {
            let records = try reader.recordCount()
            guard own.isEmpty, meta.isEmpty, records == 0 else {
                throw .corrupted(revision: nil, detail: "the file contains data, but no format version")
            }

            // The store is new. Its first commit writes the format version.
            let format = MetaChange(key: MetaKey.format, value: Bytes([MetaKey.formatVersion]))
            state.pendingMeta.append(format)
            state.metaChanges = 1
            return
        }

        guard format == Bytes([MetaKey.formatVersion]) else {
            throw .incompatible(detail: "format \(format) is not \(MetaKey.formatVersion)")
        }

        let applied = try numbers(own, MetaKey.applied, 2)
        state.appliedIndex = LogIndex(applied[0])
        state.appliedTerm = Term(applied[1])
        state.persistedIndex = state.appliedIndex
        state.current = try number(own, MetaKey.revision)
        state.compact = try number(own, MetaKey.compact)
        state.persistedCompact = state.compact
        state.swept = own[MetaKey.swept] == nil ? -1 : try number(own, MetaKey.swept)
        stateHash = UInt32(truncatingIfNeeded: try number(own, MetaKey.stateHash))

        let isConsistent = state.current >= 1 && state.compact <= state.current && state.swept <= state.compact
        guard isConsistent else {
            throw .corrupted(revision: nil, detail: "the meta entries contradict each other")
        }

        state.persisted = state.current
        state.tail = Tail(next: state.current + 1)
    }

    private func numbers(_ own: [Bytes: Bytes], _ key: Bytes, _ count: Int) throws(StoreError) -> [UInt64] {
        guard let value = own[key] else { throw .corrupted(revision: nil, detail: "meta entry \(key) is missing") }
        return try MetaKey.decode(value, count, of: key)
    }

    private func number(_ own: [Bytes: Bytes], _ key: Bytes) throws(StoreError) -> Int64 {
        Int64(bitPattern: try numbers(own, key, 1)[0])
    }

    mutating func buildIndex(_ reader: any BackendReader, _ catalog: Catalog) throws(StoreError) {
        let expected = try reader.recordCount()
        opening.catalogFault = catalog.obstacle
        var last = try scan(reader, after: try loadCatalog(reader, recordCount: expected))

        // The records are authoritative. If the catalog led to another count, the index is rebuilt without it.
        if state.index.versionCount != expected, opening.listedVersions > 0 {
            opening = StoreOpening(catalogFault: Self.mismatch)
            state.index = KeyIndex()
            leases = []
            last = try scan(reader, after: nil)
        }

        guard state.index.versionCount == expected else {
            throw .corrupted(revision: last, detail: "\(state.index.versionCount) records were found of \(expected)")
        }
        guard last.main <= state.current else {
            throw .corrupted(revision: last, detail: "above the current revision \(state.current)")
        }

        opening.isVerified = opening.listedVersions == 0
        catalog.note(hasUnlisted: opening.scannedVersions > 0, isWrong: opening.catalogFault != nil)
    }

    private static let mismatch = "it does not match the stored records"

    /// Loads the index from the catalog, and returns the revision at which the catalog ends. Returns nil and loads
    /// nothing if the catalog is empty or wrong.
    private mutating func loadCatalog(_ reader: any BackendReader, recordCount: Int) throws(StoreError) -> Revision? {
        // `recordCount` has no checksum, so it must not decide the size of an allocation alone.
        var catalogBytes = 0
        try reader.scanCatalog(from: Revision(main: 0)) { block in
            catalogBytes += block.bytes.count
            return true
        }
        let capacity = min(max(recordCount, 0), catalogBytes)

        // The catalog is in revision order, but the index is loaded in key order.
        var order = KeyOrder(capacity: capacity)
        var last: Revision?
        var fault: String?
        try reader.scanCatalog(from: Revision(main: 0)) { block in
            let floor = last ?? Revision(main: 0)
            let isSound = block.visit { entry, address in
                guard order.count < capacity, entry.version.revision > floor else {
                    fault = Self.mismatch
                    return
                }
                order.append(address)
            }
            if !isSound {
                fault = "its block at revision \(block.last.main).\(block.last.sub) is damaged"
            }
            last = block.last
            return fault == nil
        }
        if let fault {
            opening.catalogFault = fault
            return nil
        }

        order.drain { fields in
            let listed = CatalogEntry(from: &fields)
            let key = state.index.load(listed.version, listed.key).pointee.key

            // Only the lease of a key's newest version counts.
            if leases.last?.key == key { leases.removeLast() }
            guard listed.version.hasLease else { return }
            leases.append(ListedLease(key: key, revision: listed.version.revision, lease: listed.lease))
        }
        state.index.finishLoading()

        opening.listedVersions = state.index.versionCount
        return last
    }

    /// Adds the records after a revision to the index, or all records. Returns the last revision.
    private mutating func scan(_ reader: any BackendReader, after start: Revision?) throws(StoreError) -> Revision {
        var last = start ?? Revision(main: 0)
        var stored = try reader.seek(start?.successor ?? last)
        while let record = stored {
            guard record.revision > last else {
                throw .corrupted(revision: record.revision, detail: "out of order after \(last.main).\(last.sub)")
            }
            last = record.revision

            let entry = try CatalogEntry(record)
            state.index.add(entry.version, entry.key, &path)
            opening.scannedVersions += 1
            stored = try reader.next()
        }
        return last
    }

    /// Reads every record, which verifies its checksum.
    mutating func verify(_ reader: any BackendReader) throws(StoreError) {
        var stored = try reader.seek(Revision(main: 0))
        while stored != nil { stored = try reader.next() }
        opening.isVerified = true
    }

    consuming func finish() -> StoreState { state }
}
