package import MartletPrimitives

extension Raft {
    private var softState: SoftState { SoftState(leader: leader, role: role) }

    private var owesTermOrVote: Bool { term != emittedHardState.term || vote != emittedHardState.vote }

    /// True if `ready()` returns any work. Cheap. It can be true once without any work, when log storage cannot read
    /// the entries for a follower yet.
    package var hasReady: Bool {
        let hasMessages = (owesAppends && role == .leader) || !outbox.isEmpty || !outboxAfterAppend.isEmpty
        if hasMessages { return true }
        if owesTermOrVote || log.hasAppends || softState != emittedSoftState { return true }
        if !readStates.isEmpty || !abortedReads.isEmpty || canStartReadRound { return true }
        return log.hasCommitted(outstandingBytesMax: configuration.applyOutstandingBytesMax, ahead: appliesAhead)
    }

    /// Takes the work the core has for its caller; see `Ready` for what to do with it. Several Readys may be in flight.
    /// A changed commit index alone is not written: it goes with the next entries, vote or term, as it may lag.
    package mutating func ready() -> Ready {
        if canStartReadRound { startReadRound() }
        sendOwedAppends()

        lastReadyNumber += 1
        var ready = Ready(number: lastReadyNumber)
        if softState != emittedSoftState {
            emittedSoftState = softState
            ready.softState = softState
        }

        ready.appends = log.takeAppends()
        ready.mustSync = owesTermOrVote || !ready.appends.isEmpty
        let hardState = HardState(term: term, vote: vote, commit: log.commit)
        if ready.mustSync, hardState != emittedHardState {
            emittedHardState = hardState
            ready.hardState = hardState
        }

        if ready.needsAppend {
            log.flights.add(
                AppendFlights.Flight(
                    number: ready.number, last: ready.appends.last?.index ?? .zero, hardState: ready.hardState,
                    bytes: ready.appends.reduce(0) { $0 + $1.payload.count + AppendFlights.entryBytes }))
        }

        // Votes and acknowledgements promise durable state, so they wait for any append that is in flight.
        ready.messages = take(&outbox)
        let promises = take(&outboxAfterAppend)
        if log.flights.isEmpty {
            ready.messages += promises
        } else {
            ready.messagesAfterAppend = promises
        }

        ready.committed = log.takeCommitted(
            batchBytesMax: configuration.applyBatchBytesMax,
            outstandingBytesMax: configuration.applyOutstandingBytesMax, ahead: appliesAhead)
        ready.readStates = take(&readStates)
        ready.abortedReads = take(&abortedReads)
        return ready
    }

    /// Notes that everything of the Ready with this number, and of all before it, is durable: hard state and entries
    /// are synced. Numbers may be skipped and repeated.
    package mutating func appendDurable(through number: UInt64) {
        invariant(number <= lastReadyNumber, "a Ready that was never handed out is reported durable")

        while let flight = log.flights.landFirst(through: number) {
            if let hardState = flight.hardState { durableHardState = hardState }
            log.durable = max(log.durable, flight.last)
        }
        if log.flights.isEmpty { unreportedAppends = 0 }

        switch role {
        case .leader: acknowledgeOwnLog()
        case .candidate: countOwnVote()
        case .follower, .preCandidate: break
        }
    }

    /// Notes that the state machine has applied every entry through `index`; at most the last one handed out. Call
    /// `applyConfigurationChange(_:)` for a membership change before.
    package mutating func applied(through index: LogIndex) {
        log.applied(through: index)
        leaveJointIfDue()
    }

    /// Frees the memory of entries through `index`, as far as they are applied and durable. `LogStorage` must be able
    /// to read them from now on.
    package mutating func evict(through index: LogIndex) {
        log.evict(through: min(index, log.applied, log.durable))
    }

    /// On a leader, the last entry that all members are known to have.
    package var lowestMatch: LogIndex {
        (0..<tracker.progress.count).reduce(log.lastIndex) { min($0, tracker.progress[at: $1].match) }
    }

    /// Evicts the oldest applied and durable entries until at most `bytesMax` bytes of entries remain in memory.
    package mutating func evict(keepingBytes bytesMax: Int) { log.evict(keepingBytes: bytesMax) }

    /// Permanently drops the applied and durable entries through `index`. Members that need them get a snapshot.
    /// Returns false when nothing was dropped (also when log storage could not tell the term at `index`; try again).
    @discardableResult
    package mutating func compactLog(through index: LogIndex) -> Bool {
        log.compact(through: min(index, log.applied, log.durable))
    }

    /// Queues a message. A message that promises durable entries or a durable vote waits for the disk. Refusals and a
    /// leader's appends do not wait. Source: the thesis, sections 3.8 and 10.2.1.
    ///
    /// A candidate's requests wait too. Otherwise it could win by the votes of others, stop, and forget its term. The
    /// same members would vote for it again, and it would lead the term twice with different entries.
    mutating func send(_ message: Message) {
        var message = message
        message.from = id
        message.bootstrap = bootstrap
        message.recovery = role == .leader ? tracker.progress[message.to]?.recovery ?? 0 : recovery
        invariant(message.to != id && message.to != .none, "a message has no receiver, or is addressed to its sender")

        switch message.type {
        case .readIndex: break
        case .preVote, .preVoteResponse: invariant(message.term != .zero, "a pre-vote message has no term")
        default: message.term = term
        }

        let isPromise: Bool =
            switch message.type {
            case .appendResponse: !message.reject && message.index > .zero
            case .voteResponse: !message.reject
            case .vote: true
            default: false
            }
        if isPromise { outboxAfterAppend.append(message) } else { outbox.append(message) }
    }
}

/// Empties an array and returns its elements.
private func take<Element>(_ array: inout [Element]) -> [Element] {
    if array.isEmpty { return [] }
    let taken = array
    array = []
    return taken
}
