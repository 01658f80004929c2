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
        /// Lags, and waits in a lane's `waiters` for previous values from the disk.
        case waiting
        /// Lags, and has been taken out of the queue to be sent the events of a scan or of a large revision.
        case taken
        /// Is new and lags, and waits in the hub's `arrivals`.
        case gathered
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
    /// lie in the future, and is not updated as events are sent. Nor is it updated while the watcher is queued.
    var next: Int64
    /// The cohort of a queued watcher, and the index in its `members`.
    var cohort: Cohort?
    var cohortIndex = 0
    /// The index in the variant's `synced` or `queued`.
    var variantIndex = 0
    /// The index in the stream's `watchers`.
    var streamIndex = 0
    /// True if events were sent to the watcher in the current progress interval.
    var hasSentEvents = false
    /// True if a progress notification is due that could not be sent yet.
    var isProgressDue = false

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

    /// The next revision that a lagging watcher needs.
    var neededRevision: Int64 { cohort?.next ?? next }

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
    /// The compact revision, if the watchers want previous values and have started there; otherwise 0. As in etcd,
    /// they do not get the compacted values, although the events in memory keep them for earlier watchers.
    let compactedStart: Int64
    /// The number of watchers in any state.
    fileprivate var watcherCount = 0
    private(set) var synced: [Watcher] = []
    private(set) var queued: [Watcher] = []
    /// While a large revision is measured for some of the watchers: the result so far.
    var extent: ResponseExtent?

    init(group: WatcherGroup, options: EventOptions, compactedStart: Int64) {
        self.group = group
        self.options = options
        self.compactedStart = compactedStart
    }

    func add(_ watcher: Watcher) {
        watcher.variantIndex = synced.count
        synced.append(watcher)
        group.syncedCount += 1
    }

    func remove(_ watcher: Watcher) {
        Self.remove(watcher, from: &synced)
        group.syncedCount -= 1
    }

    func addQueued(_ watcher: Watcher) {
        watcher.variantIndex = queued.count
        queued.append(watcher)
        group.queuedCount += 1
    }

    func removeQueued(_ watcher: Watcher) {
        Self.remove(watcher, from: &queued)
        group.queuedCount -= 1
    }

    /// Removes a watcher from a list. The last one in the list takes its place.
    private static func remove(_ watcher: Watcher, from list: inout [Watcher]) {
        let last = list.removeLast()
        if last !== watcher {
            list[watcher.variantIndex] = last
            last.variantIndex = watcher.variantIndex
        }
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
    /// Each variant has at least one watcher.
    private(set) var variants: [WatcherVariant] = []
    /// The number of watchers in any state.
    var watcherCount = 0
    var syncedCount = 0
    var queuedCount = 0
    /// The index of the matcher's tree that contains the range; nil if it is among the recent ranges.
    var tree: Int?
    /// The index within that tree, or among the recent ranges.
    var slot = 0
    /// During a distribution: the indexes of the matching events in the batch. Otherwise empty.
    var pending: [Int] = []

    init(range: WatchRange) { self.range = range }

    /// Returns a variant, and creates it if needed. Each call must be balanced by one of `release`.
    func acquireVariant(_ options: EventOptions, compactedStart: Int64) -> WatcherVariant {
        let known = variants.first { $0.options == options && $0.compactedStart == compactedStart }
        let variant = known ?? WatcherVariant(group: self, options: options, compactedStart: compactedStart)
        if known == nil { variants.append(variant) }

        variant.watcherCount += 1
        return variant
    }

    func release(_ variant: WatcherVariant) {
        variant.watcherCount -= 1
        if variant.watcherCount == 0 { variants.removeAll { $0 === variant } }
    }
}
