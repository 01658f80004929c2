package import IOInterfaces
import Leasing
package import MVCC
package import Primitives
import RaftCore
import StateMachine
import WriteAheadLog

extension MemberParts {
    /// Opens a member from its data directory. If the directory is empty, founds or joins a cluster as
    /// `options.founding` specifies.
    ///
    /// The caller holds the lock of the data directory.
    ///
    /// - Parameters:
    ///   - backend: opened on the member's store (`DataLayout.store`).
    ///   - random: seeds election timeouts and the log's salt.
    package static func open(
        _ options: MemberOptions, fileSystem: any FileSystem, backend: any Backend, random: inout PRNG
    ) throws(StartError) -> MemberParts {
        let opening = Opening(options: options, fileSystem: fileSystem, backend: backend)
        return try opening.run(&random)
    }
}

/// Converts any error of a lower layer into a `StartError`.
package func orStop<T, E: Error>(_ body: () throws(E) -> T) throws(StartError) -> T {
    do throws(E) { return try body() } catch { throw StartError(error) }
}

/// The steps of opening a member.
struct Opening {
    let options: MemberOptions
    let fileSystem: any FileSystem
    let backend: any Backend

    var logDirectory: String {
        options.walDirectory.isEmpty ? options.dataDirectory + "/wal" : options.walDirectory
    }

    var lostLog: LostLog { LostLog(in: logDirectory, fileSystem) }

    func run(_ random: inout PRNG) throws(StartError) -> MemberParts {
        let store = try orStop { () throws(StoreError) in
            try Store.open(backend: backend, options: options.store)
        }
        do { return try run(store, after: nil, &random) } catch {
            guard error.isLossOfLog else { throw error }
            try replaceLog(store, after: lossOfWrites(error), &random)
            return try run(store, after: error, &random)
        }
    }

    private func run(_ store: Store, after loss: StartError?, _ random: inout PRNG) throws(StartError) -> MemberParts {
        let origin = try orStop { () throws(WALError) in try WriteAheadLog.origin(in: logDirectory, fileSystem) }
        let isFirstStart = try foundIfNeeded(store, origin, &random)
        let identity = StateMachine.Identity(
            clusterID: origin?.metadata.clusterID ?? options.founding.clusterID,
            memberID: origin?.metadata.memberID ?? options.memberID)
        try checkCluster(store, identity)
        var (log, recovered) = try openLog(identity, after: store.appliedIndex)
        let hasInstalledImage = try finishInstall(store, log, &recovered)
        if store.appliedIndex > .zero, log.firstIndex == LogIndex(1) {
            throw StartError(
                "\(logDirectory) was begun by a version that knew no clusters: save a snapshot with that version and "
                    + "restore it")
        }
        var forcedOut: [MemberID] = []
        if options.forceNewCluster {
            forcedOut = try forceNewCluster(store, identity, log, &recovered, termStep: termStep(&random))
            try orStop { () throws(IOError) in try lostLog.endRecovery() }
        }
        let lessor = Lessor(configuration: options.leases)
        let stateMachine: StateMachine
        do {
            stateMachine = try StateMachine(
                store: store, lessor: lessor, identity: identity, hashStride: options.hashStride)
        } catch { throw StartError("\(backend.path): \(error)") }
        let replica = try makeReplica(
            identity, store, log, recovered, isFirstStart: isFirstStart, random: PRNG(seed: random.next()))
        return MemberParts(
            replica: replica, logWriter: LogWriter(log: log, unneeded: store.appliedIndex),
            stateMachine: stateMachine,
            backendWriter: BackendWriter(store: store, backend: backend), store: store, lessor: lessor,
            identity: identity,
            recovery: MemberParts.Recovery(
                isFirstStart: isFirstStart, storedIndex: store.appliedIndex,
                replayedEntries: recovered.entries.count, tornBytes: recovered.tornBytes,
                hasInstalledImage: hasInstalledImage, membersForcedOut: forcedOut, lossOfLog: loss?.description))
    }

    private func openLog(
        _ identity: StateMachine.Identity, after index: LogIndex
    ) throws(StartError) -> (log: WriteAheadLog, recovered: WALRecovered) {
        do throws(WALError) {
            return try WriteAheadLog.open(
                in: logDirectory, fileSystem,
                expecting: WALMetadata(clusterID: identity.clusterID, memberID: identity.memberID), after: index,
                options: options.log)
        } catch {
            throw StartError(error)
        }
    }

