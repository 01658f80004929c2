import MartletMVCC
import MartletMemberCore
import NIOCore
import Synchronization

/// Passes requests of an event loop to the owners' threads. Owner: the event loop.
final class ReplicaPath: RequestPath {
    let inboxes: Inboxes
    private let store: Store
    private let raft: RaftStatus
    private let eventLoop: any EventLoop
    private var isTurnScheduled = false

    init(store: Store, raft: RaftStatus, inboxes: Inboxes, eventLoop: any EventLoop) {
        self.store = store
        self.raft = raft
        self.inboxes = inboxes
        self.eventLoop = eventLoop
    }

    var storeHasRoom: Bool { !store.isTailFull }
    var isStopping: Bool { inboxes.isStopping.load(ordering: .relaxed) }
    var servesReadsLocally: Bool { raft.servesReadsLocally.load(ordering: .acquiring) }

    func send(_ event: ReplicaEvent) -> Bool {
        let replica = inboxes.replica
        guard replica.admitsGuests else { return replica.push(event) }

        // The turn runs after the loop has read its sockets, so that their requests share one append.
        if !isTurnScheduled {
            isTurnScheduled = true
            eventLoop.assumeIsolated().execute { [self] in
                isTurnScheduled = false
                replica.runTurnOrWake()
            }
        }

        return replica.push(event, wakesOwner: false)
    }
}
