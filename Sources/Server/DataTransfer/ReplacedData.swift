package import MartletBackupCore
import MartletEtcdFormats
import MartletIOInterfaces
import MartletLMDBStore
import MartletMVCC
import MartletMemberCore
package import MartletPrimitives
package import MartletStateMachine
import MartletSystemIO
import MartletWriteAheadLog

/// What the files of a stopped member tell about the cluster that a restore is going to replace.
///
/// These files are often damaged, so they are read like those of a salvage: by their checksums, and without mmap.
package struct ReplacedData {
    /// No client of this member has seen a higher revision, unless the log is missing. Nil if the store is unreadable.
    package var revision: Int64?
    package var clusterID: UInt64?
    /// True if the files are as a restore has left them, so that no client has seen them.
    package var isUnused = false
    /// False if the directory has neither a store nor a log.
    package var exists = true
    /// True for a store of Martlet without its log.
    package var lacksLog = false
    /// True if the log has entries that the store lacks, so that `revision` may be too high.
    package var isRevisionUpperBound = false
    /// The store's history and those from which it was restored; nil if the store is unreadable, or is etcd's.
    package var lineage: BackupLineage?
    /// The last entry in the log or the store.
    package var lastIndex = LogIndex.zero
    /// The other members of its cluster; nil if they cannot be read.
    package var otherMembers: [ClusterMember]?

    package init(revision: Int64?, clusterID: UInt64?) {
        self.revision = revision
        self.clusterID = clusterID
    }

    /// Reads what can be read, and changes nothing.
    package init(_ directory: DataDirectory) {
        let files = directory.files
        guard let paths = try? directory.placesToRead() else { return }
        exists = (try? directory.content()) != .nothing

        let file = try? files.openSkippingDamage(paths.store)
        if let file, (try? EtcdStore.isStore(file)) == true {
            revision = (try? EtcdStore(file))?.currentRevision
            return
        }

        let log = try? LogSalvage(in: paths.log, files, open: files.openSkippingDamage) { _, _ in }
        clusterID = log?.metadata?.clusterID

        guard let file,
            let store = try? LMDBSalvage(
                fileBytes: try file.size(), logStart: nil, findsRecords: false,
                read: { try file.read(count: $0.count, at: $0.lowerBound) })
        else { return }

        clusterID = store.meta[MetaKeys.cluster].flatMap(MetaKeys.parseBigEndian) ?? clusterID
        lacksLog = (try? directory.holdsLog(paths.log)) == false

        // The store may be minutes behind the log, and each entry creates at most one revision.
        let applied = store.summary.appliedIndex
        let last = max(applied, log?.lastIndex ?? .zero)
        let later = Int64(clamping: last.rawValue - applied.rawValue)
        revision = min(store.summary.currentRevision, .max - later) + later

        isUnused = log != nil && last == Bootstrap.position.index
        isRevisionUpperBound = later > 0
        lastIndex = last
        lineage = BackupLineage(at: EntryID(term: store.summary.appliedTerm, index: applied)) { store.meta[$0] }

        let records = store.meta.filter { $0.key.array.starts(with: MetaKeys.memberPrefix.array) }.values
        let members = records.compactMap { try? MemberCodec.decode($0) }.sorted { $0.id < $1.id }
        guard !members.isEmpty else { return }
        otherMembers = members.count == 1 ? [] : members.filter { $0.id != log?.metadata?.memberID }
    }
}
