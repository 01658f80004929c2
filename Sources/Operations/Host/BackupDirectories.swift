import Glibc
import MartletBackups
package import MartletHostPlans
import MartletIOInterfaces
import MartletSystemIO
import MartletToolSupport

/// Inspects a directory for backups, and opens it to the service.
///
/// The user `martlet` has a different ID on each host, so the directory belongs to a group whose ID is the same
/// everywhere. An NFS server may ignore that group, and the directory is then opened to all users. It may also map root
/// to nobody, so root reads and changes files as their owner.
package enum BackupDirectories {
    private static let group = "martlet-backups"
    private static let groupID: gid_t = 52379
    /// The prefixes of the names that file systems, NAS systems and desktops add to any directory.
    private static let vendorNames = [
        "@", "#", "$", "~snapshot", ".@", "._", ".Apple", ".DS_Store", ".Trash", ".TemporaryItems", ".Spotlight",
        ".fseventsd", ".nfs", ".smb", ".recycle", ".snap", ".streams", ".stfolder", ".wdmc", ".zfs", ".directory",
        "lost+found", "Thumbs.db", "desktop.ini", "System Volume Information", "Network Trash Folder",
        "Temporary Items", "aquota.",
    ]

    package static func facts(_ path: String) -> DirectoryFacts {
        var directory = DirectoryFacts()
        let nearest = status(of: path) == nil ? parentDirectory(of: path) : path
        directory.problem = problemOfMount(at: path)
        guard directory.problem == nil else { return directory }

        guard let attributes = status(of: nearest) else {
            directory.problem = "\(nearest): \(errorText(errno).lowercased()). Mount the backups' disk there"
            return directory
        }

        directory.isOnStoreDisk = (status(of: HostPath.data) ?? status(of: "/var/lib"))?.st_dev == attributes.st_dev
        // Read the mounts after the access above, which may have triggered an automount.
        let mount = MountTable().mount(of: HostFiles.resolved(nearest))
        directory.isOnNetwork = mount?.isOnNetwork == true
        directory.isOfThisHost = mount?.isOfThisHost == true
        directory.mountPoint = mount?.point == "/" ? "" : mount?.point

        var disk = statvfs()
        if attributes.st_mode & S_IFMT != S_IFDIR {
            directory.problem = "\(nearest) is not a directory"
        } else if statvfs(nearest, &disk) == 0, disk.f_flag & UInt(ST_RDONLY) != 0 {
            directory.problem = "\(nearest) is read-only: mount it with the option rw"
        } else if hasOtherUse(path), !names(in: path).contains(where: { BackupName($0) != nil }) {
            directory.problem =
                "\(path) contains other files: give the backups a directory of their own, such as \(path)/martlet"
        }
        return directory
    }

    /// Throws unless the service's user can write to the directory afterwards, and read what is there.
    ///
    /// - Returns: A notice for the user, if the directory had to be opened to all users.
    package static func prepare(_ path: String) throws -> Line? {
        let user = HostFiles.serviceUser
        if path == HostPath.localBackups {
            try Program.run(["install", "-d", "-m", "0700", "-o", user, "-g", user, path])
            return nil
        }

        if let problem = problemOfMount(at: path) { throw CommandError.failure(problem) }
        if getgrgid(groupID) == nil { try Program.run(["groupadd", "--gid", "\(groupID)", group]) }
        if getgrnam(group)?.pointee.gr_gid == groupID {
            try Program.run(["usermod", "--append", "--groups", group, user])
        }

        let parent = parentDirectory(of: path)
        if status(of: path) == nil, !change(parent, { mkdir(path, 0o700) }) {
            throw failure("\(path) cannot be created: \(errorText(errno).lowercased())", at: parent)
        }

        // Give the group access, unless the directory also contains the user's files.
        let isOnNetwork = MountTable().mount(of: HostFiles.resolved(path))?.isOnNetwork == true
        let isOwn = !hasOtherUse(path)
        // Other hosts may depend on a network directory that is open to all.
        let isOpen = isOnNetwork && (status(of: path)?.st_mode ?? 0) & S_IWOTH != 0
        if isOwn, isOpen {
            change(path) { chmod(path, 0o777) }
        } else if isOwn, change(path, { chown(path, .max, groupID) }), status(of: path)?.st_gid == groupID {
            // The kernel silently drops the setgid bit for a caller outside the group, such as a squashed root.
            change(path) {
                guard chmod(path, 0o2770) == 0 else { return -1 }
                let hasSetGID = (status(of: path)?.st_mode ?? 0) & S_ISGID != 0
                return hasSetGID ? 0 : -1
            }
        }

        // If the share ignores the group, try opening the directory to all users.
        var notice: Line?
        var problem = try problemOfWriting(to: path)
        if problem != nil, isOwn, isOnNetwork, let before = status(of: path), openToAll(path) {
            problem = try problemOfWriting(to: path)
            if problem == nil {
                let text =
                    "the share ignores the group \(group), so all its users may now add and remove files in \(path)"
                notice = Line("backups", text)
            } else {
                change(path) { chmod(path, before.st_mode & 0o7777) }
            }
        }

        if problem != nil, isFull(path) {
            throw CommandError.failure("the disk of \(path) is full: free some space there")
        }
        if let problem { throw failure("the user \(user) cannot write to \(path): \(problem)", at: path) }

        shareFiles(in: path)
        return notice
    }

    /// Nil unless the path lies below the mount point of a disk that is missing.
    package static func problemOfMount(at path: String) -> String? {
        let parent = parentDirectory(of: path)
        let real = HostFiles.resolved(HostFiles.resolved(parent) + path.dropFirst(parent.count))
        let known = OwnHost().record.flatMap { $0.backupLocation == path ? $0.backupMount : nil } ?? ""

        let mounts = MountTable()
        guard let point = mounts.missingMount(of: path, known: known) ?? mounts.missingMount(of: real) else {
            return nil
        }
        return
            "\(point) is not mounted, so \(path) would be on this host's own disk. Mount it, or choose "
            + "another directory"
    }

    /// Opens the directory to all users. Unencrypted files are made private first, because only the directory's mode
    /// may have protected them.
    private static func openToAll(_ path: String) -> Bool {
        for name in names(in: path) where !name.hasSuffix(".age") {
            let file = "\(path)/\(name)"
            guard let attributes = status(of: file), attributes.st_mode & S_IFMT == S_IFREG,
                attributes.st_mode & 0o077 != 0
            else { continue }
            guard change(plainFile: file, { fchmod($0, attributes.st_mode & 0o700) }) else { return false }
        }
        return change(path) { chmod(path, 0o777) }
    }

    /// Lets the service read the encrypted backups that other hosts have written. Those in clear text stay private.
    private static func shareFiles(in path: String) {
        guard let directory = status(of: path) else { return }
        for name in names(in: path) where name.hasPrefix("martlet-") {
            let file = "\(path)/\(name)"

            guard let mode = SharedDirectory.mode(of: name, inDirectoryWith: directory.st_mode),
                let attributes = status(of: file)
            else { continue }

            let needsGroup = mode & S_IROTH == 0
            let lacksMode = attributes.st_mode & mode != mode
            let lacksGroup = needsGroup && attributes.st_gid != directory.st_gid
            guard lacksMode || lacksGroup else { continue }

            change(plainFile: file) { descriptor in
                if needsGroup, fchown(descriptor, .max, directory.st_gid) != 0 { return -1 }
                return fchmod(descriptor, mode)
            }
        }
    }

    /// Nil if the service's user can create a file in the directory, and remove it.
    private static func problemOfWriting(to path: String) throws -> String? {
        let user = HostFiles.serviceUser
        let script = #"cd "$1" && file=$(mktemp martlet-check.XXXXXX) && echo check >"$file" && rm "$file""#
        let asUser = ["setpriv", "--reuid", user, "--regid", user, "--init-groups"]
        let (status, output) = try Program.attempt(["timeout", "60"] + asUser + ["sh", "-c", script, "sh", path])

        if status == 0 { return nil }
        return output.isEmpty ? "it does not respond" : output
    }

    private static func isFull(_ path: String) -> Bool {
        var disk = statvfs()
        return statvfs(path, &disk) == 0 && disk.f_blocks > 0 && disk.f_bavail == 0
    }

    /// Adds the remedy for the kind of file system.
    private static func failure(_ problem: String, at path: String) -> CommandError {
        let mount = MountTable().mount(of: HostFiles.resolved(path))
        if let mount, mount.isSMB {
            return .failure(
                "\(problem). Mount \(mount.point) with the options gid=\(groupID),file_mode=0660,dir_mode=0770, and "
                    + "with an account that may write to the share")
        }

        guard mount?.isNFS == true else {
            return .failure(
                "\(problem). Let the group with the ID \(groupID) write there, and enter the directories above it")
        }
        return .failure(
            "\(problem). On the NFS server, export the share with rw, create the directory with `install -d -m 0777`, "
                + "and let all users enter the directories above it. Or export it with rw,all_squash,anonuid=OWNER, "
                + "which a NAS calls mapping all users to one account")
    }

    /// True for a directory with files of the user's, whose access must stay as it is.
    private static func hasOtherUse(_ path: String) -> Bool {
        guard let attributes = status(of: path), attributes.st_gid != groupID,
            attributes.st_uid != getpwnam(HostFiles.serviceUser)?.pointee.pw_uid
        else { return false }
        return names(in: path).contains { !$0.hasPrefix("martlet-") && !vendorNames.contains(where: $0.hasPrefix) }
    }

    private static func names(in path: String) -> [String] {
        func list() -> [String]? { try? SystemFileSystem().list(path) }
        return list() ?? SharedDirectory.owner(of: path)?.act(list) ?? []
    }

    private static func status(of path: String) -> stat? {
        var attributes = stat()
        if stat(path, &attributes) == 0 { return attributes }
        guard errno == EACCES, let owner = SharedDirectory.owner(of: parentDirectory(of: path)) else { return nil }
        return owner.act { stat(path, &attributes) } == 0 ? attributes : nil
    }

    /// Makes a system call as root. If that fails, repeats it as the file's owner, with the backups' group.
    @discardableResult
    private static func change(_ path: String, _ call: () -> Int32) -> Bool {
        if call() == 0 { return true }

        let reason = errno
        if let owner = status(of: path), SharedDirectory.Account(user: owner.st_uid, group: groupID).act(call) == 0 {
            return true
        }
        errno = reason
        return false
    }

    /// Makes a system call on a regular file's descriptor. Other users can write to the directory, so they may have
    /// replaced the file by a symlink or a hard link.
    @discardableResult
    private static func change(plainFile file: String, _ call: (_ descriptor: Int32) -> Int32) -> Bool {
        change(file) {
            let descriptor = open(file, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC)
            guard descriptor >= 0 else { return -1 }
            defer { close(descriptor) }

            var opened = stat()
            let isPlain = fstat(descriptor, &opened) == 0 && opened.st_mode & S_IFMT == S_IFREG && opened.st_nlink == 1
            return isPlain ? call(descriptor) : -1
        }
    }
}
