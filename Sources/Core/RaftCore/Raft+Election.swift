package import MartletPrimitives

/// Leader election. Source: the paper, section 5.2; the thesis, sections 3.4, 9.6.
extension Raft {
    enum CampaignKind {
        /// Asks for pre-votes. No term changes.
        case preElection
        case election
        /// The leader transfers its leadership. Voters do not wait for the end of its lease.
        case transfer
    }

    /// True if this member may become leader: it is a voter, and is not recovering from a lost log.
    var isPromotable: Bool {
        guard let own = tracker.progress[id] else { return false }
        return !own.isLearner && !isRecovering
    }

    /// Campaigns now, as if the election timeout had passed. Does nothing on a leader, on a member that is no voter,
    /// and while committed membership changes are unapplied (the campaign would count with old quorums).
    package mutating func campaign() {
        campaignIfAllowed(configuration.preVote ? .preElection : .election)
    }

    /// Forgets the leader and keeps the term. Call it when the leader is known to be gone: this member then grants
    /// pre-votes before the leader's lease ends. No effect on a leader or candidate.
    package mutating func forgetLeader() {
        if role == .follower { leader = .none }
    }

    /// Handles a broken connection to `member`. If that member is the leader, this follower forgets it and campaigns
    /// within a third of an election timeout. The delay is random, so that followers rarely campaign at the same time.
    ///
    /// A leader that still runs loses nothing: members that hear it refuse the pre-vote.
    package mutating func leaderIsGone(_ member: MemberID) {
        guard role == .follower, leader == member else { return }
        forgetLeader()

        let remainingTicks = 1 + random.next(in: 0..<max(1, configuration.electionTicks / 3))
        electionElapsedTicks = max(electionElapsedTicks, randomizedElectionTicks - remainingTicks)
    }

    mutating func resetElectionTimer() {
        electionElapsedTicks = 0
        randomizedElectionTicks = configuration.electionTicks + random.next(in: 0..<configuration.electionTicks)
    }

    /// The ticks without a leader after which this member campaigns. A reserve lets the others try twice first.
    var campaignTicks: Int { randomizedElectionTicks + (reserves.contains(id) ? 3 * configuration.electionTicks : 0) }

    /// Ends a reserve's wait, because a candidate has a shorter log. That candidate may be the only other voter left.
    private mutating func noteShorterLog() {
        guard reserves.contains(id), role == .follower else { return }

        let hasLostLeader = leader == .none || electionElapsedTicks >= configuration.electionTicks
        if hasLostLeader { electionElapsedTicks = campaignTicks }
    }

    private var isVoteUnwritten: Bool {
        vote != .none && (durableHardState.term != term || durableHardState.vote != vote)
    }

    /// True while the election in which this member votes may only be waiting for disks. The member then neither begins
    /// nor supports another campaign, which would make all those syncs worthless.
    var awaitsVotes: Bool { leader == .none && (isVoteUnwritten || votePatienceTicks > 0) }

    /// Spends a tick on the open election, and returns false if there is none to wait for. The other disks get twice
    /// the time that this one needed, because a vote may have to wait for a sync that has already begun.
    mutating func waitForVotes() -> Bool {
        guard awaitsVotes else {
            votePatienceTicks = 0
            return false
        }

        // The patience grows while this member's vote is being synced, and is used up afterwards.
        votePatienceTicks = min(votePatienceTicks + (isVoteUnwritten ? 2 : -1), 10 * configuration.electionTicks)
        return true
    }

    /// The term of the next campaign, for which a pre-vote asks as well.
    private var nextTerm: Term { Term(term.rawValue + termStep) }

    private mutating func campaignIfAllowed(_ kind: CampaignKind) {
        if role == .leader || !isPromotable || log.hasUnappliedChanges || log.last.precedes(candidateLastMin) { return }
        campaign(kind)
    }

