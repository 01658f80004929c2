import MemberCore
import Peers

/// Owns the log while there are peers: everything queued goes into one write and one sync.
final class LogThread {
    private let log: LogRunner
    private let inboxes: Inboxes
    private let peers: PeerNetwork

    init(log: LogRunner, inboxes: Inboxes, peers: PeerNetwork) {
        self.log = log
        self.inboxes = inboxes
        self.peers = peers
    }

    /// Returns when the inbox is closed and everything in it is durable.
    func run() {
        log.adopt()
        var items: [LogItem] = []
        while inboxes.log.takeAll(into: &items, waiting: log.patienceNanoseconds) {
            log.write(items)
            handOn()
            log.lookAfterSegments()
            handOn()
        }
        log.close()
    }

    private func handOn() {
        for event in log.actions.events { inboxes.tellReplica(event, wakesOwner: false) }
        if !log.actions.messages.isEmpty { peers.send(log.actions.messages) }
        if !log.actions.events.isEmpty { inboxes.replica.runTurnOrWake() }
    }
}
