import IOInterfaces
import MVCC
import Primitives
import RaftCore
import StateMachine
import WriteAheadLog

extension Opening {
    /// Sets a damaged log aside, and begins a new one after the store's last entry.
    ///
    /// - Throws: `loss`, with nothing changed, if no other voter can bring the entries back or the member is unknown.
    func replaceLog(_ store: Store, after loss: StartError, _ random: inout PRNG) throws(StartError) {
        guard options.recoversLog, !options.forceNewCluster, let table = try? StateMachine.members(in: store) else {
            throw loss
        }
        let origin = try? WriteAheadLog.origin(in: logDirectory, fileSystem)
        let clusterID = store.meta(MetaKeys.cluster).flatMap(MetaKeys.parseBigEndian) ?? options.founding.clusterID
        let named = table.members.filter { $0.name == options.name }
        // A member without a store has its identity from the cluster.
        let isEmpty = store.appliedIndex == .zero
        let guess: MemberID? = isEmpty ? options.memberID : named.count == 1 ? named[0].id : nil
        guard let id = origin?.metadata.memberID ?? options.knownMemberID ?? guess,
            isEmpty || table.voters.contains(where: { $0 != id })
        else { throw loss }
        try orStop { () throws(IOError) in try lostLog.setAside() }
        let start = EntryID(term: store.appliedTerm, index: store.appliedIndex)
        let salt = random.next()
        try orStop { () throws(WALError) in
            try WriteAheadLog.create(
                in: logDirectory, fileSystem, metadata: WALMetadata(clusterID: clusterID, memberID: id), salt: salt,
                start: start, hardState: HardState(term: start.term, commit: start.index), options: options.log
            ).close()
        }
    }
}