    private mutating func campaign(_ kind: CampaignKind) {
        let request: MessageType
        let requestTerm: Term
        if kind == .preElection {
            becomePreCandidate()
            request = .preVote
            requestTerm = nextTerm
        } else {
            becomeCandidate()
            request = .vote
            requestTerm = term
        }

        let context: Bytes
        if kind == .transfer {
            context = Message.transferContext
        } else if vouches {
            context = Message.vouchContext
        } else {
            context = Bytes()
        }

        // A recovering voter with an empty disk requires this commit index. See `provesNewestState`.
        let commit: LogIndex = vouches && wasInStep ? log.commit : .zero
        for member in tracker.configuration.voters.members where member != id {
            var message = Message(type: request, to: member, term: requestTerm, commit: commit, context: context)
            message.candidateLastEntry = log.last
            send(message)
        }

        // A candidate's pre-vote for itself counts at once. Its vote counts when it is durable (`countOwnVote`).
        if kind == .preElection {
            tracker.recordVote(id, granted: true)
            concludeCampaign()
        }
    }

    /// Counts this candidate's vote for itself once it is durable.
    mutating func countOwnVote() {
        guard role == .candidate, durableHardState.term == term, durableHardState.vote == id else { return }

        if !electors.contains(id) { electors.append(id) }
        tracker.recordVote(id, granted: true)
        concludeCampaign()
    }

    mutating func handleVoteResponse(_ message: Message) {
        if message.type == .voteResponse, !message.reject, !lacksCommitted(message), electors.contains(id) {
            if !electors.contains(message.from) { electors.append(message.from) }
            // A candidate that has timed out and asks for pre-votes still has its term, so a slow disk's vote counts.
            if role == .preCandidate, tracker.configuration.voters.result({ electors.contains($0) }) == .won {
                role = .candidate
                return becomeLeader()
            }
        }

        let expected: MessageType? =
            switch role {
            case .preCandidate: .preVoteResponse
            case .candidate: .voteResponse
            case .follower, .leader: nil
            }
        guard message.type == expected else { return }

        if learnCommit(fromRefusal: message) { return }
        // A granted pre-vote has the term of the request. Another term belongs to an earlier campaign.
        if role == .preCandidate, !message.reject, message.term != nextTerm { return }

        tracker.recordVote(message.from, granted: !message.reject && !lacksCommitted(message))
        concludeCampaign()
    }

    /// Returns whether the voter has committed an entry that is not in this log. Such a candidate can get votes only
    /// after a loss of data. After a majority of the disks was restored from old copies, a member with an intact disk
    /// can have the greater last term: as a leader it would contradict everybody else.
    private func lacksCommitted(_ response: Message) -> Bool {
        let committed = response.voterCommittedEntry
        guard committed.term > .zero else { return false }
        return committed.index > log.lastIndex || log.contradicts(committed)
    }

    /// Takes over the commit index in a refused vote, if this log has the entry: a committed entry stays committed.
    ///
    /// Without this, a membership change could make every election fail. A leader that commits its own removal steps
    /// down. A member that has not heard of the commit still needs the vote of the removed leader, whose log is longer.
    ///
    /// - Returns: whether the campaign has ended, because committed membership changes must be applied first.
    @discardableResult
    mutating func learnCommit(fromRefusal message: Message) -> Bool {
        guard message.reject, role != .leader, message.commit > log.commit,
            log.matches(message.voterCommittedEntry)
        else { return false }

        log.commit(through: message.commit)

        guard log.hasUnappliedChanges, role != .follower else { return false }
        becomeFollower(term: term, leader: .none)
        return true
    }

    private mutating func concludeCampaign() {
        switch tracker.voteResult {
        case .pending: break
        case .lost: becomeFollower(term: term, leader: .none)
        case .won:
            if role == .preCandidate { campaign(.election) } else { becomeLeader() }
        }
    }

