import MartletEtcdFormats
import MartletLMDBStore
import MartletMVCC
import MartletMemberCore
package import MartletPrimitives
package import MartletStateMachine
import MartletSystemIO

/// The data directory of a stopped etcd, opened for reading. Its files stay as they are, and no etcd starts on them.
package struct StoppedEtcd {
    /// The store with the writes that were only in the log.
    package struct Copy {
        package let snapshot: SavedSnapshot
        package let members: [ClusterMember]
        /// The number of requests in the log that are not known to be committed.
        package let undecidedCount: Int
    }

    private let path: String
    private let opened: EtcdImport

    /// Returns nil while an etcd runs on the directory.
    package init?(_ path: String) throws {
        // Only etcd 3.4 logs a password in the clear. Without its hash, the request is refused.
        let options = EtcdDirectory.Options(learnersMax: .max) { _ in nil }
        guard let opened = try EtcdImport(DataDirectory(path, logDirectory: ""), options: options) else { return nil }
        self.path = path
        self.opened = opened
    }

    package var ownID: MemberID { opened.source.identity.memberID }
    /// The members according to the store. The log may contain a later change.
    package var members: [ClusterMember] { opened.source.store.members.members }

    /// Applies the log to a temporary copy of the store.
    ///
    /// - Parameter parent: The directory for the copy; nil for the system's directory for temporary files.
    package func copy(in parent: String?, progress: @escaping TransferProgress = { _, _, _ in }) throws -> Copy {
        defer { withExtendedLifetime(opened) {} }
        let source = opened.source

        let directory = try TemporaryDirectory("etcd", in: parent)
        defer { directory.remove() }
        var options = LMDBOptions()
        options.isSyncOff = true
        let backend = try LMDBBackend.open(path: directory.path(SnapshotInstall.storeFileName), options: options)
        // The open copy outlives its name, so it does not stay if the process is killed.
        directory.remove()

        try source.store.copy(
            into: backend, progress: { progress("reading", $0, source.store.sizeBytes) }, adjusting: { _ in })
        let store = try Store.open(backend: backend)
        let member = try StoppedMember(
            store: store, backend: backend, identity: source.identity, hardState: source.hardState,
            entries: source.entries)

        return Copy(
            snapshot: try SavedSnapshot(
                backend, named: path, clusterID: source.identity.clusterID, memberID: ownID, progress: progress),
            members: try StateMachine.members(in: store).members,
            undecidedCount: member.undecided.count { !$0.payload.isEmpty })
    }
}
