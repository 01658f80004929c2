import MartletIOInterfaces
import MartletMVCC
import MartletPrimitives
import MartletRaftCore
import MartletStateMachine
import MartletWriteAheadLog

/// The store and the log of a member that starts, and the changes that the steps of `MemberStart` make to them.
final class Opening {
    /// An open log, and its entries after the store's last one.
    struct Log {
        let file: WriteAheadLog
        var recovered: WALRecovered
    }

    let options: MemberOptions
    let fileSystem: any FileSystem
    let backend: any Backend
    let store: Store
    /// Nil unless `inspect` has found a log that continues the store.
    var log: Log?
    /// True once the log was reset to begin after an installed image.
    var hasInstalledImage = false

    init(_ options: MemberOptions, _ fileSystem: any FileSystem, _ backend: any Backend, verifiesAll: Bool)
        throws(StartError)
    {
        var storeOptions: StoreOptions = options.store
        if verifiesAll { storeOptions.verifiedAtOpeningBytesMax = .max }
        store = try orStop { () throws(StoreError) in try Store.open(backend: backend, options: storeOptions) }
        self.options = options
        self.fileSystem = fileSystem
        self.backend = backend
    }

    var logDirectory: String { options.logDirectory }
    var lostLog: LostLog { LostLog(in: logDirectory, fileSystem) }
    var applied: EntryID { EntryID(term: store.appliedTerm, index: store.appliedIndex) }

    func closeLog() throws(StartError) {
        guard let file = log.take()?.file else { return }
        try orStop { () throws(WALError) in try file.close() }
    }

    // MARK: Bootstrapping and joining

    /// Writes the founders' initial state, the cluster ID and the members, in one commit, which completes the
    /// bootstrap. The log is created first, because it records the member's identity. It may already exist after an
    /// interrupted bootstrap.
    func bootstrapCluster(_ cluster: Membership, _ random: inout PRNG) throws(StartError) {
        if log == nil { try createLog(for: cluster, after: Bootstrap.position, &random) } else { try syncNames() }
        try closeLog()

        store.setMeta(MetaKeys.cluster, Bytes(MetaKeys.bigEndian(cluster.clusterID)))
        store.setMeta(MetaKeys.bootstrap, Bytes(MetaKeys.bigEndian(0)))
        for member in cluster.members { store.setMeta(MetaKeys.member(member.id), MemberCodec.encode(member)) }
        store.entryApplied(index: Bootstrap.position.index, term: Bootstrap.position.term)

        try orStop { () throws(StoreError) in
            while let batch = store.nextBatch(maxBytes: 1 << 20) {
                try backend.commit(batch)
                store.persisted(batch)
            }
        }
    }

    func createLog(for cluster: Membership, after start: EntryID, _ random: inout PRNG) throws(StartError) {
        let salt: UInt64 = random.next()
        try orStop { () throws(WALError) in
            try WriteAheadLog.create(
                in: logDirectory, fileSystem, metadata: cluster.owner, salt: salt, start: start,
                hardState: HardState(term: start.term, commit: start.index), options: options.log
            ).close()
        }
        try syncNames()
    }

    /// Syncs the directory entries of the log and the data directory, so that they survive a power cut. This includes
    /// entries that an interrupted start created.
    func syncNames() throws(StartError) {
        try orStop { () throws(IOError) in
            try fileSystem.syncDirectory(parentDirectory(of: logDirectory))
            try fileSystem.syncDirectory(options.dataDirectory)
            try fileSystem.syncDirectory(parentDirectory(of: options.dataDirectory))
        }
    }

    // MARK: Another log

    /// Moves a lost log aside, and begins a new one after the store's last entry.
    func replaceLog(for cluster: Membership, _ random: inout PRNG) throws(StartError) {
        try orStop { () throws(IOError) in try lostLog.moveAside() }
        try createLog(for: cluster, after: applied, &random)
    }

    /// Returns whether the log has the store's last entry, or begins after it.
    func reachesStore(_ file: WriteAheadLog) -> Bool {
        file.lastIndex >= applied.index && (file.term(at: applied.index) ?? applied.term) == applied.term
    }

    /// Returns the open log. If the store is an installed image whose last entry is not in the log, the log first
    /// begins anew after that entry (see `SnapshotInstall`).
    func continuedLog() throws(StartError) -> Log {
        guard var log else { invariantFailed("the plan has a step for a log that is not open") }
        if reachesStore(log.file) { return log }

        let file: WriteAheadLog = log.file
        // A log that ends before the fence of the member's last recovery is an old copy. After the reset the other
        // members could no longer detect that, so the recovery must begin now.
        let last = EntryID(term: file.term(at: file.lastIndex) ?? file.hardState.term, index: file.lastIndex)
        let fence: EntryID = StateMachine.fence(
            of: file.metadata.memberID, in: store, clusterID: file.metadata.clusterID)
        try orStop { () throws(IOError) in
            if last.precedes(fence), try !lostLog.isLossAccepted() { try lostLog.beginRecovery() }
        }

        let old: HardState = file.hardState
        let hardState: HardState =
            old.term >= applied.term
            ? HardState(term: old.term, vote: old.vote, commit: applied.index)
            : HardState(term: applied.term, commit: applied.index)
        try orStop { () throws(WALError) in
            try file.restart(after: applied, hardState: hardState)
            try file.sync()
        }

        log.recovered.entries = []
        log.recovered.hardState = hardState
        self.log = log
        hasInstalledImage = true
        return log
    }

    /// Returns the random amount by which the first new term exceeds the last term of an existing log.
    func termStep(_ random: inout PRNG) -> UInt64 {
        options.firstTermStepMax == 1 ? 1 : UInt64(random.next(in: 1..<options.firstTermStepMax + 1))
    }
}

/// Converts any error of a lower layer into a `StartError`.
package func orStop<T, E: Error>(_ body: () throws(E) -> T) throws(StartError) -> T {
    do throws(E) { return try body() } catch { throw StartError(error) }
}
