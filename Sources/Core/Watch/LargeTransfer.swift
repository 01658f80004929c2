import DequeModule
import MartletMVCC
import MartletPrimitives

/// The unsent responses of one stream for a large revision. The stream sends nothing else until they are complete,
/// because neither a message nor a series of fragments can be interrupted. Owner: the hub's event loop.
package final class LargeTransfer {
    struct Response {
        let watcher: Watcher
        let range: WatchRange
        /// The size of all its encoded events.
        let bytes: Int
        /// The events that have not been sent.
        var rest: ResponseExtent

        var hasBegun: Bool { rest.bytes < bytes }
    }

    /// The revision of the events. The transfer keeps the history from the revision before it on.
    package let main: Int64
    /// The size of the events of all responses.
    package private(set) var bytes = 0

    /// Both are nil once the transfer has ended.
    private(set) var stream: WatchStream?
    private(set) var revision: PinnedRevision?
    var responses = Deque<Response>()
    /// True if the transfer is in the hub's `transfers`.
    var isQueued = false
    /// The read of the next part from the disk.
    var read: DiskRead<ResponsePart>?

    init(_ revision: PinnedRevision, on stream: WatchStream) {
        main = revision.main
        self.revision = revision
        self.stream = stream
    }

    /// False once all responses are sent, or the stream is closed.
    package var isLive: Bool { stream != nil }

    func add(_ watcher: Watcher, _ extent: ResponseExtent) {
        let range = watcher.variant.group.range
        responses.append(Response(watcher: watcher, range: range, bytes: extent.bytes, rest: extent))
        bytes += extent.bytes
    }

    /// Releases the stream and the history.
    func end() {
        stream = nil
        revision = nil
        responses = []
    }
}

/// Consecutive events of one watcher in a large revision.
struct ResponsePart: Sendable {
    /// Says which events to read. It can be passed to another thread.
    struct Query: Sendable {
        let revision: PinnedRevision
        let range: WatchRange
        let options: EventOptions
        let sub: UInt32
        let eventsMax: Int
        let bytesMax: Int
    }

    private(set) var events: [Event] = []
    /// The number of the revision's events that were examined, including those of other keys.
    private(set) var examined = 0
    /// The sub revision after the examined events; nil at the end of the revision.
    private(set) var nextSub: UInt32?

    init(_ query: Query, from source: any WatchSource) throws(StoreError) {
        defer { withExtendedLifetime(query.revision) {} }
        let main = query.revision.main
        let wantsPrevious = query.revision.hasPrevious && query.options.contains(.previous)
        var slice = try source.slice(
            ofPinned: main, from: query.sub, maxEvents: query.eventsMax, maxBytes: query.bytesMax)

        var bytes = 0
        while examined < slice.events.count, bytes < query.bytesMax {
            var event = slice.events[examined]
            examined += 1
            let isWatched = event.withKey { query.range.contains($0) }
            guard isWatched, !query.options.excludes(isDelete: event.isDelete) else { continue }

            // The event's own previous value is ignored, because it is lost when the revision leaves the tail.
            var previous: Bytes?
            if wantsPrevious, !event.isCreation {
                previous = try event.withKey { (key) throws(StoreError) in
                    try source.record(of: key, atPinned: main - 1)
                }
            }
            event.previous = previous
            bytes += event.footprintBytes
            events.append(event)
        }

        // Stored sub revisions can have gaps, so only the store knows where the examined events end.
        if examined < slice.events.count {
            slice = try source.slice(ofPinned: main, from: query.sub, maxEvents: examined, maxBytes: .max)
        }
        nextSub = slice.nextSub
    }
}
