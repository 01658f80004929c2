import Glibc
import MartletIOInterfaces
import MartletMemberCore
import MartletPrimitives
import MartletSystemIO

/// Keeps the paths of versions 0.1 and 0.2 (`store/data.mdb`, `store/damaged` and `wal`) working, as symlinks into
/// `member`. They hold no data, so replacing or removing `member` affects them too. The symlinks are outside `member`,
/// so any tool can copy that directory.
extension DataDirectory {
    private static let linkToLog = "member/wal"
    private static let explanation: Bytes = "The member's data are in ../member. This folder holds only links.\n"

    /// This file tells a directory of symlinks from the directory of an earlier version, even if a copy has followed
    /// the symlinks.
    private var explanationPath: String { layout.earlierSnap + "/README" }

    var hasLinkToLog: Bool { files.linkTarget(layout.earlierLog) == Self.linkToLog }

    /// Creates the symlinks that are missing. On a full disk the next start tries again.
    package func linkEarlierPaths() {
        try? steps.createDirectory(layout.earlierSnap)
        try? steps.create(explanationPath, Self.explanation)

        // From a directory that is itself a symlink, `..` leads elsewhere.
        let isLink = files.linkTarget(layout.earlierSnap) != nil
        let snap = isLink ? files.resolved(layout.directory) + "/member/snap" : "../member/snap"
        try? steps.link(layout.earlierStore, to: "\(snap)/\(SnapshotInstall.storeFileName)")

        if (try? files.exists(layout.damageMarker)) == true {
            try? steps.link(layout.earlierDamageMarker, to: snap + "/damaged")
        } else {
            try? steps.remove(layout.earlierDamageMarker)
        }

        if !hasSeparateLog { try? steps.link(layout.earlierLog, to: Self.linkToLog) }
    }

    /// Removes the symlinks from a directory that belongs to etcd. Earlier versions then accept it as etcd's.
    func unlinkEarlierPaths() throws {
        for path in [layout.earlierStore, layout.earlierDamageMarker] where try files.kind(of: path) == .link {
            try steps.remove(path)
        }

        if try files.isDirectory(layout.earlierSnap) { try steps.remove(explanationPath) }
        try steps.removeIfEmpty(layout.earlierSnap)

        // With `--wal-dir`, the symlink stays, because etcd's flag may name it.
        if hasLinkToLog, logFlag.isEmpty { try steps.remove(layout.earlierLog) }
    }

    /// Throws if the directory contains the symlinks, but neither `member` nor the lock file. A script has then
    /// archived only the earlier paths, which hold no data. A member that was wiped by removing `member` still has its
    /// lock file.
    func refuseBareLinks() throws(IOError) {
        guard try files.kind(of: layout.lock) == nil, try files.kind(of: layout.member) == nil else { return }

        let hasSymlinks = hasLinkToLog || files.linkTarget(layout.earlierStore)?.hasSuffix("member/snap/db") == true
        guard hasSymlinks, try !files.isReachable(layout.earlierStore) else { return }

        throw IOError(
            .exists, layout.member, errno: ENOENT,
            detail:
                "store and wal are only symlinks into that directory, so an archive of them contains no data: unpack "
                + "one that contains the member directory, or restore a snapshot. To start without data, empty "
                + "\(layout.directory)")
    }

    /// Returns whether the store is where versions 0.1 and 0.2 keep it, and `member` has none.
    func holdsEarlierLayout() throws -> Bool {
        guard try files.isReachable(layout.earlierStore), try !files.isReachable(layout.store) else { return false }
        if try files.kind(of: layout.member) == .file { return true }

        // With `--wal-dir DATA/member/wal`, these versions have their log in `member`.
        if try holdsLog(layout.defaultLog) {
            let isOwnLogByFlag = !logFlag.isEmpty && !hasSeparateLog && holdsLogOfMartlet
            guard isOwnLogByFlag else { return false }
        }
        return try !files.exists(explanationPath)
    }

    /// Returns whether an earlier path holds data that `member` does not lead to.
    func hasUnusedData() throws -> Bool { try unusedStore() != nil || hasUnusedLog() }

    /// Throws if an earlier path and `member` hold different data, because only the operator knows which is wanted.
    /// Removes exact copies, which a tool has made by following the symlinks.
    func clearEarlierPaths() throws {
        if let path = try unusedStore() {
            guard try files.haveEqualContents(path, layout.store) else {
                throw try conflict(path, with: layout.snap, isUsed: files.isReachable(layout.store))
            }
            try steps.remove(path)
        }

        guard try hasUnusedLog() else { return }
        let names = try files.list(layout.earlierLog).filter(LayoutMove.isFileOfLog)
        for name in names where try !files.haveEqualContents("\(layout.earlierLog)/\(name)", "\(log)/\(name)") {
            throw try conflict(layout.earlierLog, with: log, isUsed: holdsLog(log))
        }

        for name in names { try steps.remove("\(layout.earlierLog)/\(name)") }
        try steps.removeIfEmpty(layout.earlierLog)
    }

    private func unusedStore() throws -> String? {
        try [layout.earlierStore, "\(layout.earlierSnap)/\(SnapshotInstall.storeFileName)"].first {
            try files.isReachable($0) && files.resolved($0) != files.resolved(layout.store)
        }
    }

    private func hasUnusedLog() throws -> Bool {
        guard logFlag.isEmpty, try holdsLog(layout.earlierLog) else { return false }
        return files.resolved(layout.earlierLog) != files.resolved(log)
    }

    private func conflict(_ path: String, with expectedPath: String, isUsed: Bool) -> TransferError {
        if isUsed {
            return TransferError(
                "\(layout.directory) holds different data in \(path) and in \(expectedPath): move aside the copy that "
                    + "you do not want")
        }

        let directory = path == layout.earlierLog ? path : layout.earlierSnap
        let remedy =
            path == layout.earlierStore
            ? "move it to \(layout.store)" : "move, symlink or mount \(directory) there"
        return TransferError(
            "\(path) holds data, but a member keeps its data in \(expectedPath): to use it, \(remedy). To start "
                + "without it, empty \(directory)")
    }
}
