import MemberCore
import Peers

/// Gives the replica thread access to the log, either through the log thread's inbox, or directly.
///
/// A member without peers has no log thread. Its replica thread writes the log itself, because no other member waits
/// for heartbeats during a sync. That saves two wake-ups per write: 11 % more puts per second with one writer, and
/// 13 % with 10 connections of 100 calls. With its first peer the member gets a log thread, and keeps it.
///
/// Owner: the replica thread.
final class LogAccess {
    private let inboxes: Inboxes
    private let peers: PeerNetwork
    /// Set while the replica thread owns the log.
    private var own: LogRunner?
    /// The log's thread, once there is one.
    private var thread: WorkerThread?

    init(log: LogRunner, inboxes: Inboxes, peers: PeerNetwork) {
        own = log
        self.inboxes = inboxes
        self.peers = peers
    }

    /// Makes the calling thread the owner.
    func adopt() { own?.adopt() }

    /// The number of entries that the replica thread applies itself, as a guest. More are left to the apply thread,
    /// which then works during the next sync. Under a real API server, guests and rests saved 15 % of the CPU time.
    var guestEntriesMax: Int { own == nil ? 0 : 8 }

    /// The time that the replica thread may sleep without an event; nil if the log has its own thread.
    var patienceNanoseconds: UInt64? { own?.patienceNanoseconds }

    /// Answers for the replica, after `take` has returned true.
    var answers: [ReplicaEvent] { own?.actions.events ?? [] }

    /// Hands items to the log's owner. Returns true if this thread wrote them itself and `answers` is not empty.
    func take(_ items: [LogItem], hasPeers: Bool) -> Bool {
        if hasPeers, let own { startThread(own) }
        guard let own else {
            for item in items { inboxes.hand(item, to: inboxes.log) }
            return false
        }
        own.write(items)
        // A joining member has no configuration and thus no peers yet, but it must answer the members that write to it.
        if !own.actions.messages.isEmpty { peers.send(own.actions.messages) }
        if own.actions.events.isEmpty { own.lookAfterSegments() }
        return !own.actions.events.isEmpty
    }

    /// Moves the log to a thread of its own. The replica thread does not touch it again.
    private func startThread(_ log: LogRunner) {
        own = nil
        nonisolated(unsafe) let logThread = LogThread(log: log, inboxes: inboxes, peers: peers)
        thread = WorkerThread.start("martlet-log") { logThread.run() }
        inboxes.replica.admitGuests()
    }

    /// Closes the log if the replica thread owns it.
    func close() { own?.close() }

    /// Waits for the log's thread to end. Called when the replica thread has ended.
    func join() { thread?.join() }
}
