package import MartletIOInterfaces
import MartletMVCC
import MartletPrimitives
import MartletStateMachine

/// Replaces this member's store by another member's image, during a restart. A leader's snapshot and a repair take the
/// same steps.
///
/// Steps, each durable before the next:
///
/// 1. The stream goes into `snap/incoming.mdb` by `SnapshotRestore`, whose `finish(adjusting:)` marks it
///    (`markInstalled`) after everything was verified. An interrupted attempt's file is removed first, here
///    and at every start (`removeLeftover`).
/// 2. The member's owners stop, and its log and backend are closed. Nothing is lost by that: entries that the store has
///    not persisted are in the log.
/// 3. `publish` creates the file `snap/unconfirmed` (`CopyVerdict`), and renames the image over `snap/db`.
/// 4. The member is opened again. `Opening` finds the mark, and a log that lacks the store's last applied
///    entry. It resets the log to begin after that entry.
///
/// A crash before step 3 leaves the old store and its log. A crash after step 3 leaves the new store with the old log,
/// and the next start does step 4. Step 4 writes one record, so a crash leaves the log either unchanged or fully reset.
/// When the old log holds the image's last entry with the same term, the log is kept: it may hold later entries that
/// were acknowledged.
///
/// Unless `MetaKeys.installed` equals the store's applied index, a log that ends before that index counts as lost.
/// `StartPlan` then decides whether the member recovers from the others or refuses to start.
package enum SnapshotInstall {
    package static let incomingFileName = "incoming.mdb"
    package static let storeFileName = "db"
    /// An empty file that says that the store is a copy that the other members have not confirmed.
    package static let copyMarkerName = "unconfirmed"

    /// Marks the meta entries of a verified image whose last entry is `index`.
    static func markInstalled(_ meta: inout [MetaChange], index: LogIndex) {
        meta.removeAll { $0.key == MetaKeys.installed }
        meta.append(MetaChange(key: MetaKeys.installed, value: Bytes(MetaKeys.bigEndian(index.rawValue))))
    }

    /// Durably replaces the store's file by the received file. Both files must be closed.
    package static func publish(
        in storeDirectory: String, _ fileSystem: any FileSystem
    ) throws(IOError) {
        // The marker must be durable before the rename. If a crash leaves it beside the old store, that store merely
        // counts as an unconfirmed copy for a while.
        try fileSystem.open("\(storeDirectory)/\(copyMarkerName)", .create).close()
        try fileSystem.syncDirectory(storeDirectory)

        try fileSystem.rename("\(storeDirectory)/\(incomingFileName)", to: "\(storeDirectory)/\(storeFileName)")
        let failures = "\(storeDirectory)/\(TransferFailures.fileName)"
        if try fileSystem.exists(failures) { try fileSystem.remove(failures) }
        try fileSystem.syncDirectory(storeDirectory)
    }

    /// Removes the files of an interrupted attempt, including LMDB's lock file.
    package static func removeLeftover(
        in storeDirectory: String, _ fileSystem: any FileSystem
    ) throws(IOError) {
        for name in [incomingFileName, incomingFileName + "-lock"] {
            let path = "\(storeDirectory)/\(name)"
            if try fileSystem.exists(path) { try fileSystem.remove(path) }
        }
    }
}
