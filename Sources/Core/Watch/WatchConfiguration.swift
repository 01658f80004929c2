package import MartletMVCC
package import MartletPrimitives

/// The limits and intervals of a hub. The limits of a turn keep its duration to about a millisecond.
package struct WatchConfiguration: Sendable {
    /// Bytes of events read from the store at once. The read still completes its last revision.
    package var batchBytesMax = 256 << 10
    /// Bytes of previous values that one read from the disk fetches. It still completes its last revision.
    package var previousBytesMax = 2 << 20
    /// Events of one revision that one turn handles, and their bytes with the previous values. A revision that exceeds
    /// either is *large*: its watchers lag while it is measured and sent in slices.
    package var revisionEventsMax = 16_384
    package var revisionBytesMax = 8 << 20
    /// Events in one slice of a large revision.
    package var sliceEventsMax = 2048
    /// Bytes of events that fit into a gRPC message beside the header. A watcher that needs more for one revision and
    /// allows no fragments is canceled as compacted.
    package var responseBytesMax = Int(Int32.max) - 128
    /// Revisions read from history at once.
    package var historyRevisionsMax = 1000
    /// Reads for lagging watchers in one turn.
    package var turnScansMax = 4
    /// Responses sent in one turn. The remaining watchers wait for the next turn.
    package var turnResponsesMax = 1024
    /// Bytes sent in one turn. The response that exceeds the limit is still sent.
    package var turnBytesMax = 2 << 20
    /// A response of at least this many bytes is not copied for each stream. The streams share the encoded events.
    package var sharedBytesMin = 32 << 10
    /// The size in bytes at which a response is split for watchers that ask for fragments: the largest request plus 512
    /// KiB, as in etcd.
    package var fragmentBytesMax = (3 << 19) + (512 << 10)
    /// The time for which a watcher must be idle before it is sent a progress notification; at least 100 ms.
    package var progressIntervalNanoseconds: UInt64 = 600_000_000_000
    /// The limit of watchers on one stream. Further ones are reported as created and canceled at once, with the reason
    /// `tooManyRequests`.
    package var streamWatchersMax = 65_536
    /// Bytes of memory for all watchers of the hub, mostly for their keys. Further watchers are refused as for
    /// `streamWatchersMax`.
    package var watcherBytesMax = 128 << 20
    /// Replies that may wait because the client does not read them. One more makes `WatchStream` return `overloaded`.
    package var stalledRepliesMax = 1024

    package init() {}
}

/// The texts of `cancel_reason`, which clients compare. Source: docs/internals/etcd-behaviour.md, sections 1.2 and 2.
package enum WatchCancelReason {
    package static let emptyRange = "mvcc: watcher range is empty"
    package static let duplicateID = "mvcc: duplicate watch ID provided on the WatchStream"
    package static let compacted = "etcdserver: mvcc: required revision has been compacted"
    package static let tooManyRequests = "etcdserver: too many requests"
}

/// The numbers that a hub reports as metrics. Totals start when the hub is created.
package struct WatchCounters: Equatable, Sendable {
    package var streams = 0
    package var watchers = 0
    /// The approximate memory of all watchers in bytes.
    package var watcherBytes = 0
    /// Watchers that have not yet been sent all events; "slow watchers" in etcd's metrics.
    package var slowWatchers = 0
    /// The number of revisions that lagging watchers have yet to process, summed over the watchers.
    package var pendingRevisions: Int64 = 0
    /// Events in sent responses, each counted once for each watcher.
    package var eventsSent: UInt64 = 0
    package var responsesSent: UInt64 = 0
    /// Reads from the store's file, which are slower than reads of recent events from memory.
    package var historyScans: UInt64 = 0

    package init() {}
}

/// Takes the responses of one watch stream. Implemented by the server's gRPC stream.
package protocol WatchStreamSink: AnyObject {
    /// Sends one `WatchResponse` of `size` bytes. The implementation must call `fill`, which writes all the bytes,
    /// exactly once before it returns. It must keep the order of the calls, and must take responses even when
    /// `isWritable` is false. It must not call the hub or its streams; errors are reported later.
    func send(size: Int, _ fill: (UnsafeMutableRawBufferPointer) -> Void)

    /// Sends one large `WatchResponse`: `prefixSize` bytes that `fill` writes, then the bytes of `events` in `range`.
    /// Other streams send the same `events`, so a sink should keep the object instead of a copy. Otherwise like `send`
    /// above.
    func send(
        prefixSize: Int, _ fill: (UnsafeMutableRawBufferPointer) -> Void, events: EncodedEvents, _ range: Range<Int>)

    /// Begins one `WatchResponse` of `size` bytes with the `prefixSize` bytes that `fill` writes. Only calls of
    /// `continueResponse` follow until the response is complete.
    func beginResponse(size: Int, prefixSize: Int, _ fill: (UnsafeMutableRawBufferPointer) -> Void)
    func continueResponse(_ events: EncodedEvents, isLast: Bool)

    /// Called before the responses for a large revision. They keep history from being removed, so the sink should
    /// close the stream if its client takes too long.
    func transferBegan(_ transfer: LargeTransfer)
    /// Called after these responses. If they could not be completed, the stream must be closed soon.
    func transferEnded(isComplete: Bool)

    /// True if the buffered bytes are below the high-water mark. When the value changes from false to true,
    /// `WatchStream.becameWritable()` must be called.
    var isWritable: Bool { get }
}

