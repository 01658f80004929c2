package import MartletPrimitives

/// Notices that a leader's entries reach no majority, although a majority responds to the leader.
///
/// Raft considers such a leader healthy and confirms its reads, because heartbeats suffice for both. The usual causes
/// are stalled disks, and a link that drops large packets. Leadership may come and go on such a link, so the waiting
/// time of all terms is added up until an entry is committed. Owner: `ReplicaTurn`.
package struct CommitMonitor {
    /// The shortest time in which a client's request can time out.
    package static let patienceNanoseconds: UInt64 = 5_000_000_000
    /// Responses are ignored for this long after the wait begins, because their senders may have failed since.
    private static let listeningDelayNanoseconds: UInt64 = 1_000_000_000
    /// A connection that hangs is replaced within this time, and the new one carries heartbeats again.
    private static let silenceNanosecondsMax: UInt64 = 10_000_000_000

    private var commit = LogIndex.zero
    /// How long this member has led with a watched entry after `commit`.
    private var waitedNanoseconds: UInt64 = 0
    /// The time of each member's last message during the wait.
    private var heard: [MemberID: UInt64] = [:]

    package init() {}

    /// False while entries are committed in time. `hear` and `isStalled` need not be called then.
    package var isListening: Bool { waitedNanoseconds >= Self.listeningDelayNanoseconds }

    package mutating func hear(_ member: MemberID, now: UInt64) { if isListening { heard[member] = now } }

    /// - Parameters:
    ///   - last: the last entry to watch.
    ///   - nanoseconds: the length of a tick.
    package mutating func tick(commit: LogIndex, last: LogIndex, isLeader: Bool, nanoseconds: UInt64) {
        if commit != self.commit {
            self = CommitMonitor()
            self.commit = commit
        } else if isLeader, last > commit {
            waitedNanoseconds += nanoseconds
        }
    }

    package func isStalled(at own: MemberID, voters: [MemberID], now: UInt64) -> Bool {
        let responding = voters.count { voter in
            voter == own || heard[voter].map { now < $0 + Self.silenceNanosecondsMax } == true
        }
        return waitedNanoseconds >= Self.patienceNanoseconds && responding > voters.count / 2
    }
}
