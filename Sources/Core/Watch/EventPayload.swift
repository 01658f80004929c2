import MartletMVCC
import MartletPrimitives
import MartletWire

/// The events of one read from the store, as one list in the order of their revisions.
struct EventBatch {
    private(set) var events: [Event] = []
    /// The main revision of each event in `events`.
    private(set) var mains: [Int64] = []

    /// Replaces the events with those of `revisions` up to revision `through`.
    mutating func fill(_ revisions: [RevisionEvents], through: Int64) {
        clear()
        for revision in revisions where revision.main <= through {
            for event in revision.events {
                events.append(event)
                mains.append(revision.main)
            }
        }
    }

    /// Returns whether the key had a previous version that the event does not carry. That happens if the store did not
    /// keep previous records at the time, if the record was not in memory, and in a large deletion.
    func lacksPrevious(_ index: Int) -> Bool { events[index].previous == nil && !events[index].isCreation }

    mutating func setPrevious(_ index: Int, _ record: Bytes) { events[index].previous = record }

    /// Removes the events after revision `through`.
    mutating func truncate(through: Int64) {
        let count = mains.count - (mains.firstIndex { $0 > through } ?? mains.count)
        events.removeLast(count)
        mains.removeLast(count)
    }

    /// Removes all events. Small arrays keep their memory for the next batch.
    mutating func clear() {
        events.removeAll(keepingCapacity: events.count <= 4096)
        mains.removeAll(keepingCapacity: mains.count <= 4096)
    }
}

/// The encoded events of a large response. All streams that send them share this object until their clients have read
/// them. Owner: the hub's event loop.
package final class EncodedEvents {
    private let memory: UnsafeMutableRawBufferPointer
    /// The number of streams that still have to send a part of the events. The transport updates the count.
    package var holderCount = 0

    /// Makes `count` bytes. `fill` writes all of them.
    init(count: Int, fill: (UnsafeMutableRawBufferPointer) -> Void) {
        memory = .allocate(byteCount: count, alignment: 8)
        fill(memory)
    }

    deinit { memory.deallocate() }

    package var count: Int { memory.count }
    package var bytes: UnsafeRawBufferPointer { UnsafeRawBufferPointer(memory) }
}

/// The events that watchers with the same keys and options are sent, encoded as fields of a `WatchResponse`.
///
/// A small payload is copied into the response of each watcher. For a single watcher, it is written directly into the
/// response. A large payload is encoded once, and the streams share it until their clients have read it. Watchers that
/// get fewer events, or fragments, get a range of the payload. Owner: the hub.
final class EventPayload {
    /// The indexes of the selected events in the batch.
    private(set) var selected: [Int] = []
    /// The offset at which the field of each selected event begins, followed by the end of the last one.
    private var offsets: [Int] = [0]
    /// The encoded fields of a small payload.
    private let memory: UnsafeMutableRawBufferPointer
    private var isEncoded = false
    /// The events after this revision are encoded with their previous values.
    private var previousAfter = Int64.max
    /// The encoded fields of a large payload.
    private(set) var shared: EncodedEvents?
    private var sharedPayloads = SharedPayloads()

    /// - Parameter sharedBytesMin: the minimum size in bytes of a payload that streams share.
    init(sharedBytesMin: Int) { memory = .allocate(byteCount: sharedBytesMin, alignment: 8) }

    deinit { memory.deallocate() }

    var count: Int { offsets.count - 1 }
    var isLarge: Bool { isLarge(0..<count) }
    func isLarge(_ range: Range<Int>) -> Bool { size(range) >= memory.count }

    /// False for a small payload with a single watcher, which is written directly into the response.
    @inline(__always)
    func isWorthEncoding(forWatchers watcherCount: Int) -> Bool { watcherCount > 1 || isLarge }

    /// Selects those events of `pending`, a list of indexes into `batch`, that the variant does not exclude.
    func select(_ pending: [Int], for variant: WatcherVariant, from batch: borrowing EventBatch) {
        selected.removeAll(keepingCapacity: true)
        offsets.removeAll(keepingCapacity: offsets.count <= 4096)
        offsets.append(0)
        isEncoded = false
        shared = nil

        let options = variant.options
        previousAfter = .max
        if options.contains(.previous) { previousAfter = variant.compactedStart }

        var end = 0
        for index in pending where !options.excludes(isDelete: batch.events[index].isDelete) {
            let event = batch.events[index]
            end += EventCodec.fieldSize(
                isDelete: event.isDelete, recordCount: event.recordCount,
                previousCount: batch.mains[index] > previousAfter ? event.previous?.count ?? 0 : 0)
            selected.append(index)
            offsets.append(end)
        }
    }

