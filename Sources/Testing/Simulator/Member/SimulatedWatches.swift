import MartletMVCC
import MartletPrimitives
import MartletWatch
import MartletWire

/// A decoded response of a watch stream.
struct WatchDelivery {
    var revision: Int64
    var created: Bool
    var canceled: Bool
    var compactRevision: Int64
    var reason: String
    var events: [WatchedEvent]
}

/// The simulated connection from a watch stream to its client. It holds responses until the client reads them, and is
/// writable while it holds less than `highMark` bytes.
final class SimulatedSink: WatchStreamSink {
    var highMark = Int.max
    private let bug: PlantedBug?
    private var bufferedBytes = 0
    private var buffered: [(delivery: WatchDelivery, size: Int)] = []
    private var sent = 0
    /// The first parts of the response for a large revision.
    private var incomplete: [UInt8] = []
    /// True after a response that cannot be decoded.
    private(set) var isBroken = false

    init(bug: PlantedBug?) { self.bug = bug }

    var isWritable: Bool { bufferedBytes < highMark }
    var isEmpty: Bool { buffered.isEmpty }

    func send(size: Int, _ fill: (UnsafeMutableRawBufferPointer) -> Void) {
        let memory = UnsafeMutableRawBufferPointer.allocate(byteCount: size, alignment: 1)
        defer { memory.deallocate() }
        fill(memory)

        guard let view = try? WatchResponseView(decoding: UnsafeRawBufferPointer(memory)) else {
            isBroken = true
            return
        }

        var delivery = WatchDelivery(
            revision: view.header.revision, created: view.created, canceled: view.canceled,
            compactRevision: view.compactRevision, reason: view.cancelReason, events: [])
        for event in view.events {
            guard let keyValue = event.keyValue else { continue }
            let previous = bug == .dropPrevious ? nil : event.previous.map { Record($0) }
            delivery.events.append(
                WatchedEvent(record: Record(keyValue), isDelete: event.isDelete, previous: previous))
        }

        sent += 1
        let actsNow = sent % 16 == 0 && !delivery.events.isEmpty
        if bug == .loseEvents, actsNow { return }
        add(delivery, size)
        if bug == .repeatEvents, actsNow { add(delivery, size) }
    }

    func beginResponse(size: Int, prefixSize: Int, _ fill: (UnsafeMutableRawBufferPointer) -> Void) {
        incomplete = [UInt8](repeating: 0, count: prefixSize)
        incomplete.withUnsafeMutableBytes { fill($0) }
    }

    func continueResponse(_ events: EncodedEvents, isLast: Bool) {
        incomplete += events.bytes
        if isLast { send(size: incomplete.count) { $0.copyBytes(from: incomplete) } }
    }

    func transferBegan(_ transfer: LargeTransfer) {}

    func transferEnded(isComplete: Bool) { isBroken = isBroken || !isComplete }

    /// Adds a progress response that the hub has not sent, for a planted bug.
    func forge(progress revision: Int64) {
        add(
            WatchDelivery(
                revision: revision, created: false, canceled: false, compactRevision: 0, reason: "", events: []), 16)
    }

    private func add(_ delivery: WatchDelivery, _ size: Int) {
        buffered.append((delivery, size))
        bufferedBytes += size
    }

    /// Removes and returns up to `count` responses.
    func read(_ count: Int) -> [WatchDelivery] {
        let taken = buffered.prefix(count)
        buffered.removeFirst(taken.count)
        for item in taken { bufferedBytes -= item.size }
        return taken.map(\.delivery)
    }
}

/// The watches of one process: production's hub, with the member's store.
final class SimulatedWatches {
    let hub: WatchHub
    private let store: Store
    private let state: State
    private var streams: [WatchStream] = []
    /// The newest revision that the hub was told of.
    private var announcedRevision: Int64
    var isDiskStalled = false

    private final class State {
        var wantsTurn = false
        /// The reads that wait for the disk.
        var reads: [(read: @Sendable (StoreReader) -> Void, then: () -> Void)] = []
        /// The completions of finished reads, which run in the next turn.
        var finished: [() -> Void] = []
    }

    /// - Parameter readsLater: False to read the disk within the hub's turn.
    init(store: Store, clusterID: UInt64, memberID: MemberID, readsLater: Bool, random: inout PRNG) throws(StoreError) {
        announcedRevision = store.currentRevision
        self.store = store

        var configuration = WatchConfiguration()
        configuration.batchBytesMax = [500, 5000, 256 << 10][random.next(in: 0..<3)]
        configuration.historyRevisionsMax = random.next(in: 2..<50)
        configuration.turnScansMax = random.next(in: 1..<5)
        configuration.turnResponsesMax = random.next(in: 2..<40)
        configuration.turnBytesMax = random.next(in: 500..<20_000)
        configuration.progressIntervalNanoseconds = 500_000_000

        let state = State()
        self.state = state
        let reader = readsLater ? store.makeMemoryReader(isBrief: true) : try store.makeReader()
        hub = WatchHub(
            source: StoreWatchSource(store: store, reader: reader, later: { state.reads.append(($0, $1)) }) {
                WatchIdentity(clusterID: clusterID, memberID: memberID.rawValue, raftTerm: 1)
            }, configuration: configuration, random: PRNG(seed: random.next())
        ) { state.wantsTurn = true }
    }

    // An open stream and the hub keep each other alive, and the store with them.
    deinit { for stream in streams { stream.close() } }

    /// True if the event loop has something to do for watchers.
    var hasWork: Bool {
        state.wantsTurn || announcedRevision < store.currentRevision || !state.finished.isEmpty
            || !state.reads.isEmpty && !isDiskStalled
    }

    /// One turn of the event loop.
    func turn(now: UInt64) throws(StoreError) {
        // A read ends one turn after it was made, so that writes and compactions can come in between.
        for then in exchange(&state.finished, with: []) { then() }
        for (read, then) in isDiskStalled ? [] : exchange(&state.reads, with: []) {
            read(try store.makeReader())
            state.finished.append(then)
        }

        announcedRevision = store.currentRevision
        hub.newRevisions(upTo: announcedRevision)
        if state.wantsTurn {
            state.wantsTurn = false
            try hub.turn()
        }

        hub.tick(now: now)
        hub.checkInvariants()
    }

    /// Gives the hub the revisions that it was not told of. Called before each request, as in production.
    func catchUp() { hub.newRevisions(upTo: store.currentRevision) }

    /// Opens a stream with one watcher.
    func open(
        _ range: KeyRange, from start: Int64, wantsPrevious: Bool, sink: SimulatedSink
    ) -> WatchStream {
        catchUp()
        let stream = hub.openStream(sink: sink)
        streams.append(stream)

        range.key.withUnsafeBytes { key in
            range.end.withUnsafeBytes { end in
                var request = WatchCreateRequestView()
                request.key = key
                request.rangeEnd = end
                request.startRevision = start
                request.prevKv = wantsPrevious
                request.progressNotify = true
                _ = stream.create(request)
            }
        }
        return stream
    }
}
