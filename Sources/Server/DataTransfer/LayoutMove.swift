import MartletIOInterfaces
import MartletMemberCore
import MartletPrimitives
import MartletSystemIO

/// Moves the files of versions 0.1 and 0.2 from `store` and `wal` into `member`, so that a crash loses nothing.
///
/// 1. `member` becomes a directory with the file `moving`, and with a text in the place of the store. The text keeps
///    etcd out. Earlier versions refuse any `member/snap`.
/// 2. The files move one by one. If `member` is on another disk, they are copied, and removed when the copy is durable.
/// 3. `moving` is removed. As long as it exists, each start continues the move.
///
/// If `store` or `wal` is a symlink or a mount point, the operator has chosen a disk. Its files stay there, and the
/// directory in `member` becomes a symlink to it. A log in `--wal-dir` stays where it is.
struct LayoutMove {
    private static let placeholder: Bytes = "Martlet is moving its store here. Start it again to complete that.\n"
    /// The beginning of the text that version 0.2 writes into the file `member`.
    private static let noticeStart = "Martlet uses this data directory".utf8
    private static let spareName = "next.spare"
    /// With less free space than this, the move removes the log's spare segment to make room.
    private static let roomBytes: UInt64 = 1 << 20

    private let directory: DataDirectory
    private let layout: DataLayout
    private let steps: DurableSteps
    private let files = SystemFileSystem()

    init(_ directory: DataDirectory) {
        self.directory = directory
        layout = directory.layout
        steps = directory.steps
    }

    static func marker(in member: String) -> String { member + "/moving" }

    static func isFileOfLog(_ name: String) -> Bool {
        name.hasSuffix(".wal") || [spareName, "synced.mark", DataLayout.repairNoteName, Origin.fileName].contains(name)
    }

    private var movesLog: Bool { directory.logFlag.isEmpty && !directory.hasLinkToLog }
    private var stage: String { layout.member + ".part" }

    /// Returns whether there were files to move.
    func runIfDue() throws -> Bool {
        if try !files.isReachable(Self.marker(in: layout.member)) {
            guard try directory.holdsEarlierLayout() else {
                try prepareEmptyDirectory()
                return false
            }
            try begin()
        }

        try steps.removeTree(stage)
        try fill(layout.member)
        try moveStore()
        if movesLog { try moveLog() }
        try steps.remove(Self.marker(in: layout.member))
        return true
    }

    /// Removes the notice from a directory whose data was deleted, and uses any disks that are symlinked or mounted at
    /// the earlier paths.
    private func prepareEmptyDirectory() throws {
        guard try !directory.hasUnusedData(), try directory.content() == .nothing else { return }
        if try hasNotice() { try steps.remove(layout.member) }

        let hasChosenDisk = isSymlinkOrMount(layout.earlierSnap) || (movesLog && isSymlinkOrMount(layout.earlierLog))
        guard hasChosenDisk else { return }
        try steps.createDirectory(layout.member)
        try linkChosenDisks(in: layout.member)
    }

    private func hasNotice() throws -> Bool {
        guard try files.kind(of: layout.member) == .file else { return false }

        // A full disk leaves the notice empty.
        let text = try files.open(layout.member, .readOnly).read(count: Self.noticeStart.count, at: 0).array
        guard text.isEmpty || text.elementsEqual(Self.noticeStart) else {
            throw TransferError("\(layout.member) is a file, but must be the member's directory: move it aside")
        }
        return true
    }

    private func begin() throws {
        if movesLog, try files.freeBytes(layout.directory) < Self.roomBytes {
            try steps.remove("\(layout.earlierLog)/\(Self.spareName)")
        }
        if try files.isDirectory(layout.member) { return try steps.create(Self.marker(in: layout.member), Bytes()) }

        let replacesNotice = try hasNotice()
        try steps.removeTree(stage)
        try steps.createDirectory(stage)
        try steps.create(Self.marker(in: stage), Bytes())
        try fill(stage)
        try files.giveToOwner(of: layout.earlierStore, stage)

        if replacesNotice {
            try steps.replaceFile(layout.member, byDirectory: stage)
        } else {
            try steps.rename(stage, to: layout.member)
        }
    }

    private func fill(_ member: String) throws {
        try linkChosenDisks(in: member)

        var directories = [member + "/snap"]
        if movesLog, try files.isDirectory(layout.earlierLog) { directories.append(member + "/wal") }
        for path in directories where try !files.isDirectory(path) {
            try steps.createDirectory(path)
            try files.giveToOwner(of: layout.earlierSnap, path)
        }

        if try files.isReachable(layout.earlierStore) {
            try steps.create("\(member)/snap/\(SnapshotInstall.storeFileName)", Self.placeholder)
        }
    }

    private func isSymlinkOrMount(_ path: String) -> Bool { files.linkTarget(path) != nil || files.isMountPoint(path) }

    private func linkChosenDisks(in member: String) throws {
        for (name, path) in [("snap", layout.earlierSnap)] + (movesLog ? [("wal", layout.earlierLog)] : [])
        where isSymlinkOrMount(path) {
            // A relative symlink stays valid when the data directory is mounted at another path.
            let canBeRelative = files.linkTarget(path) == nil && files.linkTarget(member) == nil
            try steps.removeIfEmpty("\(member)/\(name)")
            try steps.link(
                "\(member)/\(name)",
                to: canBeRelative ? ".." + path.dropFirst(layout.directory.count) : files.resolved(path))
        }
    }

    private func moveStore() throws {
        if try files.isReachable(layout.earlierStore) {
            try refuseOtherStore()
            if try files.kind(of: layout.earlierDamageMarker) == .file {
                try steps.create(layout.damageMarker, Bytes())
            }

            if try files.kind(of: layout.earlierStore) == .link {
                if case let target = files.resolved(layout.earlierStore), target != files.resolved(layout.store) {
                    try steps.link(layout.store + ".link", to: target)
                    try steps.rename(layout.store + ".link", to: layout.store)
                }
                try steps.remove(layout.earlierStore)
            }
            try steps.move(layout.earlierStore, to: layout.store, keepsHoles: true)
        }

        let incoming = SnapshotInstall.incomingFileName
        for name in ["data.mdb-lock", incoming, incoming + "-lock"] {
            try steps.remove("\(layout.earlierSnap)/\(name)")
        }

        if files.resolved(layout.earlierSnap) != files.resolved(layout.snap) {
            try steps.remove(layout.earlierDamageMarker)
        } else if try files.kind(of: layout.earlierSnap) == .link {
            try steps.remove(layout.earlierSnap)
        }
    }

    /// Throws if something else has written a store into `member` since the move was interrupted.
    private func refuseOtherStore() throws {
        guard try files.size(layout.store) > Self.placeholder.count,
            try !files.haveEqualContents(layout.earlierStore, layout.store)
        else { return }
        throw TransferError(
            "\(layout.directory) holds different data in \(layout.earlierStore) and in \(layout.store): move aside the "
                + "copy that you do not want")
    }

    private func moveLog() throws {
        if files.resolved(layout.earlierLog) != files.resolved(layout.defaultLog) {
            for name in try files.names(in: layout.earlierLog) where Self.isFileOfLog(name) {
                try steps.move("\(layout.earlierLog)/\(name)", to: "\(layout.defaultLog)/\(name)", keepsHoles: false)
            }
        }

        if try files.kind(of: layout.earlierLog) == .link { try steps.remove(layout.earlierLog) }
        try steps.removeIfEmpty(layout.earlierLog)
    }
}
