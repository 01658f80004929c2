import MartletMVCC
import MartletPrimitives
import MartletWatch
import MartletWire

/// A requested change: a put with a value, or a deletion.
struct Change {
    var key: Bytes
    var value: Bytes?
}

/// A change that was made, as a watcher must receive it.
struct ExpectedEvent: Equatable {
    var key: Bytes
    var isDelete = false
    var value = Bytes()
    var createRevision: Int64 = 0
    var modRevision: Int64
    var version: Int64 = 0
    /// The mod revision of the previous record; 0 for none.
    var previousModRevision: Int64 = 0
    var previousValue = Bytes()
}

/// A store for the tests of the hub. `write` makes one revision. All of its changes have different keys.
protocol TestStore: AnyObject {
    var source: any WatchSource { get }
    var currentRevision: Int64 { get }
    var compactRevision: Int64 { get }
    func write(_ changes: [Change]) throws
    func compact(to revision: Int64) throws
    /// Makes the tail as short as possible.
    func shortenTail() throws
    /// Makes the reads of `readLater`, and reports the end of those made by the last call. Returns false without any.
    func advanceReads() throws -> Bool
}

/// Applies changes to a dictionary, and keeps the changes of each revision.
struct EventModel {
    private struct Version {
        var value: Bytes
        var createRevision: Int64
        var modRevision: Int64
        var version: Int64
    }

    private var live: [Bytes: Version] = [:]
    /// The changes of each revision. The first element belongs to revision 2.
    private(set) var revisions: [[ExpectedEvent]] = []

    var currentRevision: Int64 { Int64(revisions.count) + 1 }
    func isLive(_ key: Bytes) -> Bool { live[key] != nil }

    mutating func write(_ changes: [Change]) -> [ExpectedEvent] {
        let revision = currentRevision + 1
        var events: [ExpectedEvent] = []
        for change in changes {
            let before = live[change.key]
            var event = ExpectedEvent(key: change.key, modRevision: revision)
            event.previousModRevision = before?.modRevision ?? 0
            event.previousValue = before?.value ?? Bytes()

            if let value = change.value {
                event.value = value
                event.createRevision = before?.createRevision ?? revision
                event.version = (before?.version ?? 0) + 1
                live[change.key] = Version(
                    value: value, createRevision: event.createRevision, modRevision: revision, version: event.version)
            } else {
                event.isDelete = true
                live[change.key] = nil
            }
            events.append(event)
        }

        revisions.append(events)
        return events
    }
}

/// A store in memory that is also the hub's source. The test shortens its tail.
final class FakeStore: TestStore, WatchSource {
    private var model = EventModel()
    private var revisions: [RevisionEvents] = []
    private var records: [Bytes: Bytes] = [:]
    private(set) var compactRevision: Int64 = -1
    private(set) var tailStart: Int64 = 2
    var identity = WatchIdentity(clusterID: 0xcafe, memberID: 0xbeef, raftTerm: 7)
    var historyError: StoreError?
    private(set) var historyReads = 0
    private(set) var historyReadsWithPrevious = 0
    /// True if writes keep the previous record in their events.
    var keepsPrevious = true
    private(set) var isPreviousWanted = false

    var source: any WatchSource { self }
    var currentRevision: Int64 { model.currentRevision }

    func write(_ changes: [Change]) {
        let events = model.write(changes).map { event in
            let record = KeyValueCodec.encode(
                key: event.key, createRevision: event.createRevision, modRevision: event.modRevision,
                version: event.version, value: event.value, lease: 0)
            let previous = records[event.key]
            records[event.key] = event.isDelete ? nil : record
            return Event(
                isDelete: event.isDelete, record: record, previous: keepsPrevious ? previous : nil,
                keyCount: event.key.count, checksum: 0)
        }
        revisions.append(RevisionEvents(main: model.currentRevision, events: events))
    }

    func put(_ key: Bytes, _ value: Bytes = "v") { write([Change(key: key, value: value)]) }
    func delete(_ key: Bytes) { write([Change(key: key, value: nil)]) }

    func compact(to revision: Int64) { compactRevision = max(compactRevision, revision) }
    func shortenTail() { tailStart = currentRevision + 1 }

    func wantPrevious() { isPreviousWanted = true }

    func advanceReads() -> Bool { false }

    func readLater(_ read: @escaping WatchRead, then: @escaping () -> Void) {
        invariantFailed("no read of this store would block")
    }

    func record(of key: UnsafeRawBufferPointer, at revision: Int64) throws(StoreError) -> Bytes? {
        if let historyError { throw historyError }
        guard revision >= compactRevision else { return nil }
        return record(of: key, atPinned: revision)
    }

    func recordBytes(of key: UnsafeRawBufferPointer, at revision: Int64) -> Int {
        record(of: key, atPinned: revision)?.count ?? 0
    }

    /// A compaction of this store removes nothing, so any value serves as a pin.
    func pin(_ revision: Int64) -> (any Sendable)? {
        guard revision >= compactRevision else { return nil }
        return revision
    }

    func record(of key: UnsafeRawBufferPointer, atPinned revision: Int64) -> Bytes? {
        let key = Bytes(copying: key)
        for entry in revisions[..<Int(revision - 1)].reversed() {
            for event in entry.events where event.withKey({ Bytes(copying: $0) }) == key {
                return event.isDelete ? nil : event.record
            }
        }
        return nil
    }

    func tailEvents(after: Int64, through: Int64, maxBytes: Int) -> [RevisionEvents]? {
        guard after + 1 >= tailStart else { return nil }
        return take(after: after, through: through, maxRevisions: Int.max, maxBytes: maxBytes)
    }

    func historyEvents(
        after: Int64, maxBytes: Int, limits: WatchConfiguration, wantPrevious: Bool
    ) throws(StoreError) -> (events: [RevisionEvents], through: Int64) {
        historyReads += 1
        if let historyError { throw historyError }
        guard after + 1 >= compactRevision else { throw .compacted(compactRevision: compactRevision) }

        var taken = take(
            after: after, through: currentRevision, maxRevisions: limits.historyRevisionsMax, maxBytes: maxBytes)
        if wantPrevious { historyReadsWithPrevious += 1 }
        for revision in taken.indices where !wantPrevious || taken[revision].main - 1 < compactRevision {
            var events = taken[revision].events
            for index in events.indices { events[index].previous = nil }
            taken[revision] = RevisionEvents(main: taken[revision].main, events: events)
        }
        return (taken, taken.last?.main ?? after)
    }

    func slice(ofPinned main: Int64, from sub: UInt32, maxEvents: Int, maxBytes: Int) -> EventSlice {
        revisions[Int(main) - 2].slice(from: sub, maxEvents: maxEvents)
    }

    private func take(after: Int64, through: Int64, maxRevisions: Int, maxBytes: Int) -> [RevisionEvents] {
        var taken: [RevisionEvents] = []
        var bytes = 0
        for revision in revisions[Int(min(after, currentRevision)) - 1..<Int(max(after, through)) - 1] {
            if !taken.isEmpty, bytes >= maxBytes || taken.count >= maxRevisions { break }
            bytes += revision.events.reduce(0) { $0 + $1.recordCount + ($1.previous?.count ?? 0) }
            taken.append(revision)
        }
        return taken
    }
}
