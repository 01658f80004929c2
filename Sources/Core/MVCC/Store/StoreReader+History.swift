package import MartletPrimitives
import MartletWire

extension StoreReader {
    /// Reads the events after revision `after` from the backend, in order, for a watcher that is behind the tail. Stops
    /// after `maxRevisions` revisions or `maxBytes` bytes, but returns at least one revision. Also stops inside a
    /// revision when it has read more than `maxEvents` of its events or `maxRevisionBytes` of its bytes: read that
    /// revision with `historySlice`.
    ///
    /// No event is missing up to the returned revision `through`. It can be higher than that of the last event, because
    /// compaction leaves gaps. If it equals the persisted revision, continue in the tail.
    ///
    /// With `wantPrevious`, each event includes the previous record of its key, unless that was compacted. The
    /// revision in which these records exceed `maxPreviousBytes` is the last one, and lacks the remaining ones. Throws
    /// `.compacted` if `after + 1` is below the compact revision.
    package func historyEvents(
        after: Int64, maxRevisions: Int, maxBytes: Int, maxEvents: Int = .max, maxRevisionBytes: Int = .max,
        wantPrevious: Bool, maxPreviousBytes: Int = .max
    ) throws(StoreError) -> (events: [RevisionEvents], through: Int64) {
        threadOwner.check("a store reader")
        let persisted = store.withState { $0.persisted }
        try disk.begin()
        defer { disk.end() }

        // Read the compact revision after the image was opened. It then covers every compaction that removed records
        // from the image.
        let compact = store.withState { $0.compact }
        if after + 1 < compact { throw .compacted(compactRevision: compact) }

        var found = try readHistory(
            after: after, through: persisted, maxRevisions, maxBytes, maxEvents, maxRevisionBytes)
        if wantPrevious, let last = try addPrevious(&found.events, compact: compact, maxBytes: maxPreviousBytes) {
            found.events.removeAll { $0.main > last }
            found.through = last
        }
        return found
    }

    /// Reads up to `maxEvents` events of a persisted revision, from a sub revision on, without previous records.
    /// Returns nil if the revision has been compacted.
    package func historySlice(of main: Int64, from sub: UInt32, maxEvents: Int) throws(StoreError) -> EventSlice? {
        threadOwner.check("a store reader")
        try disk.begin()
        defer { disk.end() }
        guard main >= store.withState({ $0.compact }) else { return nil }
        return try readSlice(of: main, from: sub, maxEvents: maxEvents, maxBytes: .max)
    }

    /// Reads a slice of a revision that a `HistoryPin` protects. Also stops after `maxBytes` bytes.
    package func historySlice(
        ofPinned main: Int64, from sub: UInt32, maxEvents: Int, maxBytes: Int
    ) throws(StoreError) -> EventSlice {
        threadOwner.check("a store reader")
        try disk.begin()
        defer { disk.end() }
        return try readSlice(of: main, from: sub, maxEvents: maxEvents, maxBytes: maxBytes)
    }

    /// Reads the record of a key at a revision that a `HistoryPin` protects; nil if the key did not exist.
    package func record(of key: UnsafeRawBufferPointer, atPinned revision: Int64) throws(StoreError) -> Bytes? {
        threadOwner.check("a store reader")

        switch store.withState({ findPrevious(key, at: revision, $0) }) {
        case .none: return nil
        case .inMemory(let record): return record
        case .stored(let location):
            try disk.begin()
            defer { disk.end() }
            return Bytes(copying: try stored(location).bytes)
        }
    }

    private func readSlice(
        of main: Int64, from sub: UInt32, maxEvents: Int, maxBytes: Int
    ) throws(StoreError) -> EventSlice {
        var events: [Event] = []
        var bytes = 0
        var stored = try disk.seek(Revision(main: main, sub: sub))
        while let record = stored, record.revision.main == main {
            if events.count == maxEvents || bytes > maxBytes { return (events, record.revision.sub) }
            bytes += record.bytes.count
            do throws(StoreError) {
                events.append(try Event(record))
            } catch {
                throw error.located(store.backend.path)
            }
            stored = try disk.next()
        }
        return (events, nil)
    }

