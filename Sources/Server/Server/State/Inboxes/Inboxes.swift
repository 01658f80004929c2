package import MartletMemberCore
import MartletPrimitives
package import Synchronization

/// The inboxes of all owners. Any thread may use them.
package final class Inboxes: Sendable {
    package let replica = Mailbox<ReplicaEvent>(itemsMax: 1 << 16)
    package let log = Mailbox<LogItem>(itemsMax: 1 << 20)
    package let apply = Mailbox<ApplyItem>(itemsMax: 1 << 20)
    package let maintenance = Mailbox<MaintenanceJob>(itemsMax: 64)
    /// Calls that wait until the backend thread has returned disk space to the file system.
    package let defragment = Mailbox<DefragmentRequest>(itemsMax: 64)
    /// The applied entries that continuous backups have yet to send.
    let changes = ChangeJournal()
    package let backendSignal = Signal()
    /// Set when a caller waits for the next commit of the store, which must then not be delayed.
    package let wantsCommit = Atomic<Bool>(false)
    /// Set when the server stops. The inboxes are then closed one after another, beginning with the replica's.
    package let isStopping = Atomic<Bool>(false)
    /// One for each event loop, by loop index.
    package let loops: [LoopInbox]

    package init(loops: [LoopInbox]) { self.loops = loops }

    /// Enqueues a completion in the reserved part of the replica's inbox, so that client load cannot displace it. The
    /// event is dropped if the replica has stopped.
    package func tellReplica(_ event: ReplicaEvent, wakesOwner: Bool = true) {
        let isQueued = replica.push(event, wakesOwner: wakesOwner, bypassesLimit: true)
        invariant(isQueued || isStopping.load(ordering: .acquiring), "the replica's inbox overflowed")
    }

    /// Hands an item to the log or to the state machine. Raft's limits keep the number of items below the size of these
    /// inboxes.
    func hand<Item>(_ item: Item, to inbox: Mailbox<Item>, wakesOwner: Bool = true) {
        let isQueued = inbox.push(item, wakesOwner: wakesOwner, bypassesLimit: true)
        invariant(isQueued || isStopping.load(ordering: .relaxed), "an owner's inbox overflowed")
    }

    /// Sets `LoopInbox.Content.hasMemberNews` for all event loops.
    func tellLoopsOfMember() { for loop in loops { loop.deliver { $0.hasMemberNews = true } } }

    /// Wakes the owners that act when a disk has become full or has room again.
    func tellOfDisk() {
        apply.wake()
        backendSignal.raise()
    }
}
