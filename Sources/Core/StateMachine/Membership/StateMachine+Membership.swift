package import MartletMVCC
package import MartletPrimitives
package import MartletRaftCore
package import MartletWire

/// Changes of the membership.
extension StateMachine {
    /// Applies a committed entry that changes the configuration. Use `apply` for all other entries.
    ///
    /// - Returns: The outcome, and the change that Raft must apply (`ReplicaEvent.changeApplied`). The change is nil if
    ///   it is refused; every member decides alike.
    /// - Throws: The errors of `apply`.
    package func applyChange(
        index: LogIndex, term: Term, kind: EntryKind, payload: Bytes, now: UInt64
    ) throws(StoreError) -> (applied: Applied, change: ConfigurationChange?) {
        invariant(
            index.rawValue == store.appliedIndex.rawValue + 1, "entry \(index) does not follow \(store.appliedIndex)")
        invariant(kind.changesConfiguration, "entry \(index) changes no configuration")

        self.term = term
        defer { close(index: index, term: term) }

        guard kind == .configurationChangeV2, !payload.isEmpty,
            let request = payload.withUnsafeBytes({ MemberChange(decoding: $0) })
        else { return (Applied(requestID: 0, outcome: .nothing), nil) }

        do throws(MembershipError) {
            try table.apply(request.change)
        } catch {
            return (Applied(requestID: request.requestID, outcome: .refused(.membership(error))), nil)
        }

        store(request.change)
        publish()

        let applied = Applied(requestID: request.requestID, outcome: .response(response(to: request.change)))
        return (applied, request.configurationChange)
    }

    /// Updates the store after a change of the table.
    private func store(_ change: MemberTable.Change) {
        switch change {
        case .add(let member, _): store.setMeta(MetaKeys.member(member.id), MemberCodec.encode(member))
        case .promote(let id), .update(let id, _):
            guard let member = table[id] else { invariantFailed("a changed member is gone") }
            store.setMeta(MetaKeys.member(id), MemberCodec.encode(member))
        case .remove(let id):
            store.setMeta(MetaKeys.member(id), nil)
            store.setMeta(MetaKeys.removed(id), Bytes())
            // Clear the member's alarms, because nobody else could do so later.
            alarms.forget(id, in: store)
        }
    }

    /// Encodes the response to a change: a `MemberAddResponse`, or one of `MemberRemoveResponse`,
    /// `MemberUpdateResponse` and `MemberPromoteResponse`, which have the same fields. As in etcd, the header has no
    /// revision.
    private func response(to change: MemberTable.Change) -> Bytes {
        let header = header(revision: 0)
        let members = table.members.map(MartletWire.Member.init)
        guard case .add(let added, _) = change else {
            return MemberListResponse(header: header, members: members).encoded()
        }

        let member = MartletWire.Member(added)
        var size = ProtoSize.message(1, header) + ProtoSize.message(2, member)
        for member in members { size += ProtoSize.message(3, member) }
        return Bytes(count: size) { buffer in
            var writer = ProtoWriter(buffer)
            writer.message(1, header)
            writer.message(2, member)
            for member in members { writer.message(3, member) }
            writer.finish()
        }
    }
}

extension MartletWire.Member {
    /// Converts a member for the client API.
    package init(_ member: ClusterMember) {
        self.init(
            id: member.id.rawValue, name: member.name, peerURLs: member.peerURLs, clientURLs: member.clientURLs,
            isLearner: member.isLearner)
    }
}