    /// Returns the position in `selected` of the first event at or after `revision`; `count` if there is none.
    func firstIndex(from revision: Int64, in batch: borrowing EventBatch) -> Int {
        var low = 0
        var high = selected.count
        while low < high {
            let middle = (low + high) / 2
            if batch.mains[selected[middle]] < revision {
                low = middle + 1
            } else {
                high = middle
            }
        }
        return low
    }

    /// Returns the encoded size in bytes of a range of `selected`.
    func size(_ range: Range<Int>) -> Int { offsets[range.upperBound] - offsets[range.lowerBound] }

    /// Returns the bytes that a range of `selected` occupies in the encoded payload.
    func byteRange(_ range: Range<Int>) -> Range<Int> { offsets[range.lowerBound]..<offsets[range.upperBound] }

    /// Returns the encoded fields of a range of `selected`, valid until the next `select` or `clear`; nil if they are
    /// not encoded.
    func encoded(_ range: Range<Int>) -> UnsafeRawBufferPointer? {
        guard isEncoded else { return nil }
        return UnsafeRawBufferPointer(rebasing: (shared?.bytes ?? UnsafeRawBufferPointer(memory))[byteRange(range)])
    }

    /// Encodes all selected events, so that `encoded` can return them.
    func encode(from batch: borrowing EventBatch) {
        guard !isEncoded else { return }
        isEncoded = true

        let size = offsets[selected.count]
        if isLarge {
            shared = encodeAsObject(from: batch)
        } else {
            writeAll(into: UnsafeMutableRawBufferPointer(rebasing: memory[..<size]), from: batch)
        }
    }

    /// Encodes all selected events into an object that streams can keep. They share it if it is large.
    func encodeAsObject(from batch: borrowing EventBatch) -> EncodedEvents {
        let events = EncodedEvents(count: offsets[count]) { writeAll(into: $0, from: batch) }
        guard isLarge else { return events }
        return sharedPayloads.unify(events)
    }

    private func writeAll(into buffer: UnsafeMutableRawBufferPointer, from batch: borrowing EventBatch) {
        var writer = ProtoWriter(buffer)
        write(0..<selected.count, from: batch, to: &writer)
        writer.finish()
    }

    /// Writes the fields of a range of `selected`: `size(range)` bytes.
    func write(_ range: Range<Int>, from batch: borrowing EventBatch, to writer: inout ProtoWriter) {
        let none = UnsafeRawBufferPointer(start: nil, count: 0)
        for index in selected[range] {
            let event = batch.events[index]
            let wantsPrevious = batch.mains[index] > previousAfter
            event.withRecord { record in
                guard wantsPrevious, let previous = event.previous else {
                    EventCodec.writeField(to: &writer, isDelete: event.isDelete, record: record, previous: none)
                    return
                }
                previous.withUnsafeBytes { previous in
                    EventCodec.writeField(to: &writer, isDelete: event.isDelete, record: record, previous: previous)
                }
            }
        }
    }

    /// Drops the encoded events. Streams that still send them keep them alive.
    func clear() {
        shared = nil
        isEncoded = false
    }
}

/// The large payloads that streams still send. A watcher that reaches the same events later gets the same memory.
private struct SharedPayloads {
    private struct Entry {
        let count: Int
        weak var payload: EncodedEvents?
    }

    private var entries: [Entry] = []

    /// Returns an object with the same bytes as `fresh`: an older one that a stream still holds, otherwise `fresh`.
    mutating func unify(_ fresh: EncodedEvents) -> EncodedEvents {
        entries.removeAll { $0.payload == nil }
        for entry in entries where entry.count == fresh.count {
            if let payload = entry.payload, compareBytes(payload.bytes, fresh.bytes) == 0 { return payload }
        }

        entries.append(Entry(count: fresh.count, payload: fresh))
        return fresh
    }
}