    /// Returns the error for a log that lacks acknowledged entries, on a member that cannot recover. It must not start,
    /// because it could help elect a leader that lacks them too.
    private func lossOfWrites(_ what: StartError) -> StartError {
        lossOfLog(
            "\(what). This member does not start without writes that it has acknowledged. Replace it: remove it from the "
                + "cluster, delete its data directory, add it again. If it is the only member, restore the last snapshot, "
                + "or what its store holds: martletctl snapshot restore \(backend.path) --skip-hash-check --data-dir NEW"
        )
    }

    private func lossOfLog(_ what: String) -> StartError {
        var error = StartError(what)
        error.isLossOfLog = true
        return error
    }

    // MARK: Founding

    /// Initializes an empty data directory, or completes an interrupted first start. Returns whether it did either.
    private func foundIfNeeded(
        _ store: Store, _ origin: WALOrigin?, _ random: inout PRNG
    ) throws(StartError) -> Bool {
        let hasCluster = store.meta(MetaKeys.cluster) != nil
        if !hasCluster, store.appliedIndex > .zero {
            throw StartError("\(backend.path) holds data but no cluster identity: it is not a store of Martlet")
        }
        if hasCluster {
            if origin == nil {
                throw lossOfLog("\(logDirectory) holds no log although \(backend.path) belongs to a member")
            }
            return false
        }
        guard let origin else {
            try createLog(&random)
            if case .new(_, let members) = options.founding { try found(store, members) }
            return true
        }
        try syncNames()
        // No store yet. A log that begins before entry 1 is that of a member that waits for its first snapshot.
        if origin.start == .zero { return false }
        let isUntouched = try orStop { () throws(WALError) in
            let (log, _) = try WriteAheadLog.open(
                in: logDirectory, fileSystem, expecting: origin.metadata, after: origin.start.index,
                options: options.log)
            let isUntouched =
                log.firstIndex == Founding.position.index.advanced(by: 1)
                && log.lastIndex == Founding.position.index && log.hardState.term == Founding.position.term
            try log.close()
            return isUntouched
        }
        guard isUntouched, case .new(let clusterID, let members) = options.founding,
            origin.metadata == WALMetadata(clusterID: clusterID, memberID: options.memberID)
        else {
            var error = StartError("\(logDirectory) holds a log but \(backend.path) is empty: restore the store")
            error.isLossOfStore = true
            throw error
        }
        try found(store, members)
        return true
    }

    /// Creates the log. It is written before the store, because it records the member's identity.
    private func createLog(_ random: inout PRNG) throws(StartError) {
        let salt = random.next()
        let metadata = WALMetadata(clusterID: options.founding.clusterID, memberID: options.memberID)
        let start = options.founding.isNew ? Founding.position : .zero
        try orStop { () throws(WALError) in
            let log = try WriteAheadLog.create(
                in: logDirectory, fileSystem, metadata: metadata, salt: salt, start: start,
                hardState: HardState(term: start.term, commit: start.index), options: options.log)
            try log.close()
        }
        try syncNames()
    }

    /// Syncs the directory entries of the log and the data directory, so that they survive a power cut. This includes
    /// entries that an interrupted start created.
    private func syncNames() throws(StartError) {
        try orStop { () throws(IOError) in
            try fileSystem.syncDirectory(parentDirectory(of: logDirectory))
            try fileSystem.syncDirectory(options.dataDirectory)
            try fileSystem.syncDirectory(parentDirectory(of: options.dataDirectory))
        }
    }

    /// Writes the founders' initial state, the cluster ID and the members, in one commit. That commit completes the
    /// founding.
    private func found(_ store: Store, _ members: [ClusterMember]) throws(StartError) {
        store.setMeta(MetaKeys.cluster, Bytes(MetaKeys.bigEndian(options.founding.clusterID)))
        store.setMeta(MetaKeys.founding, Bytes(MetaKeys.bigEndian(0)))
        for member in members { store.setMeta(MetaKeys.member(member.id), MemberCodec.encode(member)) }
        store.entryApplied(index: Founding.position.index, term: Founding.position.term)
        try orStop { () throws(StoreError) in
            while let batch = store.nextBatch(maxBytes: 1 << 20) {
                try backend.commit(batch)
                store.persisted(batch)
            }
        }
    }

    private func checkCluster(_ store: Store, _ identity: StateMachine.Identity) throws(StartError) {
        guard let bytes = store.meta(MetaKeys.cluster) else { return }
        guard let clusterID = MetaKeys.parseBigEndian(bytes) else {
            throw StartError("the cluster identity in \(backend.path) is unreadable")
        }
        if clusterID != identity.clusterID {
            throw StartError(
                "\(backend.path) is of cluster \(clusterID.hex()), but \(logDirectory) of cluster "
                    + "\(identity.clusterID.hex())")
        }
    }

