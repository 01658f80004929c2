import MartletIOInterfaces
import MartletMVCC
import MartletPrimitives
import MartletStateMachine
import MartletSystemIO
import MartletTransport
import MartletWatch
import NIOCore
import Synchronization

/// The watch hub of one event loop and its open streams. Owner: the event loop.
final class LoopWatches {
    /// With more lagging watchers than this, a turn of the hub may take long, and is left to `LongWork`.
    private static let promptWatchersMax = 16
    /// The time for which a resuming watcher may wait for others. etcd serves all lagging watchers at this interval.
    private static let arrivalInterval = TimeAmount.milliseconds(100)

    private let inbox: LoopInbox
    private let work: LongWork
    private let store: Store
    private let applied: AppliedStatus
    private let clock = SystemClock()
    private let failStop: FailStop
    private var hub: WatchHub!
    /// Whether the hub has asked for a turn during `withTurnAtOnce`; nil outside that function.
    private var isTurnRequested: Bool?
    /// Functions that end the open streams with a status, by the identity of the sink.
    private var streams: [ObjectIdentifier: (RPCStatus) -> Void] = [:]

    /// - Parameter identity: called for the header of each response.
    init(
        inbox: LoopInbox, work: LongWork, store: Store, reads: LoopReads, configuration: WatchConfiguration,
        applied: AppliedStatus, random: PRNG, identity: @escaping () -> WatchIdentity
    ) {
        self.work = work
        self.inbox = inbox
        self.store = store
        self.applied = applied
        failStop = reads.failStop

        let later: StoreWatchSource.Later = { [weak self] read, done in
            reads.run(.disk, bytes: .max, bypassesLimit: true, while: { self != nil }) { (reader) throws(StoreError) in
                read(reader)
            } then: { result in
                // The read fails only when the member stops.
                if case .success = result { self?.withTurnAtOnce(done) }
            }
        }

        let source = StoreWatchSource(store: store, reader: reads.reader, later: later, identity: identity)
        hub = WatchHub(source: source, configuration: configuration, random: random) { [unowned self] in
            if isTurnRequested == nil { work.add(turn) } else { isTurnRequested = true }
        }
        hub.gatherArrivals { [weak self] in self?.beginArrivalInterval() }
    }

    private func beginArrivalInterval() {
        inbox.eventLoop.assumeIsolated().scheduleTask(in: Self.arrivalInterval) { [weak self] () -> Void in
            self?.hub.endArrivalInterval()
        }
    }

    /// Runs `body`. If the hub asks for a turn meanwhile and few watchers lag, runs that turn immediately. An update of
    /// a key whose previous value is on the disk needs two turns, and `LongWork` would add a timer and a wake-up to
    /// each.
    private func withTurnAtOnce(_ body: () -> Void) {
        isTurnRequested = false
        body()

        guard isTurnRequested.take() == true else { return }
        if hub.counters.slowWatchers <= Self.promptWatchersMax { turn() } else { work.add(turn) }
    }

    private func turn() {
        do throws(StoreError) { try hub.turn() } catch { failStop("reading history", error) }
    }

    var counters: WatchCounters { hub.counters }
    var watchedKeys: [(key: Bytes, watchers: Int)] { hub.watchedKeys }

    /// Opens a stream.
    ///
    /// - Parameter end: ends the stream's call with a status.
    func open(_ sink: some WatchStreamSink, end: @escaping (RPCStatus) -> Void) -> WatchStream {
        streams[ObjectIdentifier(sink)] = end
        inbox.setWantsRevisions(true)
        return hub.openStream(sink: sink)
    }

    func closed(_ sink: some WatchStreamSink) {
        streams[ObjectIdentifier(sink)] = nil
        inbox.setWantsRevisions(!streams.isEmpty)
    }

    /// Lets a stream handle a request. Brings the hub up to date first, because a progress response must include all
    /// revisions.
    func handleRequest(_ handle: () -> WatchRequestOutcome) -> WatchRequestOutcome {
        catchUp()
        return handle()
    }

    /// Gives the hub the store's current revision. A loop without streams is not told of revisions.
    private func catchUp() { hub.newRevisions(upTo: store.currentRevision) }

    func receive(revision: Int64) { withTurnAtOnce { hub.newRevisions(upTo: revision) } }

    func tick() {
        endIfCorrupt()
        hub.tick(now: clock.now())
    }

    /// Ends all watches when an alarm CORRUPT names this member. The clients then go to another member.
    private func endIfCorrupt() {
        guard !streams.isEmpty, applied.isCorrupt.load(ordering: .relaxed) else { return }
        for end in Array(streams.values) { end(RPCStatus(.corrupt)) }
    }
}