extension WatchStreamSink {
    /// The default for sinks that cannot share memory: it copies the events into the response.
    package func send(
        prefixSize: Int, _ fill: (UnsafeMutableRawBufferPointer) -> Void, events: EncodedEvents, _ range: Range<Int>
    ) {
        send(size: prefixSize + range.count) { buffer in
            fill(UnsafeMutableRawBufferPointer(rebasing: buffer[..<prefixSize]))
            buffer[prefixSize...].copyBytes(from: events.bytes[range])
        }
    }
}

/// The cluster, member and raft term in the header of each response.
package struct WatchIdentity: Equatable, Sendable {
    package var clusterID: UInt64
    package var memberID: UInt64
    package var raftTerm: UInt64

    package init(clusterID: UInt64, memberID: UInt64, raftTerm: UInt64) {
        self.clusterID = clusterID
        self.memberID = memberID
        self.raftTerm = raftTerm
    }
}

/// The store that a hub reads. All methods are called on the hub's event loop. Those that throw may throw
/// `.wouldBlock`, and the hub then repeats the call within `readLater`.
package protocol WatchSource: AnyObject {
    /// The newest published revision.
    var currentRevision: Int64 { get }
    /// The oldest revision that can still be read; less than 1 if nothing was compacted.
    var compactRevision: Int64 { get }
    /// The oldest revision that `tailEvents` can return.
    var tailStart: Int64 { get }
    var identity: WatchIdentity { get }

    /// Asks the store to keep previous values from now on. May be called any number of times. For older events, the hub
    /// reads the previous values with `record`.
    func wantPrevious()

    /// Returns the revisions after `after` up to `through` from the recent events in memory, in ascending order and
    /// with previous values where known. The result contains whole revisions, at least one if there is any, and ends
    /// after about `maxBytes` bytes. Returns nil if the revision after `after` is no longer in memory.
    func tailEvents(after: Int64, through: Int64, maxBytes: Int) -> [RevisionEvents]?

    /// Returns the record of `key` at `revision`; nil if the key did not exist or the revision has been compacted.
    func record(of key: UnsafeRawBufferPointer, at revision: Int64) throws(StoreError) -> Bytes?

    /// Returns events like `tailEvents`, but from the store's file. `through` is the last revision that was examined.
    /// It is at least `after + 1` if that revision is published and no longer in memory. A revision that is large by
    /// `limits` may be incomplete, and previous values beyond `limits.previousBytesMax` may be missing.
    func historyEvents(
        after: Int64, maxBytes: Int, limits: WatchConfiguration, wantPrevious: Bool
    ) throws(StoreError) -> (events: [RevisionEvents], through: Int64)

    /// Returns the size of the record of `key` at `revision`, or 0 if there is none. Never needs the disk.
    func recordBytes(of key: UnsafeRawBufferPointer, at revision: Int64) -> Int

    /// Keeps the history from `revision` on until the result is released. Returns nil if it has been compacted.
    func pin(_ revision: Int64) -> (any Sendable)?

    /// Like `record(of:at:)` for a revision that a pin protects, even if it has been compacted since.
    func record(of key: UnsafeRawBufferPointer, atPinned revision: Int64) throws(StoreError) -> Bytes?

    /// Returns up to `maxEvents` events of a revision that a pin protects, from a sub revision on. A read from the disk
    /// also ends after about `maxBytes` bytes.
    func slice(ofPinned main: Int64, from sub: UInt32, maxEvents: Int, maxBytes: Int) throws(StoreError) -> EventSlice

    /// Calls `read` on a thread that may wait for the disk, with a source that belongs to that thread. Afterwards calls
    /// `then` on the hub's event loop, but not from within a call of the hub.
    func readLater(_ read: @escaping WatchRead, then: @escaping () -> Void)
}

/// A read of a hub that may wait for the disk.
package typealias WatchRead = @Sendable (any WatchSource) -> Void
