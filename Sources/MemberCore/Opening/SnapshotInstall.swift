package import IOInterfaces
package import MVCC
package import Primitives
package import RaftCore
import StateMachine

/// Replaces this member's store by another member's image, during a restart.
///
/// Steps, each durable before the next:
///
/// 1. The stream goes into `store/incoming.mdb` by `SnapshotRestore`, whose `finish(adjusting:)` marks it
///    (`mark(_:index:)`) after everything was verified. What is left of an interrupted attempt is removed first, here and
///    at every start (`removeLeftover`).
/// 2. The member's owners stop, and its log and backend are closed. Nothing is lost by that: entries that the store has
///    not persisted are in the log.
/// 3. `publish` renames the file over `store/data.mdb`.
/// 4. The member is opened again. `MemberParts.open` finds that the log does not lead to the store's applied index, and
///    the mark, and begins the log again after that index.
///
/// A crash before step 3 leaves the old store and its log. A crash after step 3 leaves the new store with the old log,
/// and the next start does step 4. Step 4 writes one record, so a crash leaves the log as it was or as it should be.
/// When the old log holds the image's last entry with the same term, the log is kept: it may hold later entries that
/// were acknowledged.
///
/// Without the mark a log that does not reach the store's applied index has lost its end, and is refused.
package enum SnapshotInstall {
    package static let incomingFileName = "incoming.mdb"
    package static let storeFileName = "data.mdb"

    /// The decision about an image that a leader offers.
    package enum Verdict: Sendable, Equatable {
        case install
        /// This member has as much: answer success without reading on.
        case notNews
        /// Refuse, and say so loudly.
        case otherCluster
    }

    /// Judges an image by its header.
    ///
    /// - Parameter commit: the last entry that this member knows to be committed. It has all entries through there.
    package static func judge(
        clusterID: UInt64, index: LogIndex, ownClusterID: UInt64, commit: LogIndex
    ) -> Verdict {
        if clusterID != ownClusterID { return .otherCluster }
        return index > commit ? .install : .notNews
    }

    /// Compares the log that led to an image with this member's, before the image takes the store's place.
    ///
    /// - Parameters:
    ///   - meta: the image's meta entries.
    ///   - index: the last entry in the image.
    ///   - offer: the message that announced the image.
    ///   - committed: the last entry that this member knows to be committed.
    /// - Returns: nil when the image may be installed. Otherwise the image has another entry there, and the member must
    ///   keep its store. The message says so in the leader's name: give it to the replica, which ends the member. An image
    ///   of an earlier version has no history and is installed.
    package static func contradiction(
        in meta: [MetaChange], through index: LogIndex, offer: Message, committed: EntryID
    ) -> Message? {
        guard committed.index <= index,
            let history = meta.first(where: { $0.key == MetaKeys.terms })?.value.flatMap(TermHistory.init),
            let term = history.term(at: committed.index), term != committed.term
        else { return nil }
        var message = offer
        message.snapshot?.index = committed.index
        message.snapshot?.term = term
        return message
    }

    /// For `SnapshotRestore.finish(adjusting:)`: marks the image as installed; `index` is its applied index.
    package static func mark(_ meta: inout [MetaChange], index: LogIndex) {
        meta.removeAll { $0.key == MetaKeys.installed }
        meta.append(MetaChange(key: MetaKeys.installed, value: Bytes(MetaKeys.bigEndian(index.rawValue))))
    }

    /// Puts the received file in place of the store's, durably. Both are closed.
    package static func publish(
        in storeDirectory: String, _ fileSystem: any FileSystem
    ) throws(IOError) {
        try fileSystem.rename("\(storeDirectory)/\(incomingFileName)", to: "\(storeDirectory)/\(storeFileName)")
        try fileSystem.syncDirectory(storeDirectory)
    }

    /// Removes what an interrupted attempt left, LMDB's lock file included.
    package static func removeLeftover(
        in storeDirectory: String, _ fileSystem: any FileSystem
    ) throws(IOError) {
        for name in [incomingFileName, incomingFileName + "-lock"] {
            let path = "\(storeDirectory)/\(name)"
            if try fileSystem.exists(path) { try fileSystem.remove(path) }
        }
    }
}
