import Backups
import Glibc
import Host
import IOInterfaces
import SystemIO

/// Files that were moved from a folder to `FOLDER.before.TIME`, which is on the same disk unless the folder is a mount.
struct SetAside {
    private let folder: String
    /// Nil for all that the folder held.
    private let names: [String]?
    /// Nil if there was nothing to move.
    private(set) var target: String?

    /// - Parameter names: The entries to move, in this order; nil for all.
    init(_ given: String, names: [String]? = nil) throws {
        folder = HostFiles.resolved(given)
        self.names = names
        let present = HostFiles.names(in: folder).filter { $0 != "lost+found" }
        let moved = names?.filter(present.contains) ?? present
        guard !moved.isEmpty else { return }
        var target = folder + ".before." + UTCTime.text(UTCTime.now).filter { $0 != "-" && $0 != ":" }
        while HostFiles.exists(target) { target += "+" }
        // The folder stays, with its owner, so that the next data are on the same disk.
        try Program.run(["install", "-d", "-m", "0700", target])
        do { try Self.move(moved, from: folder, to: target) } catch {
            // Between two disks, the room can end after some of the entries.
            let gone = moved.filter { !HostFiles.names(in: folder).contains($0) }
            if !gone.isEmpty { try Self.move(gone, from: target, to: folder) }
            throw error
        }
        self.target = target
    }

    /// Removes what has taken the place of the files, and moves them back. Nobody may have used the new files.
    func undo() throws {
        let files = SystemFileSystem()
        for name in HostFiles.names(in: folder) where names?.contains(name) ?? (name != "lost+found") {
            try Program.run(["rm", "-rf", "--one-file-system", "\(folder)/\(name)"])
        }
        guard let target else { return }
        try Self.move(HostFiles.names(in: target), from: target, to: folder)
        rmdir(target)
        try files.syncDirectory(parentDirectory(of: target))
    }

    private static func move(_ names: [String], from folder: String, to target: String) throws {
        try Program.run(["mv", "-t", target] + names.map { "\(folder)/\($0)" })
        try Program.run(["sync", "--file-system", folder, target])
    }
}
