import MVCC
import Primitives
import RaftCore
import StateMachine
import WriteAheadLog

extension Opening {
    /// Makes this member the only one: promotes it if it is a learner, and removes all other members. The changes are
    /// appended to the log, so every replay gives the same result.
    ///
    /// All entries of the log are treated as committed. etcd instead drops the entries after the stored commit index.
    /// That index lags, so dropping them could lose acknowledged writes. Keeping unacknowledged writes is allowed.
    ///
    /// - Parameter termStep: the distance of the new entries' term from the last known one.
    /// - Returns: the members that are removed.
    func forceNewCluster(
        _ store: Store, _ identity: StateMachine.Identity, _ log: WriteAheadLog, _ recovered: inout WALRecovered,
        termStep: UInt64
    ) throws(StartError) -> [MemberID] {
        if store.appliedIndex == .zero {
            throw StartError("--force-new-cluster: \(options.dataDirectory) holds no data to make a cluster of")
        }
        let table = try finalTable(store, recovered.entries)
        guard let own = table[identity.memberID] else {
            throw StartError(
                "--force-new-cluster: member \(String(identity.memberID.rawValue, radix: 16)) has been removed from "
                    + "the cluster")
        }
        var changes: [MemberTable.Change] = own.isLearner ? [.promote(own.id)] : []
        let others = table.members.map(\.id).filter { $0 != own.id }
        changes += others.map { .remove($0) }
        guard !changes.isEmpty else { return [] }
        // A term that no other member and no other copy of this directory has used. A torn append may have lost the last
        // entry's term.
        let last = recovered.entries.last?.term ?? store.appliedTerm
        let term = Term(max(recovered.hardState.term, store.appliedTerm, last).rawValue + termStep)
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
        return others
    }

    /// The members once all entries of the log are applied.
    private func finalTable(_ store: Store, _ entries: [Entry]) throws(StartError) -> MemberTable {
        var table: MemberTable
        do { table = try StateMachine.members(in: store) } catch { throw StartError("\(backend.path): \(error)") }
        for entry in entries where entry.kind == .configurationChangeV2 {
            guard let request = entry.payload.withUnsafeBytes({ MemberChange(decoding: $0) }) else { continue }
            // A change that the table refuses here is also refused when it is applied.
            try? table.apply(request.change)
        }
        return table
    }
}
