import MartletPrimitives
import MartletRaftCore
import MartletStateMachine

/// How far a leader has come with the floor of a move.
enum FloorProgress {
    case notBegun
    /// The entry is in the log. The move waits for it until that tick.
    case awaited(EntryID, untilTick: UInt64)
    case finished
}

/// Marks the disk that a member leaves behind when it moves.
///
/// Before the move, the leader appends an empty entry: the floor. No earlier copy of the member's disk can have it.
/// Once the floor is committed and the member has acknowledged it, the leader appends `LogRecord.floor`, and then the
/// move. So every log with the move has the record, and its member exposes the old disk with its first message
/// (`stampFence`). The disk that has moved is never accused, because it keeps a committed entry for ever.
extension Replica {
    /// - Throws: a temporary error while the change must wait for its floor.
    func recordFloor(before change: inout HeldProposals.Change) throws(ProposalError) {
        guard let mover = change.change.changes.first(where: { $0.step == .updateMember })?.member else { return }
        guard raft.isMember(mover) else { return }
        // Each of two voters has every committed entry, so an old disk cannot elect a leader that lacks one.
        guard configuration.voters.count > 2 else { return }

        // The leader cannot tell a member that is down from one that has just started, so it waits for both.
        if case .notBegun = change.floor {
            change.floor = .awaited(try raft.propose([Bytes()]), untilTick: tick + UInt64(options.floorTicksMax))
        }
        guard case .awaited(let floor, let untilTick) = change.floor else { return }
        // Another leader may have replaced the entry.
        guard floor.term == raft.term else { throw .notLeader }

        if min(raft.commit, raft.match(of: mover)) >= floor.index {
            try raft.propose([LogRecord.floor(mover, floor).payload])
        } else if tick < untilTick {
            throw .configurationChangePending
        }

        // A member that is down moves without a floor, because its log does not differ from that of its copy.
        change.floor = .finished
    }
}
