package import MartletPrimitives

/// Lets a member apply committed entries that its own disk has not synced, so that its clients outlast a stall.
///
/// A quorum has synced such an entry, so it is final. Its effects stay in memory until it is durable here too
/// (`storableIndex`), and a crash therefore leaves the files of a member that merely lags.
///
/// Acknowledgements still wait for the disk, and without them a leader would soon stop sending. So the member reports
/// the last entry that it has received. A report decides what the leader sends next, and never what it commits.
/// docs/internals/raft.md has the argument.
extension Raft {
    /// The last entry whose effects the state machine may write to its disk. It never goes back.
    package var storableIndex: LogIndex { min(log.commit, log.durable) }

    /// True while entries need not be durable here to be applied.
    var appliesAhead: Bool {
        log.flights.bytes < configuration.unsyncedBytesMax && !waitsForDisk && !isRecovering
    }

    // MARK: Follower

    /// Responds to a heartbeat. The response includes a report if acknowledgements are waiting for the disk. Each
    /// report opens the leader's window again, so a member beyond its limit makes none.
    mutating func sendHeartbeatResponse(context: Bytes = Bytes()) {
        var response = Message(type: .heartbeatResponse, to: leader, context: context)
        if appliesAhead, log.durable < log.lastIndex { response.receivedEntry = log.last }

        unreportedAppends = 0
        send(response)
    }

    /// Reports new entries before the next heartbeat, if the leader would otherwise pause. A new leader waits for the
    /// response to its first append, and any leader waits when its window is full.
    mutating func reportIfDue(lastBefore: EntryID) {
        guard appliesAhead, log.last != lastBefore else { return }
        unreportedAppends += 1

        let isNewLeader = lastBefore.term < term
        let isWindowFilling = unreportedAppends >= configuration.inflightMessagesMax / 4
        if isNewLeader || isWindowFilling { sendHeartbeatResponse() }
    }

    // MARK: Leader

    /// Continues to replicate after the entry that a member reports, if this log contains that entry.
    mutating func handleReport(_ received: EntryID, position: Int) {
        guard received.index > .zero, log.matches(received) else { return }
        tracker.progress[at: position].noteReceived(received.index)
    }
}