    /// Grants or refuses a vote. Source: the paper, sections 5.2 and 5.4.1. Learners vote too: a learner may have been
    /// promoted and not know it yet.
    mutating func handleVoteRequest(_ message: Message) {
        let last = message.candidateLastEntry
        if isRecovering && !provesNewestState(message) || last.precedes(candidateLastMin) { return }

        let isPreVote = message.type == .preVote
        let response: MessageType = isPreVote ? .preVoteResponse : .voteResponse
        let isRepeatedVote = vote == message.from
        let isUndecided = vote == .none && leader == .none
        let isForFutureTerm = isPreVote && message.term > term
        let canVote = isRepeatedVote || isUndecided || isForFutureTerm
        guard canVote, log.isUpToDate(last) else {
            refuseVote(response, to: message.from)
            if canVote { noteShorterLog() }
            return
        }

        if !isPreVote {
            electionElapsedTicks = 0
            vote = message.from
        }

        // The response to a pre-vote has the term of the request. The candidate would drop an older one.
        sendVote(response, to: message.from, term: message.term, reject: false)
    }

    private mutating func sendVote(_ type: MessageType, to candidate: MemberID, term: Term, reject: Bool) {
        var response = Message(type: type, to: candidate, term: term, reject: reject)
        response.voterCommittedEntry = EntryID(term: log.term(atCommitted: log.commit), index: log.commit)
        send(response)
    }

    /// Refuses a vote. The response has this member's commit index: see `learnCommit(fromRefusal:)`.
    mutating func refuseVote(_ response: MessageType, to candidate: MemberID) {
        sendVote(response, to: candidate, term: term, reject: true)
    }

    /// Campaigns at once, because the leader transfers its leadership. Source: the thesis, section 3.10.
    mutating func handleTimeoutNow(_ message: Message) {
        if role == .follower { campaignIfAllowed(.transfer) }
    }

    // MARK: Changes of role

    private mutating func reset(term newTerm: Term) {
        invariant(newTerm >= term, "term goes back")
        if newTerm != term {
            term = newTerm
            vote = .none
        }

        leader = .none
        heartbeatElapsedTicks = 0
        resetElectionTimer()
        votePatienceTicks = 0
        electors = []

        transferTarget = .none
        transferElapsedTicks = 0
        isAbdicating = false
        pendingChangeIndex = .zero
        uncommittedBytes = 0
        owesAppends = false
        abortedReads += reads.abort()

        tracker.resetVotes()
        tracker.resetProgress(lastIndex: log.lastIndex)
    }

    mutating func becomeFollower(term newTerm: Term, leader newLeader: MemberID) {
        reset(term: newTerm)
        role = .follower
        leader = newLeader
    }

    /// Begins a round of pre-votes. The term and the vote stay as they are.
    private mutating func becomePreCandidate() {
        invariant(role != .leader, "a leader campaigns")
        tracker.resetVotes()
        resetElectionTimer()
        leader = .none
        role = .preCandidate
    }

    private mutating func becomeCandidate() {
        invariant(role != .leader, "a leader campaigns")
        reset(term: nextTerm)
        termStep = 1
        vote = id
        role = .candidate
    }

    private mutating func becomeLeader() {
        invariant(role == .candidate, "only a candidate becomes leader")
        reset(term: term)
        role = .leader
        leader = id

        if let own = tracker.progress.position(of: id) {
            _ = tracker.progress[at: own].acknowledge(log.durable)
            tracker.progress[at: own].becomeReplicate()
        }

        uncommittedBytes = log.payloadBytes(after: log.commit, through: log.lastIndex)

        // The uncommitted entries may hold a membership change. No other one is proposed until all of them are applied.
        pendingChangeIndex = log.lastIndex

        // Entries of older terms commit only together with one of this term. Source: the paper, section 5.4.2.
        appendOwn([Entry(term: term, index: log.lastIndex.advanced(by: 1))])
    }
}
