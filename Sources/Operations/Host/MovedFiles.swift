import Glibc
import MartletBackups
import MartletHostPlans
import MartletIOInterfaces
import MartletPrimitives
import MartletSystemIO

/// Files that were moved out of a directory, and the way to put them back.
///
/// They go to `DIRECTORY.before.TIME`. The directory itself stays, with its owner, so that new data is on the same
/// disk.
///
/// In k3s' directories, mount points, the symlinks to other disks and the user's files stay too. The content of a
/// mounted disk goes to `martlet.before.TIME` on that disk, so that each move is one rename and needs no free space.
package struct MovedFiles {
    /// Some entries of one directory.
    private struct Move {
        let source: String
        let target: String
        /// True for the names that are moved. An undo removes what has appeared under them since.
        let takes: (String) -> Bool
    }

    private static let innerPrefix = "martlet.before."

    private let time = UTCTime.stamp(UTCTime.now)
    private var moves: [Move] = []
    /// The new directories. Empty if there was nothing to move.
    package private(set) var targets: [String] = []

    /// Moves entries of a plain directory.
    ///
    /// - Parameter names: The entries to move, in this order; nil for all.
    package init(_ directory: String, names: [String]? = nil) throws {
        let source = HostFiles.resolved(directory)
        let target = unused(source + ".before." + time)
        let move = Move(source: source, target: target) { names?.contains($0) ?? ($0 != "lost+found") }
        try run(move, in: names ?? HostFiles.names(in: source), top: target)
    }

    /// Moves entries of one of k3s' directories.
    ///
    /// - Parameters:
    ///   - server: k3s' directory `server`. The other paths are relative to it.
    ///   - directory: The directory that has the entries; empty for `server` itself.
    ///   - kept: The user's files.
    ///   - mounts: All mount points of the host, and other directories that must not move, without symlinks.
    package init(server: String, directory: String = "", names: [String], kept: [String] = [], mounts: [String]) throws
    {
        let tree = Tree(server: server, kept: kept, mounts: mounts)
        do { try empty(directory, of: names, in: tree, below: nil) } catch {
            try undo()
            throw error
        }
    }

    /// Removes what has taken the place of the files, and moves them back. Nobody may have used the new files.
    package func undo() throws {
        for move in moves.reversed() {
            for name in HostFiles.names(in: move.source) where move.takes(name) {
                try Program.run(["rm", "-rf", "--one-file-system", "\(move.source)/\(name)"])
            }
            let names = HostFiles.names(in: move.target).filter(move.takes)
            if !names.isEmpty { try Self.rename(names, from: move.target, to: move.source) }
        }

        // Remove the deepest directories first. A directory that is not empty stays.
        for target in moves.map(\.target).sorted(by: { $0.count > $1.count }) { rmdir(target) }
        for target in targets { try SystemFileSystem().syncDirectory(parentDirectory(of: target)) }
    }

    /// Decides which entries below k3s' directory `server` can be moved as a whole.
    private struct Tree {
        enum Treatment {
            case move
            case stay
            /// The directory stays, and its content goes to the same place as its neighbours.
            case enter
            /// As `enter`, but the content may be on another disk, and stays there.
            case enterDisk
        }

        let server: String
        let kept: [String]
        let mounts: [String]

        func treatment(of path: String) -> Treatment {
            let full = "\(server)/\(path)"
            var status = stat()
            guard lstat(full, &status) == 0 else { return .move }

            let isLink = status.st_mode & S_IFMT == S_IFLNK
            let real = HostFiles.resolved(full)
            let isMount = !isLink && mounts.contains(real)
            if K3sServerFiles.directories.contains(path), isLink || isMount { return .enterDisk }

            // Another symlink or mount may lead to files that are not k3s', so nothing behind it is moved.
            let isLinkToSnapshots = isLink && path == K3sServerFiles.snapshots
            if isMount || kept.contains(path) || isLinkToSnapshots { return .stay }
            let hasKept = kept.contains { $0.hasPrefix(path + "/") }
            if isLink { return hasKept ? .stay : .move }

            let inner = (K3sServerFiles.directories + [K3sServerFiles.snapshots]).filter { $0.hasPrefix(path + "/") }
            let hasUnmovable =
                mounts.contains { $0.hasPrefix(real + "/") } || inner.contains { treatment(of: $0) != .move }
            return hasKept || hasUnmovable ? .enter : .move
        }
    }

    /// - Parameters:
    ///   - names: Nil for all entries.
    ///   - destination: The target for this directory, and the top of that target; nil to choose one on the directory's
    ///     disk.
    private mutating func empty(
        _ directory: String, of names: [String]?, in tree: Tree, below destination: (target: String, top: String)?
    ) throws {
        let source = HostFiles.resolved(directory.isEmpty ? tree.server : "\(tree.server)/\(directory)")
        let own = unused(
            tree.mounts.contains(source) ? "\(source)/\(Self.innerPrefix)\(time)" : "\(source).before.\(time)")
        let (target, top) = destination ?? (own, own)

        let listed = names ?? HostFiles.names(in: source)
        let entries = listed.filter { !Self.isForeign($0) }.map { name in
            let path = directory.isEmpty ? name : "\(directory)/\(name)"
            return (name: name, path: path, treatment: tree.treatment(of: path))
        }

        // Subdirectories are emptied first, so that k3s' tokens are still moved last.
        for entry in entries where entry.treatment == .enter || entry.treatment == .enterDisk {
            let inner = entry.treatment == .enter ? (target: "\(target)/\(entry.name)", top: top) : nil
            try empty(entry.path, of: nil, in: tree, below: inner)
        }

        let staying = entries.filter { $0.treatment != .move }.map(\.name)
        let move = Move(source: source, target: target) { name in
            (names?.contains(name) ?? true) && !staying.contains(name) && !Self.isForeign(name)
        }
        try run(move, in: entries.map(\.name), top: top)
    }

    /// True for what the file system or Martlet has put into a directory, such as earlier data or the store itself.
    private static func isForeign(_ name: String) -> Bool { name == "lost+found" || name.hasPrefix("martlet") }

    private mutating func run(_ move: Move, in order: [String], top: String) throws {
        let present = HostFiles.names(in: move.source)
        let names = order.filter { present.contains($0) && move.takes($0) }
        if !names.isEmpty {
            try Program.run(["install", "-d", "-m", "0700", top, move.target])
            do { try Self.rename(names, from: move.source, to: move.target) } catch {
                // A move between two disks can run out of space after some of the entries.
                let gone = names.filter { !HostFiles.names(in: move.source).contains($0) }
                if !gone.isEmpty { try Self.rename(gone, from: move.target, to: move.source) }
                throw error
            }
            if !targets.contains(top) { targets.append(top) }
        }
        moves.append(move)
    }

    private func unused(_ path: String) -> String { HostFiles.exists(path) ? unused(path + "+") : path }

    private static func rename(_ names: [String], from directory: String, to target: String) throws {
        try Program.run(["mv", "-t", target] + names.map { "\(directory)/\($0)" })
        try Program.run(["sync", "--file-system", directory, target])
    }
}
