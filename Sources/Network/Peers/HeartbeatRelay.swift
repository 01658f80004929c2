import MartletRaftCore
import NIOCore

/// Repeats a leader's last heartbeat while a large message of that leader is arriving.
///
/// Heartbeats wait behind that message. On a slow link the follower would campaign, the leader would step down, and the
/// entry would be lost with every attempt. Arriving bytes show as well as a heartbeat that the leader is there, and
/// Raft allows the network to repeat any message. Owner: the stream's event loop.
struct HeartbeatRelay {
    static let interval = TimeAmount.milliseconds(100)

    private var heartbeat: Message?
    /// When the heartbeat is repeated next; nil while no message is partly received.
    private var next: NIODeadline?

    mutating func received(_ messages: [Message]) {
        heartbeat = messages.last { $0.type == .heartbeat } ?? heartbeat
        next = nil
    }

    /// Returns the heartbeat if it is to be repeated now.
    mutating func receivedPart(now: NIODeadline) -> Message? {
        let isDue = next.map { now >= $0 } ?? false
        if isDue || next == nil { next = now + Self.interval }
        return isDue ? heartbeat : nil
    }
}