    private func readHistory(
        after: Int64, through persisted: Int64, _ maxRevisions: Int, _ maxBytes: Int, _ maxEvents: Int,
        _ maxRevisionBytes: Int
    ) throws(StoreError) -> (events: [RevisionEvents], through: Int64) {
        var result: [RevisionEvents] = []
        var bytes = 0
        var revisionBytes = 0
        var lastMain = after
        var stored = try disk.seek(Revision(main: after + 1, sub: 0))
        while let record = stored, record.revision.main <= persisted {
            let beginsRevision = lastMain != record.revision.main
            lastMain = record.revision.main
            if beginsRevision {
                let isFull = result.count >= maxRevisions || (bytes >= maxBytes && !result.isEmpty)
                if isFull { return (result, result[result.count - 1].main) }
                revisionBytes = 0
            }

            let event: Event
            do throws(StoreError) {
                event = try Event(record)
            } catch {
                throw error.located(store.backend.path)
            }
            bytes += event.footprintBytes
            revisionBytes += event.footprintBytes

            if beginsRevision {
                result.append(RevisionEvents(main: record.revision.main, events: [event]))
            } else {
                result[result.count - 1].encoded.append(event)
                let isLarge = result[result.count - 1].encoded.count > maxEvents || revisionBytes > maxRevisionBytes
                if isLarge { return (result, record.revision.main) }
            }
            stored = try disk.next()
        }
        return (result, max(after, persisted))
    }

    /// The location of the record before an event.
    private enum Previous {
        case none
        case inMemory(Bytes)
        case stored(Revision)
    }

    /// Adds previous records until they exceed `maxBytes`. Returns the revision in which that has happened, if any.
    private func addPrevious(
        _ history: inout [RevisionEvents], compact: Int64, maxBytes: Int
    ) throws(StoreError) -> Int64? {
        var bytes = 0
        for outer in history.indices {
            let before = history[outer].main - 1
            if before < compact { continue }

            for inner in history[outer].encoded.indices {
                let event = history[outer].encoded[inner]
                if event.isCreation { continue }

                let location = store.withState { state in event.withKey { findPrevious($0, at: before, state) } }
                switch location {
                case .none: continue
                case .inMemory(let record): history[outer].encoded[inner].previous = record
                case .stored(let revision):
                    // The image contains this record: it is older than the event, and the index still had it after the
                    // image was opened.
                    history[outer].encoded[inner].previous = Bytes(copying: try self.stored(revision).bytes)
                }

                bytes += history[outer].encoded[inner].previous?.count ?? 0
                if bytes > maxBytes { return history[outer].main }
            }
        }
        return nil
    }

    private func findPrevious(
        _ key: UnsafeRawBufferPointer, at revision: Int64, _ state: borrowing StoreState
    ) -> Previous {
        guard let version = state.index.find(key)?.pointee.live(at: revision) else { return .none }
        if let record = state.tail.record(main: version.main, sub: version.sub) { return .inMemory(record) }
        return .stored(Revision(main: version.main, sub: version.sub))
    }

    // MARK: Scrubbing

    /// Verifies the checksums of stored records, and that the records can be decoded. Starts after revision `after`, or
    /// at the first record if that is nil. Stops after `maxRecords` records or `maxBytes` bytes, but verifies at least
    /// one. Adds the number of records to `verified`. Returns the revision to continue after, or nil at the end. Throws
    /// `.corrupted` with the revision.
    package func scrub(
        after: Revision?, maxRecords: Int, maxBytes: Int = .max, verified: inout Int
    ) throws(StoreError) -> Revision? {
        threadOwner.check("a store reader")
        try disk.begin()
        defer { disk.end() }

        let start = after.map { Revision(main: $0.main, sub: $0.sub + 1) } ?? Revision(main: 0, sub: 0)
        var stored = try disk.seek(start)
        var records = 0
        var bytes = 0
        var last: Revision?

        while let record = stored {
            if records >= maxRecords || bytes >= maxBytes { return last ?? after }

            do throws(StoreError) {
                _ = try KeyValueView.decode(record.bytes, at: record.revision)
            } catch {
                throw error.located(store.backend.path)
            }

            last = record.revision
            records += 1
            bytes += record.bytes.count
            verified += 1
            stored = try disk.next()
        }
        return nil
    }

    /// Verifies stored records without counting them.
    package func scrub(after: Revision?, maxRecords: Int) throws(StoreError) -> Revision? {
        var verified = 0
        return try scrub(after: after, maxRecords: maxRecords, verified: &verified)
    }
}
