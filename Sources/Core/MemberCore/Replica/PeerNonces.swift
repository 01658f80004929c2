import Primitives
import RaftCore

/// Distinguishes genuine messages from forged ones, on connections that do not prove who the sender is.
///
/// Each process draws a random nonce. Each message carries the nonce of its sender and echoes the newest nonce that the
/// sender has heard from the receiver. A forger that only writes to a peer port never sees a nonce, and has none to
/// echo.
///
/// A message without the right echo can also come from a process that has just started, or from an earlier version,
/// which has no nonce. `judge` decides whether such a message is processed.
struct PeerNonces {
    enum Verdict {
        /// The message echoes this process's nonce.
        case confirmed
        /// The sender of the message is uncertain.
        case unconfirmed
        /// The message must have no effect.
        case refused
    }

    private struct Peer {
        var nonce: UInt64
        /// The member has echoed this process's nonce. From then on only a confirmed message changes `nonce`.
        var hasEchoed = false
        /// The member has sent a nonce since the connection to it was opened, so it is of this version.
        var isCurrent = true
    }

    /// This process's nonce; 0 switches all checks off.
    private let own: UInt64
    /// Unconfirmed leaders are ignored for this many ticks after a confirmed message from a leader.
    private let leaderTicksMax: UInt64
    private var peers: [MemberID: Peer] = [:]
    /// The last confirmed leader, which can be this member, and the tick of the confirmation.
    private var leader: (member: MemberID, tick: UInt64)?

    init(own: UInt64, electionTicks: Int) {
        self.own = own
        leaderTicksMax = UInt64(electionTicks)
    }

    /// Returns whether a leader was confirmed within the last `leaderTicksMax` ticks.
    func hasLeader(tick: UInt64) -> Bool { leader.map { tick <= $0.tick + leaderTicksMax } ?? false }

    /// Writes both nonces into an outgoing message.
    func stamp(_ message: inout Message) {
        message.nonce = own
        message.echo = own == 0 ? 0 : peers[message.to]?.nonce ?? 0
    }

    /// Judges a message that has arrived, and learns its sender's nonce.
    mutating func judge(_ message: Message, tick: UInt64) -> Verdict {
        if own == 0 { return .confirmed }
        // A transfer request has the new leader in its `from` field, so its real sender is unknown.
        if message.type == .transferLeader { return .unconfirmed }
        let sender = message.from
        if message.echo == own {
            peers[sender] = Peer(nonce: message.nonce, hasEchoed: true)
            if message.type.isFromLeader { leader = (sender, tick) }
            return .confirmed
        }
        let known = peers[sender]
        if message.nonce != 0, known?.hasEchoed != true { peers[sender] = Peer(nonce: message.nonce) }
        // A candidate may have restarted. Its request is judged by its term and its log.
        if message.type == .vote || message.type == .preVote { return .unconfirmed }
        // A member of this version has received the nonce, and would have echoed it.
        if known?.isCurrent == true { return .refused }
        return message.type.isFromLeader && hasLeader(tick: tick) ? .refused : .unconfirmed
    }

    /// Records this member as the confirmed leader.
    mutating func noteLeading(_ id: MemberID, tick: UInt64) { leader = (id, tick) }

    /// Resets a member's confirmation after its connection broke or was reopened. The member may now run an earlier
    /// version.
    mutating func forget(_ member: MemberID) {
        peers[member]?.hasEchoed = false
        peers[member]?.isCurrent = false
        if leader?.member == member { leader = nil }
    }
}
