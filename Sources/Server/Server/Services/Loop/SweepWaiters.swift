import MartletMVCC
import MartletPrimitives
import MartletTransport
import Synchronization

/// The calls for physical compactions, which wait until the compacted revisions are removed. Owner: the event loop.
final class SweepWaiters {
    private let store: Store
    private let inboxes: Inboxes
    private var waiters: [(revision: Int64, call: RPCCall, response: Bytes)] = []

    init(store: Store, inboxes: Inboxes) {
        self.store = store
        self.inboxes = inboxes
    }

    /// Responds to the compaction at `revision` once its removals are done.
    func add(_ revision: Int64, _ call: RPCCall, response: Bytes) {
        // The first write has revision 2, so there is nothing to remove before it.
        guard revision > 1, store.numbers().sweptRevision < revision else { return call.reply(response) }

        waiters.append((revision, call, response))
        inboxes.wantsCommit.store(true, ordering: .releasing)
        inboxes.backendSignal.raise()
    }

    /// Responds to the compactions up to `revision`, whose removals are done.
    func release(through revision: Int64) {
        for waiter in waiters where waiter.revision <= revision { waiter.call.reply(waiter.response) }
        waiters.removeAll { $0.revision <= revision }
    }

    /// Removes calls whose clients have disconnected.
    func tick() { waiters.removeAll { !$0.call.isLive } }

    func stop() { waiters = [] }
}