    // MARK: The log after an installed image

    /// Resets the log to begin after the store's applied index, if the store is an installed image whose last entry is
    /// not in the log (see `SnapshotInstall`). Returns whether the log was reset.
    private func finishInstall(
        _ store: Store, _ log: WriteAheadLog, _ recovered: inout WALRecovered
    ) throws(StartError) -> Bool {
        let applied = EntryID(term: store.appliedTerm, index: store.appliedIndex)
        let term = log.term(at: applied.index)
        if log.lastIndex >= applied.index, term == nil || term == applied.term { return false }
        let mark = store.meta(MetaKeys.installed).flatMap(MetaKeys.parseBigEndian)
        guard mark == applied.index.rawValue else {
            if log.lastIndex < applied.index {
                throw lossOfLog(
                    "\(logDirectory) ends at entry \(log.lastIndex.rawValue) but \(backend.path) has applied entry "
                        + "\(applied.index.rawValue): the log has lost its end")
            }
            throw StartError(
                "\(logDirectory) holds entry \(applied.index.rawValue) of term \(term?.rawValue ?? 0), but "
                    + "\(backend.path) has applied it with term \(applied.term.rawValue): they do not belong together")
        }
        let old = log.hardState
        let hardState =
            old.term >= applied.term
            ? HardState(term: old.term, vote: old.vote, commit: applied.index)
            : HardState(term: applied.term, commit: applied.index)
        try orStop { () throws(WALError) in
            try log.restart(after: applied, hardState: hardState)
            try log.sync()
        }
        recovered.entries = []
        recovered.hardState = hardState
        return true
    }

    // MARK: Replica

    /// Returns the random amount by which the first new term exceeds the last term of an existing log.
    private func termStep(_ random: inout PRNG) -> UInt64 {
        options.firstTermStepMax == 1 ? 1 : UInt64(random.next(in: 1..<options.firstTermStepMax + 1))
    }

    /// Returns the ID of the cluster's founding, or 0 if it is unknown. Also searches the committed entries that are
    /// not applied yet, so that the member rejects other foundings from the start.
    private func founding(_ store: Store, _ recovered: WALRecovered) -> UInt64 {
        guard let stored = StateMachine.founding(in: store) else { return 0 }
        if stored != 0 { return stored }
        for entry in recovered.entries.prefix(while: { $0.index <= recovered.hardState.commit })
        where entry.kind == .normal {
            let id = StateMachine.requestID(in: entry.payload)
            if id != 0 { return id }
        }
        return 0
    }

    private func makeReplica(
        _ identity: StateMachine.Identity, _ store: Store, _ log: WriteAheadLog, _ recovered: WALRecovered,
        isFirstStart: Bool, random: PRNG
    ) throws(StartError) -> Replica {
        var random = random
        let table: MemberTable
        do { table = try StateMachine.members(in: store) } catch { throw StartError("\(backend.path): \(error)") }
        var configuration = RaftConfiguration(
            id: identity.memberID, electionTicks: options.electionTicks, heartbeatTicks: options.heartbeatTicks,
            preVote: options.preVote, firstTermStep: isFirstStart ? 1 : termStep(&random))
        configuration.sendsCommitNotices = true
        var terms = log.termRuns
        if terms.isEmpty || terms[0].index > store.appliedIndex {
            terms.insert(EntryID(term: store.appliedTerm, index: store.appliedIndex), at: 0)
        }
        let restored = RestoredState(
            hardState: recovered.hardState,
            configurationState: ConfigurationState(voters: table.voters, learners: table.learners),
            // The entry before the log's start, or the log's first entry if the earlier term is no longer known.
            compacted: terms[0], applied: store.appliedIndex,
            entries: recovered.entries)
        let replica = Replica(
            configuration: configuration, restored: restored, terms: terms, options: options.replica, random: random)
        replica.handle(.founded(founding(store, recovered)))
        if try orStop({ () throws(IOError) in try lostLog.isRecovering() }) {
            replica.raft.beginRecovery(number: max(1, options.replica.nonce))
        }
        replica.isLossAccepted = try orStop { () throws(IOError) in
            if log.lastIndex > Founding.position.index { try lostLog.forgetAcceptance() }
            return try lostLog.isLossAccepted()
        }
        if options.advancesFirstElection {
            replica.advanceElectionTimer(ticks: options.electionTicks - options.heartbeatTicks)
        }
        return replica
    }
}
