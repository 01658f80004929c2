import MartletPrimitives

extension Raft {
    /// Advances the election and heartbeat timers by one tick.
    package mutating func tick() {
        noteStep()
        if handOverPatienceTicks > 0 { handOverPatienceTicks -= 1 }
        if waitForVotes() { return }

        electionElapsedTicks += 1
        if role == .leader {
            tickLeader()
        } else {
            handleElectionTimeoutIfDue()
        }
    }

    private mutating func handleElectionTimeoutIfDue() {
        guard isPromotable || isRecovering, electionElapsedTicks >= randomizedElectionTicks else { return }

        if electionElapsedTicks >= campaignTicks, handOverPatienceTicks == 0 {
            electionElapsedTicks = 0
            campaign()
        }

        // This member may be a reserve, or may not campaign before a membership change is applied. It does not hear
        // the leader either, so it must not refuse other candidates.
        if role == .follower { leader = .none }
    }

    private mutating func tickLeader() {
        heartbeatElapsedTicks += 1
        if electionElapsedTicks >= configuration.electionTicks {
            electionElapsedTicks = 0
            if configuration.checkQuorum, !checkQuorum() { return }
        }

        if isAbdicating || transferTarget != .none {
            transferElapsedTicks += 1
            if transferElapsedTicks >= configuration.electionTicks { endTransfer() }
            if role != .leader { return }
        }

        if heartbeatElapsedTicks >= configuration.heartbeatTicks {
            heartbeatElapsedTicks = 0
            if canStartReadRound { openReadRound() }
            sendHeartbeats()
        }
    }

    /// Steps down if no quorum was heard from in the last election timeout; returns false then.
    private mutating func checkQuorum() -> Bool {
        if let own = tracker.progress.position(of: id) { tracker.progress[at: own].recentlyActive = true }
        if !tracker.isQuorumActive(commit: log.commit) {
            becomeFollower(term: term, leader: .none)
            return false
        }

        for position in 0..<tracker.progress.count where tracker.progress.members[position] != id {
            tracker.progress[at: position].recentlyActive = false
        }
        return true
    }

    /// Processes a message from another member. On error the message was dropped.
    ///
    /// - Parameter isConfirmed: the message is known to come from that member, so that its term may be far ahead.
    package mutating func step(_ message: Message, isConfirmed: Bool = false) throws(RaftError) {
        try validate(message, isConfirmed: isConfirmed)
        guard settleTerm(message) else { return }

        switch message.type {
        case .vote, .preVote: handleVoteRequest(message)
        case .propose: throw .malformed(.propose)
        case .readIndex: handleForwardedRead(message)
        case .readIndexResponse: try handleReadIndexResponse(message)
        case .transferLeader:
            if role == .leader { transferLeadership(to: message.from) }
        case .timeoutNow: handleTimeoutNow(message)
        case .append, .heartbeat, .snapshot: try stepFromLeader(message)
        case .appendResponse, .heartbeatResponse:
            if role == .leader { try stepLeader(message) }
        case .voteResponse, .preVoteResponse: handleVoteResponse(message)
        }
    }

    private func validate(_ message: Message, isConfirmed: Bool) throws(RaftError) {
        if message.to != id || message.from == .none { throw .misaddressed }
        if message.from == id, message.type != .transferLeader { throw .misaddressed }
        if isOtherBootstrap(message.bootstrap) {
            throw .otherFounding(message.from, isLeader: message.type.isFromLeader)
        }
        try checkPlausible(message, isConfirmed: isConfirmed)

        switch message.type {
        case .readIndex:
            if message.term != .zero { throw .malformed(message.type) }
        case .append:
            var previous = message.previousEntry
            if message.term == .zero || previous.term > message.term { throw .malformed(message.type) }
            for entry in message.entries {
                let isNext = entry.index == previous.index.advanced(by: 1) && entry.term >= previous.term
                if !isNext || entry.term > message.term { throw .malformed(message.type) }
                previous = EntryID(term: entry.term, index: entry.index)
            }
        case .snapshot:
            guard let snapshot = message.snapshot, snapshot.index > .zero, snapshot.term <= message.term,
                snapshot.configurationState.isConsistent
            else { throw .malformed(message.type) }
        default:
            if message.term == .zero { throw .malformed(message.type) }
        }
    }

