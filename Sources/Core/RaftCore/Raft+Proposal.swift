package import MartletPrimitives

/// Proposals of new entries. Source: the paper, section 5.3.
extension Raft {
    /// Proposes one entry per payload, all or none. Only a leader takes proposals.
    ///
    /// - Returns: the first of the new entries. They commit, or are superseded by entries of a later term.
    @discardableResult
    package mutating func propose(_ payloads: [Bytes]) throws(ProposalError) -> EntryID {
        invariant(!payloads.isEmpty, "nothing is proposed")
        return try propose(payloads.map { Entry(term: .zero, index: .zero, payload: $0) })
    }

    /// Proposes a membership change. Only one may be in the log and unapplied.
    ///
    /// - Parameters:
    ///   - change: checked against the present membership.
    ///   - kind: the encoding of `payload`.
    ///   - payload: `change` encoded, with further data for the state machine.
    @discardableResult
    package mutating func proposeConfigurationChange(
        _ change: ConfigurationChange, kind: EntryKind, payload: Bytes
    ) throws(ProposalError) -> EntryID {
        invariant(kind.changesConfiguration, "a membership change is proposed as a normal entry")

        if role == .leader {
            if pendingChangeIndex > log.applied { throw .configurationChangePending }
            do throws(ConfigurationChangeError) {
                _ = try Changer(tracker: tracker, lastIndex: log.lastIndex).apply(change)
            } catch {
                throw .configurationChangeInvalid(error)
            }
        }

        return try propose([Entry(term: .zero, index: .zero, kind: kind, payload: payload)])
    }

    private mutating func propose(_ entries: [Entry]) throws(ProposalError) -> EntryID {
        guard role == .leader else { throw leader == .none ? .noLeader : .notLeader }
        if tracker.progress.position(of: id) == nil { throw .notMember }
        if transferTarget != .none { throw .leadershipTransferring(to: transferTarget) }

        // Empty entries always pass. If nothing is uncommitted, one proposal may exceed the size limit.
        let bytes = entries.reduce(0) { $0 + $1.payload.count }
        if bytes > 0, isApplyBehind { throw .uncommittedBytesExceeded }
        if bytes > 0, uncommittedBytes > 0, uncommittedBytes + bytes > configuration.uncommittedBytesMax {
            throw .uncommittedBytesExceeded
        }

        let first = log.lastIndex.advanced(by: 1)
        var entries = entries
        for position in entries.indices {
            entries[position].term = term
            entries[position].index = first.advanced(by: position)
            if entries[position].kind.changesConfiguration { pendingChangeIndex = entries[position].index }
        }

        appendOwn(entries)
        return EntryID(term: term, index: first)
    }
}
