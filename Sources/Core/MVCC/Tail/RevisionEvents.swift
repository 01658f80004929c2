package import MartletPrimitives

/// All changes of one main revision. The position of a change is its sub revision.
package struct RevisionEvents: Sendable, Equatable {
    package var main: Int64
    /// The events, except those of `deletions`.
    var encoded: [Event]
    /// The large deletions, in the order of their sub revisions; nil if there is none.
    private(set) var deletions: [LargeDeletion]?

    package init(main: Int64, events: [Event]) {
        self.main = main
        encoded = events
    }

    package static func == (a: RevisionEvents, b: RevisionEvents) -> Bool { a.main == b.main && a.events == b.events }

    /// The number of events.
    package var count: Int { encoded.count + deletedCount(before: .max) }

    /// The approximate memory use of the events with the previous records that they carry.
    package var memoryBytes: Int {
        let deletedBytes: Int = deletions?.reduce(0) { $0 + $1.footprintBytes } ?? 0
        return encoded.reduce(deletedBytes) { $0 + $1.footprintBytes }
    }

    /// All events. Use `slice` if there are many, because each call encodes the events of large deletions again.
    package var events: [Event] { deletions == nil ? encoded : slice(from: 0, maxEvents: .max).events }

    /// Up to `maxEvents` events from a sub revision on.
    package func slice(from sub: UInt32, maxEvents: Int) -> EventSlice {
        var next = Int(sub)
        let end = next + min(maxEvents, count - next)
        var events: [Event] = []
        events.reserveCapacity(end - next)

        while next < end {
            let deletion = deletions?.first { $0.subs.upperBound > next }
            if let deletion, deletion.subs.contains(next) {
                events += deletion.events(next..<min(end, next + Event.groupMax, deletion.subs.upperBound), main: main)
            } else {
                let count = min(end, deletion?.subs.lowerBound ?? end) - next
                events += encoded[(next - deletedCount(before: next))...].prefix(count)
            }
            next = Int(sub) + events.count
        }

        return (events, end < count ? UInt32(end) : nil)
    }

    /// Passes each event and its revision to `body`.
    @inline(__always)
    package func visit<E: Error>(_ body: (Event, Revision) throws(E) -> Void) throws(E) {
        var at = Revision(main: main)
        while at.sub < count {
            let group = deletions == nil ? encoded : slice(from: at.sub, maxEvents: Event.groupMax).events
            for event in group {
                try body(event, at)
                at.sub += 1
            }
        }
    }

    /// The record of a put.
    @inline(__always)
    func record(sub: UInt32) -> Bytes { encoded[Int(sub) - deletedCount(before: Int(sub))].record }

    /// The record of the only event, if that is a put.
    var soleRecord: Bytes? {
        let isSinglePut = deletions == nil && encoded.count == 1 && !encoded[0].isDelete
        return isSinglePut ? encoded[0].record : nil
    }

    mutating func append(_ deletion: LargeDeletion) { deletions = (deletions ?? []) + [deletion] }

    /// The number of events in the large deletions that end before a sub revision.
    @inline(__always)
    private func deletedCount(before sub: Int) -> Int {
        deletions?.reduce(0) { $0 + ($1.subs.upperBound <= sub ? $1.subs.count : 0) } ?? 0
    }
}

/// Consecutive events of one revision, and the sub revision of the event after them if there is one.
package typealias EventSlice = (events: [Event], nextSub: UInt32?)
