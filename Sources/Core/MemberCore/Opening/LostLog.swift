package import MartletIOInterfaces
import MartletPrimitives

/// The files of a member that has lost its log.
///
/// The empty file `recovering` says that the member may have forgotten votes and acknowledgements. It is durable before
/// the log is touched, and is removed when Raft has recovered (Raft+Recovery.swift). A crash at any step therefore
/// leaves a member that does not vote. The old log's files get the suffix `.damaged`.
package struct LostLog {
    /// After a recovery, the old log is kept if the disk has this much free space.
    package static let roomBytesMin: UInt64 = 512 << 20
    private static let suffix = ".damaged"

    private let directory: String
    private let fileSystem: any FileSystem

    /// - Parameter directory: the log's directory.
    package init(in directory: String, _ fileSystem: any FileSystem) {
        self.directory = directory
        self.fileSystem = fileSystem
    }

    private var markers: StartMarkers { StartMarkers(in: directory, fileSystem) }

    package func isRecovering() throws(IOError) -> Bool { try markers.has(.recovering) }

    /// True if the member recovers on a disk that was empty.
    package func wasEmpty() throws(IOError) -> Bool { try markers.has(.emptied) }

    /// Makes the member recover from its next opening on.
    ///
    /// - Parameter wasEmpty: true if the disk had nothing of the member's past. That is remembered until the recovery
    ///   ends.
    package func beginRecovery(wasEmpty: Bool = false) throws(IOError) {
        if wasEmpty {
            try markers.set(.emptied)
        } else if try !isRecovering(), try !isLossAccepted() {
            // The end of an earlier recovery may have been interrupted.
            try markers.clear(.emptied)
        }

        try markers.set(.recovering)
        try markers.clear(.lossAccepted)
    }

    /// Begins the recovery, and moves the log out of the way. It replaces the log of an earlier recovery only if that
    /// one was completed, because until then no other copy may exist.
    package func moveAside(wasEmpty: Bool = false) throws(IOError) {
        if try !isRecovering(), try fileSystem.exists(directory) { try removeOldLog() }
        try beginRecovery(wasEmpty: wasEmpty)

        let names = try fileSystem.list(directory)
        for name in names where name.hasSuffix(".wal") || name == "synced.mark" || name == "next.spare" {
            let path = directory + "/" + name
            if name == "next.spare" || names.contains(name + Self.suffix) {
                try fileSystem.remove(path)
            } else {
                try fileSystem.rename(path, to: path + Self.suffix)
            }
        }
        try fileSystem.syncDirectory(directory)
    }

    /// Lets the member vote from its next opening on, like any other.
    package func endRecovery() throws(IOError) {
        try markers.clear(.duplicate)
        try markers.clear(.lossAccepted)
        try markers.clear(.recovering)
        try markers.clear(.emptied)
    }

    /// Ends the recovery because the operator accepts the loss. The member may still be empty, and the marker
    /// `loss-accepted` keeps it from beginning another recovery for that reason.
    package func acceptLoss() throws(IOError) { try markers.rename(.recovering, to: .lossAccepted) }

    /// Returns whether the operator has accepted the loss. A missing marker `recovering` does not count as consent.
    package func isLossAccepted() throws(IOError) -> Bool { try markers.has(.lossAccepted) }

    /// Writes the marker of a running recovery again if it was removed, so that a restart does not end the recovery.
    package func restoreMarker() throws(IOError) {
        // The order of the checks matters, because `acceptLoss` may rename `recovering` to `loss-accepted` between
        // them.
        if try !isRecovering(), try !isLossAccepted() { try markers.set(.recovering) }
    }

    package func removeOldLog() throws(IOError) {
        for name in try fileSystem.list(directory) where name.hasSuffix(Self.suffix) {
            try fileSystem.remove(directory + "/" + name)
        }
    }
}
