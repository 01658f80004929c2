import MartletPrimitives
import MartletRaftCore

/// Proposals and reads on their way to the leader, which may be this member. `Replica+Forwarding` has the messages.
extension Replica {
    /// True if this member knows another leader, or leads and is not transferring its leadership.
    var canPropose: Bool {
        raft.role == .leader ? raft.transferTarget == .none : raft.leader != .none
    }

    /// Submits the proposals of this round, or keeps them until there is a leader.
    func submitProposals() {
        guard !proposals.isEmpty else { return }
        defer { proposals.removeAll(keepingCapacity: true) }

        if held.hasProposals { handOver() }
        if canPropose {
            submit(proposals[...])
        } else {
            for proposal in proposals { hold(proposal) }
        }
    }

    /// Keeps a proposal that is in no log until there is a leader.
    func hold(_ proposal: Proposal) {
        let isKept = !proposal.isLeaderOnly && held.hold(proposal, bytesMax: options.heldBytesMax)
        if !isKept { dropped.append((proposal.id, .noLeader)) }
    }

    private func submit(_ proposals: ArraySlice<Proposal>) {
        invariant(canPropose, "proposals are submitted without a leader that takes them")
        if raft.role == .leader { submitOwn(proposals) } else { forward(proposals) }
    }

    /// Appends proposals to this leader's log: as one batch, or one by one if the batch exceeds Raft's limit.
    private func submitOwn(_ proposals: ArraySlice<Proposal>) {
        do throws(ProposalError) {
            _ = try raft.propose(proposals.map(\.payload))
            noteSubmitted(proposals)
        } catch .uncommittedBytesExceeded where proposals.count > 1 {
            for position in proposals.indices {
                do throws(ProposalError) {
                    _ = try raft.propose([proposals[position].payload])
                    noteSubmitted(proposals[position...position])
                } catch {
                    dropped.append((proposals[position].id, error))
                }
            }
        } catch {
            for proposal in proposals { dropped.append((proposal.id, error)) }
        }
    }

    /// Records proposals that a leader change could lose. A member without peers has no leader changes.
    private func noteSubmitted(_ proposals: ArraySlice<Proposal>) {
        if hasPeers || raft.hasUnappliedChange { submitted.add(proposals, term: raft.term) }
    }

    /// Proposes a membership change, or holds it until that is possible. A change is never forwarded, because it was
    /// checked against this leader's view of the cluster.
    func propose(_ change: HeldProposals.Change) {
        var change = change
        do throws(ProposalError) {
            guard raft.role == .leader else { throw .notLeader }
            try recordFloor(before: &change)
            let entry = try raft.proposeConfigurationChange(change.change, kind: change.kind, payload: change.payload)
            submittedChanges.append((change.id, entry.index, entry.term))
        } catch {
            change.reason = error
            let isKept = error.isTemporary && held.hold(change)
            if !isKept { dropped.append((change.id, error)) }
        }
    }

    /// Submits proposals and changes that wait, if there is a leader.
    func handOver() {
        if held.hasProposals, canPropose { submit(held.takeProposals()[...]) }
        // One change at a time: the next one waits until the last one is applied.
        if raft.role == .leader, raft.hasUnappliedChange || raft.transferTarget != .none { return }
        for change in held.takeChanges() { propose(change) }
    }

    /// Finds submitted proposals among entries that were just committed.
    func follow(committed entries: [Entry]) {
        if submitted.isEmpty, submittedChanges.isEmpty { return }

        for entry in entries {
            if entry.term > committedTerm {
                committedTerm = entry.term
                resolveLost(at: entry)
            }

            if entry.kind.changesConfiguration {
                submittedChanges.removeAll { $0.index == entry.index }
            } else if let id = entry.payload.withUnsafeBytes({ Self.requestID($0) }) {
                submitted.committed(id)
            }
        }
    }

    /// `entry` is the first of its term: proposals of earlier terms that are not committed by now never will be.
    /// Proposals are submitted again; a membership change is not, since its checks are out of date.
    private func resolveLost(at entry: Entry) {
        for proposal in submitted.takeLost(before: entry.term) { hold(proposal) }
        for change in submittedChanges where change.term < entry.term { dropped.append((change.id, .superseded)) }
        submittedChanges.removeAll { $0.term < entry.term }
    }

    /// Requests a read index for all waiting reads. A follower has at most one such request in flight.
    func askForReads() {
        let leads = raft.role == .leader
        let retry = UInt64(options.readRetryTicks)
        reads.takeBackStale(
            leader: leads ? .none : raft.leader, term: raft.term, askedThrough: tick >= retry ? tick - retry : nil)
        guard reads.hasWaiting else { return }

        if leads {
            let number = reads.ask(leader: .none, term: raft.term, tick: tick)
            // If Raft refuses the request, the reads wait for the next round.
            do throws(ReadIndexError) { try raft.readIndex(context: number) } catch { reads.takeBack(number) }
        } else if raft.leader != .none, !reads.isAsking {
            let number = reads.ask(leader: raft.leader, term: raft.term, tick: tick)
            do throws(ReadIndexError) { try raft.readIndex(context: number) } catch { reads.takeBack(number) }
        }
    }
}

extension ProposalError {
    /// True if waiting may help.
    var isTemporary: Bool {
        switch self {
        case .noLeader, .leadershipTransferring, .configurationChangePending: true
        case .uncommittedBytesExceeded, .notMember, .configurationChangeInvalid, .notLeader, .superseded: false
        }
    }
}
