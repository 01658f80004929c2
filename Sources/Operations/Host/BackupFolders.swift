import Glibc
package import HostPlans
import IOInterfaces
import SystemIO
import ToolSupport

/// Looks at a folder for backups, and opens it to the service.
///
/// The user `martlet` has another number on each host. So a folder belongs to a group whose number is the same on all.
package enum BackupFolders {
    private static let group = "martlet-backups"
    private static let groupID: gid_t = 52379
    private static let networkSystems = ["nfs", "cifs", "smb", "fuse.", "ceph", "9p", "virtiofs", "glusterfs"]

    package static func findings(_ path: String) -> FolderFindings {
        var folder = FolderFindings()
        let nearest = HostFiles.exists(path) ? path : parentDirectory(of: path)
        var about = stat()
        var disk = statvfs()
        guard stat(nearest, &about) == 0, statvfs(nearest, &disk) == 0 else {
            folder.problem = "\(nearest): \(errorText(errno).lowercased()). Mount the backups' disk there"
            return folder
        }
        var store = stat()
        folder.isOnStoreDisk =
            (stat(HostPath.data, &store) == 0 || stat("/var/lib", &store) == 0) && store.st_dev == about.st_dev
        folder.isOnNetwork = networkSystems.contains(where: fileSystem(of: nearest).hasPrefix)
        let isOurs = about.st_gid == groupID || about.st_uid == getpwnam(HostFiles.serviceUser)?.pointee.pw_uid
        let names = (try? SystemFileSystem().list(path)) ?? []
        if about.st_mode & S_IFMT != S_IFDIR {
            folder.problem = "\(nearest) is not a folder"
        } else if disk.f_flag & UInt(ST_RDONLY) != 0 {
            folder.problem = "\(nearest) is read-only"
        } else if !isOurs, names.contains(where: { !$0.hasPrefix("martlet-") && $0 != "lost+found" }) {
            folder.problem = "\(path) has other files: give the backups a folder of their own, such as \(path)/martlet"
        }
        return folder
    }

    /// Throws unless the service's user can write to the folder afterwards, and read what is there.
    package static func prepare(_ path: String) throws {
        let user = HostFiles.serviceUser
        if path == HostPath.localBackups {
            try Program.run(["install", "-d", "-m", "0700", "-o", user, "-g", user, path])
            return
        }
        if getgrgid(groupID) == nil { try Program.run(["groupadd", "--gid", "\(groupID)", group]) }
        if getgrnam(group)?.pointee.gr_gid == groupID {
            try Program.run(["usermod", "--append", "--groups", group, user])
        }
        // A network folder may refuse these changes, and be writable all the same.
        let isNew = mkdir(path, 0o700) == 0
        var about = stat()
        if isNew || stat(path, &about) == 0 && about.st_gid != groupID {
            for name in (try? SystemFileSystem().list(path)) ?? [] where name.hasPrefix("martlet-") {
                var file = stat()
                guard lstat("\(path)/\(name)", &file) == 0, file.st_mode & S_IFMT == S_IFREG else { continue }
                if lchown("\(path)/\(name)", .max, groupID) == 0 { chmod("\(path)/\(name)", 0o640) }
            }
            chmod(path, 0o2700)
            _ = chown(path, .max, groupID)
        }
        if stat(path, &about) == 0, about.st_gid == groupID { chmod(path, 0o2770) }
        let script = #"cd "$1" && file=$(mktemp martlet-check.XXXXXX) && echo check >"$file" && rm "$file""#
        let asUser = ["setpriv", "--reuid", user, "--regid", user, "--init-groups"]
        let (status, output) = try Program.attempt(["timeout", "60"] + asUser + ["sh", "-c", script, "sh", path])
        guard status != 0 else { return }
        throw CommandError.failure(
            "the user \(user) cannot write to \(path): \(output.isEmpty ? "it does not answer" : output). "
                + "Let the group with the number \(groupID) write there, and enter the folders above it")
    }

    /// The type of the file system that has the path.
    private static func fileSystem(of path: String) -> String {
        let parts = HostFiles.resolved(path).split(separator: "/")
        let mounts = ((try? HostFiles.read("/proc/self/mounts")) ?? "").split(separator: "\n")
        let fields = mounts.map { $0.split(separator: " ") }
        return fields.last { $0.count > 2 && parts.starts(with: $0[1].split(separator: "/")) }.map { String($0[2]) }
            ?? ""
    }
}
