import RaftCore

/// Tracks evidence that the leader's log contradicts this member's log. Only a confirmed message proves it, because
/// anybody can write an unconfirmed one (`PeerNonces`).
struct Suspicion {
    /// A contradiction in an unconfirmed message keeps the suspicion raised for this many ticks.
    private static let ticksMax: UInt64 = 20

    private var lastTick: UInt64?
    private(set) var proven: RaftError?

    /// True while a contradiction is suspected or proven.
    var isRaised: Bool { lastTick != nil || proven != nil }

    mutating func note(_ fault: RaftError, isConfirmed: Bool, tick: UInt64) {
        if isConfirmed { proven = proven ?? fault }
        lastTick = tick
    }

    mutating func expire(tick: UInt64) {
        if let lastTick, tick > lastTick + Self.ticksMax { self.lastTick = nil }
    }
}
