import Glibc
import MartletIOInterfaces
import MartletMemberCore
import MartletSystemIO

/// Gives a user the files that root has written for it, where root lacks the capability to act as that user.
///
/// The user controls the names in its directories. So the walk works on open files, and follows no symlink. It leaves
/// out files with a second hard link, and all that the command has not written.
struct FileHandover: Sendable {
    private struct Version: Hashable {
        let device: dev_t
        let inode: ino_t
        let seconds: Int
        let nanoseconds: Int

        init(_ status: stat) {
            device = status.st_dev
            inode = status.st_ino
            seconds = status.st_mtim.tv_sec
            nanoseconds = status.st_mtim.tv_nsec
        }
    }

    private typealias Visit = (_ descriptor: Int32, Version) -> Void

    private static let depthMax = 8

    private let user: uid_t
    private let group: gid_t
    /// The directories that the operator has named. Root may own them, and then keeps them.
    private let named: [String]
    /// The member's directories, which may be on other disks. They count only if they are the user's already.
    private let inner: [String]
    /// The topmost directory that is missing on the way to `--wal-dir`; nil if none is.
    private let missing: String?

    init(of directory: DataDirectory, user: uid_t, group: gid_t) {
        self.user = user
        self.group = group
        named = [directory.layout.directory, directory.logFlag].filter { !$0.isEmpty }
        inner = [directory.layout.member, directory.layout.snap, directory.log]
        missing = named.dropFirst().first.flatMap(Self.firstMissing)
    }

    /// Runs `body`, and hands over what it has written, even if it fails.
    func after<Result, Failure>(_ body: () throws(Failure) -> Result) throws(Failure) -> Result {
        var before: Set<Version> = []
        forEachFileOfRoot { before.insert($1) }

        defer {
            // Without CAP_CHOWN the files stay as they are. The member then runs as root too, or through a group.
            forEachFileOfRoot { descriptor, version in
                if !before.contains(version), fchown(descriptor, user, group) == 0 { fsync(descriptor) }
            }
        }
        return try body()
    }

    private func forEachFileOfRoot(_ visit: Visit) {
        for path in named + inner {
            let directory = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
            guard directory >= 0 else { continue }
            defer { close(directory) }

            var status = stat()
            let isOfUser = fstat(directory, &status) == 0 && status.st_uid == user
            let isOfOperator = named.contains(path) && lstat(path, &status) == 0 && status.st_uid != user
            guard isOfUser || isOfOperator else { continue }
            walkChildren(of: directory, path: path, depth: 0, visit)
        }

        if let missing { walk(missing, in: AT_FDCWD, path: missing, depth: 0, visit) }
    }

    private func walk(_ name: String, in parent: Int32, path: String, depth: Int, _ visit: Visit) {
        let descriptor = openat(parent, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC)
        guard descriptor >= 0 else { return }
        defer { close(descriptor) }

        var status = stat()
        guard fstat(descriptor, &status) == 0 else { return }
        let isDirectory = status.st_mode & S_IFMT == S_IFDIR
        let isSingleFile = status.st_mode & S_IFMT == S_IFREG && status.st_nlink == 1

        if isDirectory { walkChildren(of: descriptor, path: path, depth: depth, visit) }
        if status.st_uid == 0, isDirectory || isSingleFile { visit(descriptor, Version(status)) }
    }

    private func walkChildren(of directory: Int32, path: String, depth: Int, _ visit: Visit) {
        guard depth < Self.depthMax else { return }
        for name in (try? SystemFileSystem().list(path)) ?? [] {
            walk(name, in: directory, path: "\(path)/\(name)", depth: depth + 1, visit)
        }
    }

    private static func firstMissing(on path: String) -> String? {
        var status = stat()
        guard lstat(path, &status) != 0, parentDirectory(of: path) != path else { return nil }
        return firstMissing(on: parentDirectory(of: path)) ?? path
    }
}
