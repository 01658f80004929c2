import MartletPrimitives
import MartletRaftCore
import MartletWire

/// Proposals that one member forwards to the leader, over a network that may lose them.
///
/// The leader responds to each message of proposals with a receipt (`PeerMessage.Content`). The sender repeats a
/// message that has no receipt when it reconnects to the leader, when a later message gets a receipt, and after a
/// timeout.
extension Replica {
    /// The limit of payload bytes in one forwarded message.
    private static let messageBytesMax = 1 << 20

    /// The identity of the request in an entry; nil for an entry without one.
    static func requestID(_ payload: UnsafeRawBufferPointer) -> UInt64? {
        payload.isEmpty ? nil : (try? InternalRaftRequestView(decoding: payload))?.id
    }

    // MARK: Follower

    /// Sends proposals to the leader, in messages of bounded size.
    func forward(_ proposals: ArraySlice<Proposal>) {
        var batch: [Proposal] = []
        var bytes = 0
        for proposal in proposals {
            if proposal.isLeaderOnly {
                dropped.append((proposal.id, .noLeader))
                continue
            }

            if bytes + proposal.payload.count > Self.messageBytesMax, !batch.isEmpty {
                forward(batch)
                batch = []
                bytes = 0
            }
            batch.append(proposal)
            bytes += proposal.payload.count
        }

        if !batch.isEmpty { forward(batch) }
    }

    private func forward(_ batch: [Proposal]) {
        let forward = submitted.forward(
            batch, to: raft.leader, term: raft.term, tick: tick, bytesMax: options.forwardedBytesMax)
        if let forward { return send([forward]) }

        for proposal in batch { dropped.append((proposal.id, .uncommittedBytesExceeded)) }
    }

    private func send(_ forwards: [SubmittedProposals.Forward]) {
        for forward in forwards {
            let identity = ForwardIdentity(
                process: options.firstContext, number: forward.number, lowestNumber: submitted.lowestNumber)
            let payloads = forward.proposals.map(\.payload)
            outbox.append(.proposals(identity, term: forward.term, payloads: payloads, from: id, to: forward.leader))
        }
    }

    /// Sends proposals again that the leader has probably not received.
    func repeatForwards() {
        let retry = UInt64(options.forwardRetryTicks)
        guard !submitted.isEmpty, raft.role != .leader, raft.leader != .none else { return }
        send(submitted.resendFirst(to: raft.leader, term: raft.term, retryTicks: retry, tick: tick))
    }

    /// Repeats proposals and reads after a reconnect to the leader, because earlier messages may be lost.
    func connected(to member: MemberID) {
        guard raft.role != .leader, raft.leader == member else { return }
        if !submitted.isEmpty { send(submitted.resendAll(to: member, term: raft.term, tick: tick)) }
        reads.takeBackStale(leader: member, term: raft.term, askedThrough: tick)
    }

    func receive(receipt identity: ForwardIdentity, isTaken: Bool) {
        guard identity.process == options.firstContext else { return }
        guard let (acknowledged, lost) = submitted.acknowledge(identity.number, tick: tick) else { return }

        if !isTaken {
            submitted.remove(acknowledged.proposals)
            for proposal in acknowledged.proposals { dropped.append((proposal.id, .uncommittedBytesExceeded)) }
        }
        send(lost)
    }

    // MARK: Leader

    /// Takes a message of forwarded proposals.
    func receive(proposals payloads: [Bytes], _ identity: ForwardIdentity, term: Term, from member: MemberID) {
        // Proposals for another term are dropped: the first committed entry of a new leader tells the sender which
        // proposals were lost. A leader that transfers its leadership takes no new ones either; the sender repeats
        // them.
        guard raft.role == .leader, raft.term == term, member != raft.id else { return }

        var isTaken = true
        switch taken.judge(identity, from: member, term: raft.term) {
        case .ignored: return
        case .taken: break
        case .refused: isTaken = false
        case .new:
            guard raft.transferTarget == .none else { return }
            do throws(ProposalError) {
                _ = try raft.propose(payloads)
            } catch .uncommittedBytesExceeded {
                isTaken = false
            } catch { return }
            taken.note(identity, from: member, isTaken: isTaken)
        }

        outbox.append(.receipt(identity, isTaken: isTaken, term: term, from: id, to: member))
    }
}
