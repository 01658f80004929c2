package import MartletIOInterfaces
import MartletMVCC
package import MartletPrimitives
package import MartletStateMachine
import MartletWire
import Synchronization

/// The state of a stopped member of etcd: a store, and the log that continues it.
package struct EtcdDirectory {
    /// The settings on which the effect of a log entry depends.
    package struct Options {
        let learnersMax: Int
        let hashPassword: (Bytes) -> Bytes?

        package init(learnersMax: Int, hashPassword: @escaping (Bytes) -> Bytes?) {
            self.learnersMax = learnersMax
            self.hashPassword = hashPassword
        }
    }

    package let identity: StateMachine.Identity
    package private(set) var store: EtcdStore
    package private(set) var hardState: HardState
    /// All entries after `store.applied`, committed or not, in Martlet's encoding.
    package private(set) var entries: [Entry] = []
    /// True if keys were written with the v2 API, which Martlet does not have.
    package private(set) var hasV2Keys = false

    /// Reads the directories `member/snap` and `member/wal`.
    package init(snapDirectory: String, logDirectory: String, _ fileSystem: any FileSystem, options: Options) throws {
        let log = try EtcdLog(directory: logDirectory, fileSystem)
        identity = log.identity
        hardState = log.hardState
        var start = log.snapshots.last ?? .zero
        store = try Self.store(in: snapDirectory, reaching: start.index, fileSystem)

        // Before etcd 3.6 the store's members can be wrong. A `.snap` file and the log after it have the true ones.
        var snapshot: EtcdMemberSnapshot?
        if store.minorVersion < 6 {
            func path(_ position: EntryID) -> String { EtcdMemberSnapshot.path(in: snapDirectory, at: position) }
            start = try log.snapshots.last { try $0 == .zero || fileSystem.exists(path($0)) } ?? start
            snapshot = start == .zero ? EtcdMemberSnapshot() : try EtcdMemberSnapshot.read(path(start), fileSystem)
        }

        let stored = store.applied.index
        var logged = try log.entries(after: start) { try $0.index > stored.rawValue || EtcdEntries.concernsMembers($0) }
        guard hardState.commit <= max(stored, logged.last?.index ?? .zero) else {
            throw EtcdFormatError.damaged(logDirectory, "the committed entry \(hardState.commit) is missing")
        }
        align(with: &logged, after: start)

        var translation = EtcdEntries(options: options, alarms: Set(store.alarms))
        try decoding(logDirectory) {
            if var members = snapshot?.members {
                for entry in logged where entry.index <= stored { try translation.apply(entry, to: &members) }
                store.members = members
            }
            entries = try logged.filter { $0.index > stored }.map { try translation.fromEtcd($0) }
        }
        hasV2Keys = translation.hasV2Keys || snapshot?.hasV2Keys == true
    }

    /// Opens `db`, or the leader's snapshot that a follower had logged but not yet renamed to `db`.
    private static func store(
        in directory: String, reaching index: LogIndex, _ fileSystem: any FileSystem
    ) throws -> EtcdStore {
        let store = try EtcdStore(try fileSystem.open(directory + "/db", .readOnly))
        if store.applied.index >= index { return store }

        let path = "\(directory)/\(index.rawValue.hex(width: 16)).snap.db"
        if try fileSystem.exists(path) {
            let received = try EtcdStore(try fileSystem.open(path, .readOnly))
            if received.applied.index >= index { return received }
        }

        throw EtcdFormatError(
            "database file (\(directory)/db index \(store.applied.index)) does not match with snapshot (index \(index))"
        )
    }

    /// Finds the term of the store's last entry, and makes log and hard state agree with the store. etcd applies
    /// committed entries while it logs them, so the store can be ahead after a crash.
    private mutating func align(with logged: inout [Entry], after start: EntryID) {
        let index = store.applied.index
        let storedTerm = store.minorVersion >= 5 && store.applied.term > .zero ? store.applied.term : nil
        let loggedTerm = index == start.index ? start.term : logged.first { $0.index == index }?.term

        if index > hardState.commit, let storedTerm, let loggedTerm, loggedTerm < storedTerm {
            // A new leader has replaced the end of the log.
            let commit = hardState.commit
            logged.removeAll { $0.index > commit }
        } else {
            store.applied.term = loggedTerm ?? storedTerm ?? hardState.term
        }

        let term = max(store.applied.term, logged.last?.term ?? .zero)
        if term > hardState.term {
            hardState.term = term
            hardState.vote = .none
        }
        hardState.commit = max(hardState.commit, index)
    }

    /// Writes and syncs the files of a member in two empty directories. etcd 3.4 to 3.7 start on them.
    ///
    /// - Parameters:
    ///   - state: The state machine. All its applied entries must be persisted.
    ///   - entries: The rest of the log, in Martlet's encoding.
    package static func write(
        _ state: StateMachine, entries: [Entry], hardState: HardState, snapDirectory: String, logDirectory: String,
        _ fileSystem: any FileSystem, progress: (_ doneBytes: Int, _ totalBytes: Int?) -> Void = { _, _ in }
    ) throws {
        let entries = try entries.map(EtcdEntries.toEtcd)
        let hasAlarm = state.published.withLock { $0.alarms.contains { $0.kind != .diskFull } }
        if hasAlarm, entries.contains(where: { !$0.payload.isEmpty }) {
            throw EtcdFormatError(
                "an alarm is active, and etcd would refuse logged requests that other members may have applied: "
                    + "start the cluster and clear the alarm first")
        }

        let members = try StateMachine.members(in: state.store)
        let applied = EntryID(term: state.store.appliedTerm, index: state.store.appliedIndex)
        let writer = try EtcdStoreWriter(reader: try state.store.makeImageReader(), storageVersion: nil)
        var doneBytes = 0
        try fileSystem.create(snapDirectory + "/db") {
            let chunk = try writer.nextChunk()
            doneBytes += chunk?.count ?? 0
            progress(doneBytes, writer.remainingBytes.map { doneBytes + Int($0) })
            return chunk
        }

        try EtcdMemberSnapshot(members: members).write(in: snapDirectory, at: applied, fileSystem)
        try EtcdLog.write(
            in: logDirectory, fileSystem, identity: state.identity, members: members, start: applied, entries: entries,
            hardState: hardState)
    }
}
