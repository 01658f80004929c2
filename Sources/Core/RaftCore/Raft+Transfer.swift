package import MartletPrimitives

/// Leadership transfer. Source: the thesis, section 3.10.
extension Raft {
    /// Transfers leadership to `target`. The leader stops taking proposals, brings `target` up to date and tells it to
    /// campaign. When that fails within an election timeout, the leader takes proposals again. A follower forwards the
    /// request. No effect without a leader, and when `target` is no voter or leads already.
    package mutating func transferLeadership(to target: MemberID) {
        guard role == .leader else {
            if role == .follower, leader != .none, leader != target { forwardTransfer(to: target) }
            return
        }

        guard target != id, target != transferTarget, tracker.configuration.voters.contains(target),
            let progress = tracker.progress[target], progress.counts(commit: log.commit)
        else { return }

        // Repeated requests delay neither the quorum check nor the end of an abdication.
        if !isAbdicating { transferElapsedTicks = 0 }
        transferTarget = target
        owesAppends = true
        finishTransferIfCaughtUp(target, match: progress.match)
    }

    /// Ends a transfer that has not succeeded within an election timeout. The leader takes proposals again, or steps
    /// down when it abdicates.
    mutating func endTransfer() {
        if isAbdicating {
            becomeFollower(term: term, leader: .none)
            return
        }

        transferTarget = .none
        transferElapsedTicks = 0
        leaveJointIfDue()
    }

    private mutating func forwardTransfer(to target: MemberID) {
        // The sender of this message is the member that is to lead, as in etcd.
        outbox.append(Message(type: .transferLeader, to: leader, from: target, term: term))
    }

    mutating func finishTransferIfCaughtUp(_ member: MemberID, match: LogIndex) {
        if role == .leader, member == transferTarget, match == log.lastIndex {
            send(Message(type: .timeoutNow, to: member))
            if reserves.contains(id) { handOverPatienceTicks = 10 * configuration.electionTicks }
        }
    }
}
