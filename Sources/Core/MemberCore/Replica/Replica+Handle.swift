import MartletPrimitives
import MartletRaftCore

extension Replica {
    /// Processes one event. The next `collect` returns the actions.
    package func handle(_ event: ReplicaEvent) {
        if case .propose(var proposal) = event {
            proposal.tick = tick
            proposals.append(proposal)
            return
        }

        // Earlier proposals are submitted first, because this event may end or transfer the leadership.
        submitProposals()
        switch event {
        case .tick: handleTick()
        case .propose: break
        case .proposeChange(let id, let change, let kind, let payload):
            propose(HeldProposals.Change(id: id, change: change, kind: kind, payload: payload, tick: tick))
        case .changeApplied(let index, let change): changeApplied(index, change)
        case .appendDurable(let number):
            let wasAhead = raft.applied > raft.durableIndex
            raft.appendDurable(through: number)
            if wasAhead { forgetEntries() }
        case .founded(let bootstrap): raft.bootstrap = bootstrap
        case .applied(let index):
            invariant(index >= applied, "the applied index went from \(applied) to \(index)")
            invariant(index <= handedOut, "entry \(index) is applied, but only \(handedOut) was handed out")
            applied = index
            backlog.applied(through: index)
        case .peerApplied: break
        case .persisted(let index):
            // The backend may persist entries before the apply thread has reported them as applied.
            persisted = max(persisted, index)
        case .logBegins(let index):
            logStart = max(logStart, index)
            history.choice.logSizes.forget(before: logStart)
        case .logEntries(let entries):
            history.respond(entries)
            raft.retryReplication()
        case .logUnavailable: history.respond([])
        case .read(let context):
            if !reads.add(context: context, tick: tick, countMax: options.waitingReadsMax) {
                refusedReads.append(context)
            }
        case .received(let message): receive(message)
        case .transferLeadership(let member): raft.transferLeadership(to: member)
        case .unreachable(let member): raft.reportUnreachable(member)
        case .disconnected(let member):
            nonces.forget(member)
            raft.reportUnreachable(member)
            raft.leaderIsGone(member)
        case .connected(let member):
            nonces.forget(member)
            connected(to: member)
        case .snapshotSent(let member, let succeeded):
            history.choice.snapshotSent(to: member, succeeded: succeeded, commit: raft.commit)
            raft.reportSnapshot(to: member, succeeded: succeeded)
        case .abdicate: raft.abdicate()
        case .acceptLoss: acceptLoss()
        }
    }

    private func handleTick() {
        tick += 1
        tickAcceptance()
        raft.tick()
        if raft.role == .leader { nonces.noteLeading(raft.id, tick: tick) }
        history.tick()
        repeatForwards()

        guard tick > UInt64(options.heldTicksMax) else { return }
        let expiryTick = tick - UInt64(options.heldTicksMax)
        if !held.isEmpty {
            let expired = held.expire(through: expiryTick)
            for proposal in expired.proposals { dropped.append((proposal.id, .noLeader)) }
            for change in expired.changes { dropped.append((change.id, change.reason)) }
        }

        // Expiring the submitted proposals scans all of them, so it does not run at every tick.
        if tick % 8 == 0, !submitted.isEmpty { submitted.expire(through: expiryTick) }
        refusedReads += reads.expire(through: expiryTick)
    }

    private func changeApplied(_ index: LogIndex, _ change: ConfigurationChange?) {
        invariant(index > raft.applied, "a membership change is reported after the entries behind it")
        guard let change else { return }

        do throws(ConfigurationChangeError) {
            _ = try raft.applyConfigurationChange(change)
        } catch {
            invariantFailed("the state machine made a membership change that Raft refuses: \(error)")
        }

        configurationChanged()
        offerSnapshot()
    }

