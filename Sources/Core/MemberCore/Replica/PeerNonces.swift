import MartletPrimitives
import MartletRaftCore

/// Distinguishes genuine messages from forged ones, on connections that do not prove who the sender is.
///
/// Each process draws a random nonce. Each message carries the nonce of its sender and echoes the newest nonce that the
/// sender has heard from the receiver. A forger that only writes to a peer port never sees a nonce, and has none to
/// echo.
///
/// A message without the right echo can also come from a member that has not heard of this process yet. A candidate is
/// therefore judged by its term and its log, and a leader is told the nonce and then repeats its message.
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
    }

    /// This process's nonce.
    private let own: UInt64
    /// A leader counts as confirmed for this many ticks after its last message.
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
        message.echo = peers[message.to]?.nonce ?? 0
    }

    /// Judges a message that has arrived, and learns its sender's nonce.
    mutating func judge(_ message: PeerMessage, tick: UInt64) -> Verdict {
        if message.claim == .transfer { return .unconfirmed }

        let sender = message.from
        if message.echo == own {
            peers[sender] = Peer(nonce: message.nonce, hasEchoed: true)
            if message.claim == .leader { leader = (sender, tick) }
            return .confirmed
        }

        if message.nonce != 0, peers[sender]?.hasEchoed != true { peers[sender] = Peer(nonce: message.nonce) }
        return message.claim == .candidate ? .unconfirmed : .refused
    }

    /// Records this member as the confirmed leader.
    mutating func noteLeading(_ id: MemberID, tick: UInt64) { leader = (id, tick) }

    /// Resets a member's confirmation after its connection broke or was reopened. The member may have restarted.
    mutating func forget(_ member: MemberID) {
        peers[member]?.hasEchoed = false
        if leader?.member == member { leader = nil }
    }
}
