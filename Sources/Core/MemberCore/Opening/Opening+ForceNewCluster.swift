import MartletMVCC
import MartletPrimitives
import MartletRaftCore
import MartletStateMachine
import MartletWire
import MartletWriteAheadLog

extension Opening {
    /// Makes this member the only one: promotes it if it is a learner, and removes all other members. The changes are
    /// appended to the log, so every replay gives the same result.
    ///
    /// All entries of the log are treated as committed. etcd instead drops the entries after the stored commit index.
    /// That index lags, so dropping them could lose acknowledged writes. Keeping unacknowledged writes is allowed.
    ///
    /// - Returns: the members that are removed.
    func forceNewCluster(_ random: inout PRNG) throws(StartError) -> [MemberID] {
        let open: Log = try continuedLog()
        let log: WriteAheadLog = open.file
        var recovered: WALRecovered = open.recovered

        let table = try finalTable()
        guard let own = table[log.metadata.memberID] else { invariantFailed("the plan forces a removed member") }
        var changes: [MemberTable.Change] = own.isLearner ? [.promote(own.id)] : []
        let others = table.members.map(\.id).filter { $0 != own.id }
        changes += others.map { .remove($0) }

        // The random step gives a term that no other member or copy of this directory is likely to have used. The last
        // entry's term counts too, because a torn append may have lost the hard state that recorded it.
        let last = recovered.entries.last?.term ?? store.appliedTerm
        let term = Term(max(recovered.hardState.term, store.appliedTerm, last).rawValue + termStep(&random))
        if changes.isEmpty { changes = Self.trace(ofForceIn: term, by: own.id) }

        var entries: [Entry] = []
        for change in changes {
            let index = log.lastIndex.advanced(by: entries.count + 1)
            entries.append(
                Entry(
                    term: term, index: index, kind: .configurationChangeV2,
                    payload: MemberChange(requestID: 0, change).encoded()))
        }

        let hardState = HardState(
            term: term, vote: own.id, commit: log.lastIndex.advanced(by: entries.count))
        try orStop { () throws(WALError) in
            try log.append(entries, hardState: hardState)
            try log.sync()
        }

        recovered.entries += entries
        recovered.hardState = hardState
        recovered.lastIndex = log.lastIndex
        self.log?.recovered = recovered
        return others
    }

    /// Adds and removes a learner that never exists. Without this trace, a forced member that was alone would pass for
    /// an old image of the cluster that has grown from it, and give way to that (`MemberIntroduction.descends`).
    private static func trace(ofForceIn term: Term, by own: MemberID) -> [MemberTable.Change] {
        var random = PRNG(seed: own.rawValue ^ term.rawValue)
        let learner = ClusterMember(id: MemberID(random.next() | 1), name: "", peerURLs: [], isLearner: true)
        return [.add(learner, learnersMax: 0), .remove(learner.id)]
    }

    /// Returns false only if store and log show that none of the other members has ever started.
    ///
    /// A member that starts publishes its name. With one other voter, that entry needs this member's log, like every
    /// other. Two other voters could have committed it without this member.
    func mayOthersHaveStarted(besides own: MemberID) throws(StartError) -> Bool {
        let others: [ClusterMember] = try finalTable(keepsLeaving: true).members.filter { $0.id != own }
        let publishers: [MemberID] = laterEntries.compactMap(Self.publisher)
        let mayHaveOwnQuorum: Bool = others.count { !$0.isLearner } > 1
        return mayHaveOwnQuorum || others.contains { $0.isStarted || publishers.contains($0.id) }
    }

    /// The member whose name and client URLs the entry publishes; nil for any other entry.
    private static func publisher(of entry: Entry) -> MemberID? {
        guard entry.kind == .normal else { return nil }
        return entry.payload.withUnsafeBytes { bytes -> MemberID? in
            guard case .clusterMemberAttrSet(let body)? = try? InternalRaftRequestView(decoding: bytes).body else {
                return nil
            }

            var reader = ProtoReader(body)
            guard case .varint(1)? = try? reader.nextField(), let id = try? reader.uint64() else { return nil }
            return MemberID(id)
        }
    }
}
