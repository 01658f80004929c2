/// The paths in a data directory. They match etcd's, because runbooks and supervisors rely on `member` and its
/// subdirectories.
package struct DataLayout: Sendable {
    /// A file beside the log, with what a member must know to repair its store.
    package static let repairNoteName = "repair.note"

    package let directory: String

    package init(_ directory: String) { self.directory = directory }

    /// Held while a process uses the directory.
    package var lock: String { directory + "/lock" }
    /// All state of the member, but for a log in `--wal-dir`.
    package var member: String { directory + "/member" }
    /// The directory of the store, and of an image that is being received.
    package var snap: String { member + "/snap" }
    package var store: String { snap + "/" + SnapshotInstall.storeFileName }
    package var damageMarker: String { snap + "/damaged" }
    /// The store that the last repair has replaced.
    package var damagedStore: String { store + ".damaged" }
    /// The store while a restore writes it.
    package var restorePart: String { snap + "/restore.part" }
    /// The log's directory without `--wal-dir`.
    package var defaultLog: String { member + "/wal" }

    // Versions 0.1 and 0.2 keep their files at these paths. In the current layout, the paths of the store, the damage
    // marker and the log are symlinks into `member`.
    package var earlierSnap: String { directory + "/store" }
    package var earlierStore: String { earlierSnap + "/data.mdb" }
    package var earlierDamageMarker: String { earlierSnap + "/damaged" }
    /// Marks an unfinished restore. The current version keeps its `ReplacementJournal` in this file.
    package var earlierRestorePart: String { directory + "/restore.part" }
    package var earlierLog: String { directory + "/wal" }
}
