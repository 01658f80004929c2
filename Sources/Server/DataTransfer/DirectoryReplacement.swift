import Glibc
import MartletIOInterfaces
import MartletMemberCore
import MartletPrimitives
import MartletSystemIO

/// Replaces the data of a stopped member with restored data, and keeps the old files.
///
/// The store's directory and the log's may each be a symlink or a mount point. So the new files are created inside
/// them, and only files are renamed. An error undoes every step. During the renames the data directory contains the
/// file `restore.part`, so that no member starts on the mixture that a power cut would leave. The next replacement uses
/// that file to undo the renames (`ReplacementJournal`).
package final class DirectoryReplacement {
    /// The beginning of the names of the directories with the old files.
    package static let keptPrefix = "before-restore-"
    private static let newDataName = "restore.new"
    private static let newLogName = "restore-log.new"

    /// The user as whom the new files must be written.
    package let owner: DirectoryOwner
    /// The data directory and the log's directory for the restore. They do not exist yet.
    package private(set) var newData = ""
    package private(set) var newLog = ""
    /// The directories with the old files: one, unless some of them are on other disks.
    package private(set) var keptDirectories: [String] = []
    /// True if the old files of an interrupted replacement were put back first.
    package private(set) var hasRolledBack = false
    /// Called before each change. Tests let the work fail here.
    package var beforeChange: () throws -> Void = {}

    private let files = SystemFileSystem()
    private let directory: DataDirectory
    private let layout: DataLayout
    private var lock: DirectoryLock?
    /// Set during `commit`, unless the old files are themselves a mixture, which is not worth rolling back to.
    private var journal: ReplacementJournal?
    private var undo: [() -> Void] = []

    /// True if the member has the key of its cluster's own CA. The CA and the member's certificates then stay.
    package var hasAuthority: Bool { isPresent(layout.member + "/pki/ca.key") }

    /// Locks the directory. Call `commit` or `abandon` afterwards.
    ///
    /// - Throws: if the directory cannot be prepared, for example while a member runs there.
    package init(_ path: String, logDirectory: String) throws {
        directory = DataDirectory(path, logDirectory: logDirectory)
        layout = directory.layout
        owner = DirectoryOwner(of: directory)

        do {
            try owner.act(prepare)
        } catch {
            abandon()
            throw error
        }
    }

    /// Replaces the old files with the restored ones.
    ///
    /// - Parameter stamp: The suffix of the name of the directory for the old files.
    package func commit(stamp: String) throws { try owner.act { try exchangeFiles(stamp: stamp) } }

    private func exchangeFiles(stamp: String) throws {
        let old = try oldPaths()
        let marker = layout.earlierRestorePart
        if isPresent(marker) {
            try ReplacementJournal(layout, writer: owner.writer).spoil()
        } else {
            try change(marker) {
                try files.create(marker, Bytes())
                // A journal that is followed with root's access must be out of the user's reach.
                if owner.isOtherUser { lchown(marker, owner.writer, .max) }
            } undo: { [files] in
                try? files.remove(marker)
            }
            journal = ReplacementJournal(layout, writer: owner.writer)
        }

        let name = unusedName(Self.keptPrefix + stamp)
        for (path, relativePath) in old { try moveAside(path, as: relativePath, in: name) }

        for parent in [layout.member, layout.snap, directory.log] { try createDirectory(parent) }
        for file in try files.list(newLog).sorted() { try install("\(newLog)/\(file)", as: "\(directory.log)/\(file)") }
        try install(DataLayout(newData).store, as: layout.store)

        try beforeChange()
        try files.remove(marker)
        undo = []
        removeNewDirectories()
        try files.syncDirectory(layout.directory)
    }

    /// Undoes all that was done, unless `commit` has succeeded, and unlocks the directory.
    package func abandon() {
        owner.act {
            while let step = undo.popLast() { step() }
        }
        lock?.release()
    }

    // MARK: Before the restore

    private func prepare() throws {
        for path in [layout.directory, layout.member, layout.snap, directory.log] {
            guard let target = files.linkTarget(path), try !files.isReachable(path) else { continue }
            throw TransferError("\(path) is a symlink to \(target), which does not exist")
        }
        try refuseDirectoryOfMember()

        try createDirectory(layout.directory)
        let hadLock = isPresent(layout.lock)
        let holder = try? files.contents(layout.lock)
        let running = TransferError("a member is running in \(layout.directory): stop it first")
        // `directory.lock()` would refuse a directory with only the earlier paths' symlinks, which a restore must fix.
        do { lock = try DirectoryLock(layout) } catch { throw error.errno == EWOULDBLOCK ? running : error }

        undo.append { [files, layout] in
            if !hadLock { try? files.remove(layout.lock) }
            // The lock file names the process that held it last, so its content is put back.
            guard let holder, let file = try? files.open(layout.lock, .readWrite) else { return }
            try? file.truncate(0)
            try? holder.withUnsafeBytes { try file.write($0, at: 0) }
        }

        if isLockedByEtcd { throw running }
        if directory.hasSeparateLog { try createDirectory(directory.log) }
        hasRolledBack = try ReplacementJournal(layout, writer: owner.writer).rollBack(log: directory.log)

        func nearest(_ directories: String...) -> String {
            directories.first { (try? files.isDirectory($0)) == true } ?? layout.directory
        }
        newData = nearest(layout.snap, layout.member) + "/" + Self.newDataName
        newLog =
            (directory.hasSeparateLog ? directory.log : nearest(directory.log, layout.member)) + "/" + Self.newLogName

        // An interrupted attempt may have left these directories behind.
        removeNewDirectories()
        undo.append { [unowned self] in removeNewDirectories() }
    }

    /// Throws if the path is `member` or one of its subdirectories. Because earlier versions had `wal` at the top, such
    /// a path could pass for a data directory.
    private func refuseDirectoryOfMember() throws {
        guard !isPresent(layout.member) else { return }
        let path = files.resolved(layout.directory)
        let member = [path, parentDirectory(of: path)].first {
            isPresent($0 + "/snap/db") || $0.hasSuffix("/member") && isPresent(parentDirectory(of: $0) + "/lock")
        }

        guard let member else { return }
        throw TransferError(
            "\(layout.directory) is a part of a data directory: give --data-dir \(parentDirectory(of: member))")
    }

    private var isLockedByEtcd: Bool {
        let descriptor = open(layout.store, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { return false }
        defer { closeUnlocked(descriptor) }
        return flock(descriptor, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK
    }

    private func removeNewDirectories() { for path in [newData, newLog] { files.removeTree(path) } }

    // MARK: The old files

    /// The paths of the files to move aside, each with its relative path in a data directory.
    private func oldPaths() throws -> [(path: String, relativePath: String)] {
        let used = [layout.snap, directory.log].map(files.resolved)
        func content(of parent: String, as relativePath: String) throws -> [(path: String, relativePath: String)] {
            guard try files.isReachable(parent) else { return [] }
            let names = try files.names(in: parent).sorted().filter { name in
                let path = files.resolved("\(parent)/\(name)") + "/"
                let isReserved = [Self.newDataName, Self.newLogName, "lost+found", "lock"].contains(name)
                let containsUsedDirectory = used.contains { ($0 + "/").hasPrefix(path) }
                return !isReserved && !name.hasPrefix(Self.keptPrefix) && !containsUsedDirectory
            }
            return names.map { ("\(parent)/\($0)", "\(relativePath)/\($0)") }
        }

        var paths = try content(of: layout.snap, as: "member/snap")
        // A directory that `--wal-dir` names may hold other directories.
        paths += try content(of: directory.log, as: "member/wal").filter {
            try $0.path.hasSuffix(".part") || !files.isDirectory($0.path)
        }
        paths += try content(of: layout.member, as: "member").filter { $0.relativePath != "member/pki" }
        if try files.kind(of: layout.member) == .file { paths.append((layout.member, "member")) }

        if try directory.holdsEarlierLayout() || directory.hasUnusedData() {
            paths += [(layout.earlierSnap, "store"), (layout.earlierLog, "wal")].filter {
                !used.contains(files.resolved($0.0))
            }
        }

        // Certificates without the CA's key would expire, and no other member could join.
        let hasCertificates = isPresent(layout.member + "/pki")
        var relativePaths: [String] = []
        if hasAuthority {
            relativePaths = ["member/pki/peers"]
        } else if hasCertificates {
            relativePaths = ["member/pki", "pki"]
        }
        paths += relativePaths.map { ("\(layout.directory)/\($0)", $0) }

        // The log and the store may share a directory, so a file may be listed twice.
        var seen: Set<String> = []
        return paths.filter { path, _ in
            let name = path.split(atByte: "/").last ?? ""
            return isPresent(path) && seen.insert("\(files.resolved(parentDirectory(of: path)))/\(name)").inserted
        }
    }

    private func unusedName(_ name: String) -> String {
        let directories = [layout.directory, layout.member, layout.snap, directory.log]
        return directories.contains { isPresent("\($0)/\(name)") } ? unusedName(name + "+") : name
    }

    private func moveAside(_ path: String, as relativePath: String, in name: String) throws {
        var parent = "\(layout.directory)/\(name)"
        let count = undo.count
        do {
            try createDirectory(parentDirectory(of: "\(parent)/\(relativePath)"))
            try keep(path, as: "\(parent)/\(relativePath)")
        } catch let error as IOError where error.errno == EXDEV {
            // The file is on another disk, so it is kept in a directory on that disk.
            while undo.count > count { undo.removeLast()() }
            parent = "\(parentDirectory(of: path))/\(name)"
            try createDirectory(parent)
            try keep(path, as: "\(parent)/\(path.split(atByte: "/").last ?? "")")
        }

        if !keptDirectories.contains(parent) { keptDirectories.append(parent) }
    }

    // MARK: Steps

    private func createDirectory(_ path: String) throws {
        guard try !files.isReachable(path) else { return }
        try createDirectory(parentDirectory(of: path))

        try journal?.noteDirectory(path)
        try change(path) {
            try files.createDirectory(path)
        } undo: {
            rmdir(path)
        }
    }

    private func keep(_ path: String, as kept: String) throws {
        try journal?.noteOld(path, keptAs: kept)
        try rename(path, to: kept)
    }

    private func install(_ path: String, as newPath: String) throws {
        try journal?.noteNew(newPath)
        try rename(path, to: newPath)
    }

    private func rename(_ path: String, to newPath: String) throws {
        try change(newPath) {
            try files.rename(path, to: newPath)
        } undo: { [files] in
            try? files.rename(newPath, to: path)
            try? files.syncDirectory(parentDirectory(of: path))
        }
        try files.syncDirectory(parentDirectory(of: path))
    }

    private func change(_ path: String, _ body: () throws -> Void, undo step: @escaping () -> Void) throws {
        try beforeChange()
        try body()
        undo.append(step)
        try files.syncDirectory(parentDirectory(of: path))
    }

    private func isPresent(_ path: String) -> Bool { (try? files.kind(of: path)) != nil }
}
