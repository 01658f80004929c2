package import MartletPrimitives
import MartletWire

extension StoreReader {
    /// Reads the events after revision `after` from the backend, in order, for a watcher that is behind the tail. Stops
    /// after `maxRevisions` revisions or `maxBytes` bytes, but returns at least one revision. Also stops inside a
    /// revision when it has read more than `maxEvents` of its events: read that revision with `historySlice`.
    ///
    /// No event is missing up to the returned revision `through`. It can be higher than that of the last event, because
    /// compaction leaves gaps. If it equals the persisted revision, continue in the tail.
    ///
    /// With `wantPrevious`, each event includes the previous record of its key, unless that was compacted. Throws
    /// `.compacted` if `after + 1` is below the compact revision.
    package func historyEvents(
        after: Int64, maxRevisions: Int, maxBytes: Int, maxEvents: Int = .max, wantPrevious: Bool
    ) throws(StoreError) -> (events: [RevisionEvents], through: Int64) {
        threadOwner.check("a store reader")
        let persisted = store.withState { $0.persisted }
        try disk.begin()
        defer { disk.end() }

        // Read the compact revision after the image was opened. It then covers every compaction that removed records
        // from the image.
        let compact = store.withState { $0.compact }
        if after + 1 < compact { throw .compacted(compactRevision: compact) }

        var found = try readHistory(after: after, through: persisted, maxRevisions, maxBytes, maxEvents)
        if wantPrevious { try addPrevious(&found.events, compact: compact) }
        return found
    }

    /// Reads up to `maxEvents` events of a persisted revision, from a sub revision on, without previous records.
    /// Returns nil if the revision has been compacted.
    package func historySlice(of main: Int64, from sub: UInt32, maxEvents: Int) throws(StoreError) -> EventSlice? {
        threadOwner.check("a store reader")
        try disk.begin()
        defer { disk.end() }
        guard main >= store.withState({ $0.compact }) else { return nil }

        var events: [Event] = []
        var stored = try disk.seek(Revision(main: main, sub: sub))
        while let record = stored, record.revision.main == main {
            if events.count == maxEvents { return (events, record.revision.sub) }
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
        after: Int64, through persisted: Int64, _ maxRevisions: Int, _ maxBytes: Int, _ maxEvents: Int
    ) throws(StoreError) -> (events: [RevisionEvents], through: Int64) {
        var result: [RevisionEvents] = []
        var bytes = 0
        var stored = try disk.seek(Revision(main: after + 1, sub: 0))
        while let record = stored, record.revision.main <= persisted {
            let beginsRevision = result.last?.main != record.revision.main
            if beginsRevision {
                let isFull = result.count >= maxRevisions || (bytes >= maxBytes && !result.isEmpty)
                if isFull { return (result, result[result.count - 1].main) }
            }

            let event: Event
            do throws(StoreError) {
                event = try Event(record)
            } catch {
                throw error.located(store.backend.path)
            }
            bytes += event.footprintBytes

            if beginsRevision {
                result.append(RevisionEvents(main: record.revision.main, events: [event]))
            } else {
                result[result.count - 1].encoded.append(event)
                if result[result.count - 1].encoded.count > maxEvents { return (result, record.revision.main) }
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

    private func addPrevious(_ history: inout [RevisionEvents], compact: Int64) throws(StoreError) {
        for outer in history.indices {
            let before = history[outer].main - 1
            if before < compact { continue }

            for inner in history[outer].encoded.indices {
                let event = history[outer].encoded[inner]
                let location = store.withState { state in event.withKey { findPrevious($0, at: before, state) } }
                switch location {
                case .none: continue
                case .inMemory(let record): history[outer].encoded[inner].previous = record
                case .stored(let revision):
                    // The image contains this record: it is older than the event, and the index still had it after the
                    // image was opened.
                    history[outer].encoded[inner].previous = Bytes(copying: try self.stored(revision).bytes)
                }
            }
        }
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
