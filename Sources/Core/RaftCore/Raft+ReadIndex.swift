import MartletPrimitives

/// Linearizable reads without log entries. Source: the thesis, section 6.4.
extension Raft {
    /// Asks for a read index: a read is linearizable once the state machine has applied that index. The response comes
    /// in `Ready.readStates`, or in `Ready.abortedReads` when this member loses leadership. A follower asks the leader.
    /// The request and its response can be lost or repeated, so the caller asks again after a while, and ignores
    /// contexts that it does not wait for.
    package mutating func readIndex(context: UInt64) throws(ReadIndexError) {
        if role == .leader {
            if reads.count >= configuration.pendingReadsMax { throw .tooManyPending }
            reads.add(.local(context))
            return
        }

        if leader == .none { throw .noLeader }
        let entry = Entry(term: .zero, index: .zero, payload: ReadQueue.encode(context))
        var request = Message(type: .readIndex, to: leader, entries: [entry])
        request.readerTerm = term
        send(request)
    }

    /// Handles a follower's request for a read index. The request is dropped if this member does not lead, or has too
    /// many pending reads. The follower then asks again.
    mutating func handleForwardedRead(_ message: Message) {
        guard role == .leader, message.entries.count == 1, reads.count < configuration.pendingReadsMax else { return }

        let origin: ReadQueue.Origin = .remote(message.from, message.entries[0].payload)
        if confirmsLeadership(message) { respond(origin, index: log.commit) } else { reads.add(origin) }
    }

    /// Returns whether the request itself proves that this member still leads, so that no heartbeat round is needed.
    ///
    /// A follower asks after its reads have begun, so a request that names this term proves as much as a response to a
    /// heartbeat. Among three voters it completes the quorum. Releases before 0.6.0 name no term.
    ///
    /// The request of a member that is recovering a lost log proves nothing, because that member has forgotten its
    /// votes. The tracker needs the commit index to tell whether such a recovery is complete (Raft+Recovery.swift).
    private func confirmsLeadership(_ request: Message) -> Bool {
        request.readerTerm == term && request.recovery == 0 && hasCommittedInTerm
            && tracker.isQuorum(id, request.from, commit: log.commit)
    }

    mutating func handleReadIndexResponse(_ message: Message) throws(RaftError) {
        guard message.entries.count == 1, let context = ReadQueue.decode(message.entries[0].payload) else {
            throw .malformed(.readIndexResponse)
        }
        readStates.append(ReadState(context: context, index: message.index))
    }

    /// Until an entry of this term is committed, an earlier leader may have acknowledged entries after the commit
    /// index.
    private var hasCommittedInTerm: Bool { log.matches(EntryID(term: term, index: log.commit)) }

    var canStartReadRound: Bool { role == .leader && reads.canStartRound && hasCommittedInTerm }

    /// Starts one round for all waiting reads, and sends heartbeats to confirm it.
    mutating func startReadRound() {
        openReadRound()
        if reads.hasRounds { sendHeartbeats() }
    }

    /// Starts a round that the next heartbeats carry. A single voter confirms it at once.
    mutating func openReadRound() {
        reads.startRound(index: log.commit)
        if let own = tracker.progress.position(of: id) {
            tracker.progress[at: own].confirmedReadRound = reads.lastRound
        }
        confirmReads()
    }

    mutating func confirmReadRound(_ round: UInt64, position: Int) {
        guard round <= reads.lastRound, round > tracker.progress[at: position].confirmedReadRound else { return }
        tracker.progress[at: position].confirmedReadRound = round
        confirmReads()
    }

    /// Responds to the reads of all rounds that a quorum has confirmed.
    mutating func confirmReads() {
        if !reads.hasRounds { return }
        for (origin, index) in reads.confirm(through: tracker.confirmedReadRound(commit: log.commit)) {
            respond(origin, index: index)
        }
    }

    private mutating func respond(_ origin: ReadQueue.Origin, index: LogIndex) {
        switch origin {
        case .local(let context): readStates.append(ReadState(context: context, index: index))
        case .remote(let member, let context):
            let entry = Entry(term: .zero, index: .zero, payload: context)
            send(Message(type: .readIndexResponse, to: member, index: index, entries: [entry]))
        }
    }
}
