import IOInterfaces
import MVCC
import Primitives
import StateMachine
import Synchronization
import SystemIO
import Transport
import Watch

/// The watch hub of one event loop and its open streams. Owner: the event loop.
final class LoopWatches {
    private let inbox: LoopInbox
    private let store: Store
    private let applied: AppliedStatus
    private let clock = SystemClock()
    private let failStop: FailStop
    private var hub: WatchHub!
    /// Functions that end the open streams with a status, by the identity of the sink.
    private var streams: [ObjectIdentifier: (RPCStatus) -> Void] = [:]

    /// - Parameter source: reads the history for the hub.
    init(
        inbox: LoopInbox, work: LongWork, store: Store, source: StoreWatchSource,
        configuration: WatchConfiguration, applied: AppliedStatus, failStop: FailStop, random: PRNG
    ) {
        self.inbox = inbox
        self.store = store
        self.applied = applied
        self.failStop = failStop
        hub = WatchHub(source: source, configuration: configuration, random: random) {
            [unowned self] in
            work.add(turn)
        }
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

    /// Lets a stream handle a request. Brings the hub up to date first, because a progress answer must include all
    /// revisions.
    func handleRequest(_ handle: () -> WatchRequestOutcome) -> WatchRequestOutcome {
        catchUp()
        return handle()
    }

    /// Gives the hub the store's current revision. A loop without streams is not told of revisions.
    private func catchUp() { hub.newRevisions(upTo: store.currentRevision) }

    func receive(revision: Int64) { hub.newRevisions(upTo: revision) }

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