    private func receive(_ message: PeerMessage) {
        let verdict = nonces.judge(message, tick: tick)
        switch (message.content, verdict) {
        case (.raft(let content), .refused): if message.claim == .leader { askForEcho(content) }
        case (_, .refused), (.malformed, _): break
        case (.raft(let content), _): step(content, isConfirmed: verdict == .confirmed)
        case (.proposals(let identity, let term, let payloads), _):
            receive(proposals: payloads, identity, term: term, from: message.from)
        case (.receipt(let identity, let isTaken), _): receive(receipt: identity, isTaken: isTaken)
        case (.logEnd(let last, let asks, let bootstrap), _):
            hear(message.from, last: last, bootstrap: bootstrap)
            guard asks, message.from != id else { break }
            outbox.append(.logEnd(raft.last, asks: false, bootstrap: raft.bootstrap, from: id, to: message.from))
        }
    }

    private func step(_ message: Message, isConfirmed: Bool) {
        // The target of a transfer must be a known member. Other messages may come from unknown senders, because a
        // candidate may have been added by an entry that this member has not applied yet.
        if message.type == .transferLeader, !raft.isMember(message.from) { return }
        if contradiction?.isLossOfLog == true { return }

        // New entries are dropped while too many wait to be applied. To the leader that looks like a lost message, so
        // it sends them again. Heartbeats still get responses.
        if raft.isApplyBehind, message.type == .append, !message.entries.isEmpty { return }

        do throws(RaftError) {
            let asksForVote = message.type == .vote || message.type == .preVote
            let loss: RaftError? = loss(provenBy: message)

            // A proof of loss counts only in a confirmed message. The same holds for a vote request to an empty member:
            // if it was meant for an earlier process, the candidate may have learned since that this member has served.
            let mayHideLoss = isEmpty && asksForVote && message.index > Bootstrap.position.index
            let needsConfirmation = loss != nil || mayHideLoss
            if needsConfirmation, !isConfirmed { return askForEcho(message) }
            if let loss { throw loss }

            if asksForVote, isAcceptingLoss {
                hear(message.from, last: message.candidateLastEntry, bootstrap: message.bootstrap)
            }
            noteResponse(message)
            try raft.step(message, isConfirmed: isConfirmed)
        } catch {
            // The sender caused this error, so it is not an invariant failure of this process.
            switch error {
            case .contradictsCommitted, .lostDurableEntries, .wiped, .oldCopy, .otherFounding, .implausible:
                if faults.last != error, faults.count < 16 { faults.append(error) }
            case .unknownSender, .misaddressed, .malformed: break
            }

            guard error.isContradiction else { return }
            invariant(isConfirmed, "a message that may be forged proves a contradiction")
            contradiction = contradiction ?? error
        }
    }

    /// Replies to an unconfirmed message, so that a real leader or candidate learns this process's nonce and echoes
    /// it. The reply does not repeat the message's term, which may be forged. A member is asked once per tick.
    private func askForEcho(_ message: Message) {
        guard message.from != raft.id, message.from != .none else { return }
        if let echoRequest, echoRequest.member == message.from, echoRequest.tick == tick { return }

        echoRequest = (message.from, tick)
        outbox.append(.signOfLife(term: min(message.term, raft.term), from: raft.id, to: message.from))
    }

    // MARK: Actions