    /// Refuses numbers that leave no room for the next term or entry. A term grows by 1 for each election, and by up to
    /// 65536 for the first one after a restart: a jump by 2^32 terms stands for a hundred thousand restarts. An index
    /// of 2^56 stands for two thousand years of a million entries a second. A member that has been away for longer, or
    /// that joins, follows a greater term when its leader is confirmed.
    private func checkPlausible(_ message: Message, isConfirmed: Bool) throws(RaftError) {
        let termMax: UInt64 = isConfirmed ? 1 << 61 : min(term.rawValue, 1 << 60) + 1 << 32
        let index = max(
            message.index, message.commit, message.rejectHint, message.snapshot?.index ?? .zero,
            message.entries.last?.index ?? .zero)
        if message.term.rawValue > termMax || message.logTerm.rawValue > termMax || index.rawValue > 1 << 56 {
            throw .implausible(message.from, term: max(message.term, message.logTerm), index: index)
        }
    }

    /// Compares the message's term with this member's. Adopts a newer term, and refuses or drops a message of an older
    /// one. Returns true if the message needs further processing. Source: the paper, section 5.1.
    private mutating func settleTerm(_ message: Message) -> Bool {
        if message.term == .zero || message.term == term { return true }
        return message.term > term ? settleNewerTerm(message) : settleOlderTerm(message)
    }

    private mutating func settleNewerTerm(_ message: Message) -> Bool {
        switch message.type {
        case .vote, .preVote:
            // A member that hears a leader ignores candidates, unless the leader transfers its leadership. Source: the
            // thesis, section 4.2.3.
            let isForced = message.context == Message.transferContext
            let isInLease =
                configuration.checkQuorum && leader != .none && electionElapsedTicks < configuration.electionTicks
            if isInLease, !isForced { return false }
            if message.type == .preVote, awaitsVotes { return false }

            // A pre-vote only asks; it changes no term.
            if message.type == .vote { becomeFollower(term: message.term, leader: .none) }
        case .preVoteResponse where !message.reject:
            // A granted pre-vote has the term of the request, which this candidate has not reached yet.
            break
        case .append, .heartbeat, .snapshot:
            becomeFollower(term: message.term, leader: message.from)
        case .voteResponse:
            // The election of the newer term may be waiting for disks too. Another campaign would end it, and two
            // candidates could do that to each other for ever.
            let patience = votePatienceTicks
            becomeFollower(term: message.term, leader: .none)
            votePatienceTicks = patience
        default:
            becomeFollower(term: message.term, leader: .none)
        }
        return true
    }

    private mutating func settleOlderTerm(_ message: Message) -> Bool {
        switch message.type {
        case .heartbeat, .append:
            // Tells an old leader the newer term. With check-quorum or pre-vote, a member that has a greater term and
            // wins no election may have no other way to rejoin.
            send(Message(type: .appendResponse, to: message.from))
        case .preVote:
            refuseVote(.preVoteResponse, to: message.from)
        case .vote:
            // As in the paper's figure 2; etcd does not respond. Without pre-votes two voters could otherwise wait for
            // ever: one campaigns at ever higher terms and cannot win, and the other could win and never hears of those
            // terms.
            refuseVote(.voteResponse, to: message.from)
        case .preVoteResponse:
            learnCommit(fromRefusal: message)
        default: break
        }
        return false
    }

    private mutating func stepFromLeader(_ message: Message) throws(RaftError) {
        // A term has one leader: this member, or the one that it has heard from.
        let isSecondLeader = role == .leader || (leader != .none && leader != message.from)
        if isSecondLeader { throw .malformed(message.type) }

        handOverPatienceTicks = 0
        if role == .follower {
            electionElapsedTicks = 0
            leader = message.from
        } else {
            becomeFollower(term: term, leader: message.from)
        }

        // The leader must first learn of the recovery, so that it stops counting this member's responses. It shows that
        // by echoing the recovery's number. A leader whose release has no recovery never does.
        if isRecovering, message.recovery != recovery {
            return send(Message(type: .heartbeatResponse, to: message.from))
        }

        switch message.type {
        case .append: try handleAppend(message)
        case .heartbeat: try handleHeartbeat(message)
        default: try handleSnapshot(message)
        }
    }

    private mutating func stepLeader(_ message: Message) throws(RaftError) {
        guard let position = tracker.progress.position(of: message.from) else {
            throw .unknownSender(message.from)
        }

        noteRecovery(message, position: position)
        tracker.progress[at: position].recentlyActive = true

        if message.type == .appendResponse {
            try handleAppendResponse(message, position: position)
        } else {
            handleHeartbeatResponse(message, position: position)
        }
    }
}
