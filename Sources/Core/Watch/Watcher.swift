import MartletPrimitives

/// One watcher of a stream. Owner: the hub's event loop.
final class Watcher {
    enum State {
        /// Has been sent everything up to the hub's position. Listed in its variant's `synced`.
        case synced
        /// Lags, and waits in the hub's queue.
        case queued
        /// Lags, and waits until its stream has room.
        case parked
        /// Lags, and waits in the hub's `diskWaiters`.
        case waiting
        /// Canceled, or its stream is closed.
        case closed
    }

    /// The watcher's stream, which outlives all its open watchers. Must not be used once the watcher is closed.
    unowned(unsafe) let stream: WatchStream
    let variant: WatcherVariant
    let id: Int64
    let isFragmented: Bool
    let notifiesProgress: Bool
    /// The start revision of the request; 0 to start with the next change.
    let startRevision: Int64

    var state = State.closed
    /// For a lagging watcher, the next revision it needs. For a synced one, the first revision it may be sent: this may
    /// lie in the future, and is not updated as events are sent.
    var next: Int64
    /// The index in the variant's `synced`.
    var variantIndex = 0
    /// The index in the stream's `watchers`.
    var streamIndex = 0
    /// True if events were sent to the watcher in the current progress interval.
    var hasSentEvents = false
    /// True if a progress notification is due that could not be sent yet.
    var isProgressDue = false
    /// During a scan: whether the watcher was sent all the events found for it.
    var isServed = false

    init(
        stream: WatchStream, variant: WatcherVariant, id: Int64, isFragmented: Bool, notifiesProgress: Bool,
        startRevision: Int64, next: Int64
    ) {
        self.stream = stream
        self.variant = variant
        self.id = id
        self.isFragmented = isFragmented
        self.notifiesProgress = notifiesProgress
        self.startRevision = startRevision
        self.next = next
    }

    var wantsPrevious: Bool { variant.options.contains(.previous) }

    /// The lowest revision that a progress response may report to this watcher. A watcher with a start revision must
    /// not be told of earlier ones (etcd#20221). Any other watcher already knows the revision in its `created` reply.
    var progressFloor: Int64 { startRevision > 0 ? startRevision : next - 1 }
}

/// The options that change which events a watcher is sent, and how they are encoded.
struct EventOptions: OptionSet, Hashable {
    let rawValue: UInt8
    static let previous = EventOptions(rawValue: 1)
    static let withoutPuts = EventOptions(rawValue: 2)
    static let withoutDeletes = EventOptions(rawValue: 4)

    func excludes(isDelete: Bool) -> Bool { contains(isDelete ? .withoutDeletes : .withoutPuts) }
}

/// The watchers with the same keys and options, which are sent the same bytes for an event. Owner: the hub's event
/// loop.
final class WatcherVariant {
    unowned let group: WatcherGroup
    let options: EventOptions
    private(set) var synced: [Watcher] = []
    /// During a scan: the lagging watchers that it serves.
    var participants: [Watcher] = []

    init(group: WatcherGroup, options: EventOptions) {
        self.group = group
        self.options = options
    }

    func add(_ watcher: Watcher) {
        watcher.variantIndex = synced.count
        synced.append(watcher)
        group.syncedCount += 1
    }

    /// Removes a synced watcher. The last one in the list takes its place.
    func remove(_ watcher: Watcher) {
        let last = synced.removeLast()
        if last !== watcher {
            synced[watcher.variantIndex] = last
            last.variantIndex = watcher.variantIndex
        }
        group.syncedCount -= 1
    }
}

/// The keys of a watcher: only `key` if `end` is nil, all keys from `key` on if `end` is empty, otherwise the keys from
/// `key` up to, but not including, `end`.
struct WatchRange: Hashable {
    let key: Bytes
    let end: Bytes?

    /// The approximate memory of one watcher in bytes. Keys that several watchers share are counted for each.
    var watcherBytes: Int { key.count + (end?.count ?? 0) + Self.watcherBytesMin }
    /// The measured memory of a watcher that shares its range with no other, without its keys.
    private static let watcherBytesMin = 750
}

/// All watchers of the same keys, so that an event is matched once for all of them. Owner: the hub's event loop.
final class WatcherGroup {
    let range: WatchRange
    /// The group has at most one variant for each combination of options.
    private(set) var variants: [WatcherVariant] = []
    /// The number of watchers in any state.
    var watcherCount = 0
    var syncedCount = 0
    /// The index among the matcher's sorted ranges; -1 if the group is not there.
    var slot = -1
    /// During a distribution: the indexes of the matching events in the batch. Otherwise empty.
    var pending: [Int] = []
    /// During a scan: whether it serves any of the group's watchers.
    var hasParticipants = false

    init(range: WatchRange) { self.range = range }

    var participantsWantPrevious: Bool {
        variants.contains { $0.options.contains(.previous) && !$0.participants.isEmpty }
    }

    func variant(_ options: EventOptions) -> WatcherVariant {
        if let known = variants.first(where: { $0.options == options }) { return known }
        let variant = WatcherVariant(group: self, options: options)
        variants.append(variant)
        return variant
    }
}