    /// Adds all pending work to `actions`.
    package func collect(into actions: inout ReplicaActions) {
        submitProposals()
        repeat {
            while hasReady { take(raft.ready(), into: &actions) }
            if applied > raft.applied {
                raft.applied(through: applied)
                forgetEntries()
            }
            if campaignsWhenSole { campaignIfSole() }
            if !held.isEmpty { handOver() }
            // A leader that lacks committed entries would give a read index that is too low.
            if reads.hasWaiting || reads.isAsking, contradiction == nil { askForReads() }
        } while hasReady

        if !outbox.isEmpty {
            actions.messages.append(contentsOf: outbox)
            outbox.removeAll(keepingCapacity: true)
        }
        for position in actions.messages.indices { stamp(&actions.messages[position]) }

        if !dropped.isEmpty {
            actions.dropped.append(contentsOf: dropped)
            dropped.removeAll(keepingCapacity: true)
        }
        if !refusedReads.isEmpty {
            actions.refusedReads.append(contentsOf: refusedReads)
            refusedReads.removeAll(keepingCapacity: true)
        }
        if !faults.isEmpty {
            for fault in faults { actions.notes.append(.refusedMessage(fault)) }
            faults.removeAll()
        }

        // Raft forgets the entries that are gone from disk, and the log may drop those that the store has persisted.
        if logStart > raft.firstIndex { raft.compactLog(through: logStart.advanced(by: -1)) }
        let unneeded = min(persisted, applied)
        if unneeded > cut {
            cut = unneeded
            actions.logItems.append(.cut(through: unneeded))
            if hasPeers { offerSnapshot() }
        }
        if let read = history.nextRead() { actions.logItems.append(.read(read)) }
    }

    /// This getter must not be inlined. In release builds, Swift 6.3's optimizer merges this read of `raft` with the
    /// mutation that follows it in the loop, and the overlapping access crashes the process.
    private var hasReady: Bool {
        @inline(never) get { raft.hasReady }
    }

    /// Frees applied and durable entries. A leader keeps the newest of those that a follower still lacks.
    private func forgetEntries() {
        raft.evict(through: raft.role == .leader ? raft.lowestMatch : raft.applied)
        raft.evict(keepingBytes: options.recentEntriesBytesMax)
    }

    private func campaignIfSole() {
        guard isSoleVoter else { return }
        if raft.role == .follower, raft.leader == .none { raft.campaign() }
        // Raft does not campaign while a membership change is unapplied. The next round then tries again.
        if raft.role != .follower { campaignsWhenSole = false }
    }

    private func take(_ ready: Ready, into actions: inout ReplicaActions) {
        if let first = ready.committed.first {
            invariant(first.index == handedOut.advanced(by: 1), "entry \(first.index) is handed out after \(handedOut)")
            handedOut = handedOut.advanced(by: ready.committed.count)
            invariant(handedOut <= raft.commit, "entry \(handedOut) is handed out too early")

            follow(committed: ready.committed)
            backlog.add(ready.committed)
            history.choice.logSizes.add(bytes: ready.committed.reduce(0) { $0 + $1.sizeBytes }, through: handedOut)
            // Usually this round has no committed entries yet, and assigning the array avoids a copy.
            if actions.committed.isEmpty {
                actions.committed = ready.committed
            } else {
                actions.committed.append(contentsOf: ready.committed)
            }
        }

        append(ready, to: &actions)
        if !ready.messages.isEmpty { actions.messages.append(contentsOf: ready.messages) }

        for state in ready.readStates {
            for read in reads.respond(state.context) {
                actions.reads.append(ReadState(context: read.context, index: state.index))
            }
        }
        for number in ready.abortedReads { reads.takeBack(number) }

        if let softState = ready.softState {
            actions.notes.append(.roleChanged(softState, term: raft.term))
            if softState.role == .leader {
                if readyIndex == nil { readyIndex = raft.lastIndex }
                history.choice.beginLeading(at: moment)
            } else {
                readyIndex = nil
                history.forget()
            }
        }
    }

    /// Adds the part of a Ready that must be durable. A commit index alone waits for the next append: it may lag on
    /// disk.
    private func append(_ ready: Ready, to actions: inout ReplicaActions) {
        if let hardState = ready.hardState { waitingHardState = hardState }
        guard ready.mustSync || !ready.appends.isEmpty || !ready.messagesAfterAppend.isEmpty else { return }

        noteFences(in: ready.appends)
        var promises = ready.messagesAfterAppend
        for position in promises.indices { stamp(&promises[position]) }

        actions.logItems.append(
            .append(
                AppendBatch(
                    number: ready.number, hardState: waitingHardState, entries: ready.appends,
                    mustSync: ready.mustSync, messagesAfterAppend: promises)))
        waitingHardState = nil
    }
}
