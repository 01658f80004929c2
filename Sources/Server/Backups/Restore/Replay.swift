import MartletBackupCore
import MartletDataTransfer
import MartletIOInterfaces
import MartletLMDBStore
import MartletLeasing
import MartletMVCC
import MartletPrimitives
import MartletSnapshots
import MartletStateMachine
import MartletSystemIO

/// A store in an unlinked file that begins with a snapshot, and applies the entries of its chain like a member.
final class Replay {
    /// The size of the store's tail and of its commits. It keeps the memory small.
    private static let commitBytes = 8 << 20

    let header: SnapshotHeader
    private(set) var moment: BackupMoment
    /// The earliest time at which the last entry can have been made. It can be before `moment` if the member applied
    /// the entry while it caught up, or after its clock jumped (`ChangeBatch.isLate`).
    private(set) var earliestSeconds: Int
    private let backend: LMDBBackend
    private let state: StateMachine
    private let disk: TargetDisk

    var store: Store { state.store }

    var memberNames: [String] {
        let members = (try? StateMachine.members(in: store))?.members ?? []
        return members.map { $0.name.isEmpty ? "\($0.id)" : $0.name }.sorted()
    }

    /// - Parameter scratch: An empty directory, which is removed as soon as the store's file is open.
    init(
        _ name: BackupName, from reader: AgeReader, in scratch: TemporaryDirectory, on disk: TargetDisk,
        progress: TransferProgress
    ) throws {
        var file = LMDBOptions()
        var options = StoreOptions()
        file.isSyncOff = true
        options.tailBytesMax = Self.commitBytes
        let backend = try disk.blaming { try LMDBBackend.open(path: scratch.path("store"), options: file) }
        // The open file outlives its name, so no decrypted copy remains, even after a crash.
        scratch.remove()

        let restore = try SnapshotRestore(into: backend)
        var doneBytes = 0
        while let chunk = try reader.next() {
            try disk.blaming { try restore.append(chunk) }
            doneBytes += chunk.count
            progress("reading the snapshot", doneBytes, nil)
        }
        let header = try disk.blaming { try restore.finish().header }

        progress("opening the store", 0, nil)
        let store = try disk.blaming { try Store.open(backend: backend, options: options) }

        let history = ChainID.history(clusterID: header.clusterID, bootstrap: StateMachine.bootstrap(in: store) ?? 0)
        let moment = header.moment(at: name.end.seconds)
        // A chain that began before the cluster's first request is named after the cluster ID alone.
        if let named = BackupName(name.text)?.history,
            ![history, header.clusterID].contains(named) || moment != name.end
        {
            throw TransferError("it is the wrong file: its content does not match its name")
        }

        state = try StateMachine(
            store: store, lessor: Lessor(configuration: .init()),
            identity: .init(clusterID: header.clusterID, memberID: header.memberID))
        self.backend = backend
        self.header = header
        self.moment = moment
        earliestSeconds = moment.seconds
        self.disk = disk
    }

    /// Applies the entries of a batch that are new, and compares the state with the one that the member had.
    ///
    /// - Parameter isDone: Called after each entry. It returns true to stop there.
    func apply(_ batch: ChangeBatch, until isDone: () throws -> Bool) throws {
        earliestSeconds = batch.isLate ? min(earliestSeconds, batch.seconds) : batch.seconds
        for entry in batch.entries where entry.index > moment.index {
            if entry.kind == .normal {
                _ = try state.apply(index: entry.index, term: entry.term, payload: entry.payload, now: 0)
            } else {
                _ = try state.applyChange(
                    index: entry.index, term: entry.term, kind: entry.kind, payload: entry.payload, now: 0)
            }

            moment = BackupMoment(
                entry: EntryID(term: entry.term, index: entry.index), revision: store.currentRevision,
                seconds: batch.seconds)
            if entry.index == batch.end.index, (batch.revision, batch.stateHash) != (moment.revision, store.stateHash) {
                throw TransferError(
                    "it is the wrong file: after entry \(entry.index) the hash differs from the member's")
            }

            if try isDone() { return }
            if store.isTailFull { try persist() }
        }
    }

    /// Persists everything, and returns the state as the source of a restore.
    func finish(named name: String, progress: @escaping TransferProgress) throws -> SavedSnapshot {
        try persist()
        return try SavedSnapshot(
            backend, named: name, clusterID: header.clusterID, memberID: header.memberID, progress: progress)
    }

    private func persist() throws {
        while store.sweepStep(maxKeys: 4096) == .more {}
        while let batch = store.nextBatch(maxBytes: Self.commitBytes) {
            try disk.blaming { try backend.commit(batch) }
            store.persisted(batch)
        }
    }
}
