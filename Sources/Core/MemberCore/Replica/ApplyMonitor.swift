import MartletPrimitives

/// Notices that this member's state machine hangs, and knows which other members still apply entries. Time is counted
/// in ticks, so that a pause of the whole process does not look like a hang. Owner: `ReplicaTurn`.
struct ApplyMonitor {
    /// The time without progress after which a leader gives way.
    private static let patienceNanoseconds: UInt64 = 10_000_000_000
    /// A successor must have applied the entries that were committed one to two such periods ago. Probes report its
    /// applied index once a second.
    private static let periodNanoseconds: UInt64 = 2_000_000_000

    /// The time for which entries have waited while the applied index has not moved.
    private(set) var stalledNanoseconds: UInt64 = 0
    private var applied = LogIndex.zero
    /// The commit index at the beginning of the previous and of the current period.
    private var commits = (previous: LogIndex.zero, current: LogIndex.zero)
    private var periodAgeNanoseconds: UInt64 = 0
    private var peers: [MemberID: LogIndex] = [:]

    var hangs: Bool { stalledNanoseconds >= Self.patienceNanoseconds }

    /// - Parameters:
    ///   - handedOut: the last entry that the state machine was given.
    ///   - nanoseconds: the length of a tick.
    mutating func tick(applied: LogIndex, handedOut: LogIndex, commit: LogIndex, nanoseconds: UInt64) {
        let isStalled = applied == self.applied && applied < handedOut
        stalledNanoseconds = isStalled ? stalledNanoseconds + nanoseconds : 0
        self.applied = applied

        periodAgeNanoseconds += nanoseconds
        guard periodAgeNanoseconds >= Self.periodNanoseconds else { return }
        commits = (previous: commits.current, current: commit)
        periodAgeNanoseconds = 0
    }

    mutating func hear(_ member: MemberID, applied: LogIndex) { peers[member] = applied }

    /// Returns false if the member has reported that it has not applied entries which were committed seconds ago.
    func keepsUp(_ member: MemberID) -> Bool { peers[member].map { $0 >= commits.previous } ?? true }

    /// True if the member has passed the entry at which this one hangs, and does not hang at a later one.
    ///
    /// - Parameter match: the last entry on the member's disk. A member with a stalled disk applies entries too, but
    ///   cannot win an election.
    func doesBetter(_ member: MemberID, match: LogIndex) -> Bool {
        let reached = min(peers[member] ?? .zero, match)
        return reached > applied && reached >= commits.previous
    }
}
