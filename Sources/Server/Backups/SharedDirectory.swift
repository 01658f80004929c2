import Glibc
import MartletIOInterfaces
package import MartletSystemIO

/// The access rules in a directory that several hosts share, whose user IDs differ.
package enum SharedDirectory {
    package typealias Account = FileAccount

    /// The mode that lets the other hosts read a backup; nil if it stays private, as every file in clear text does.
    ///
    /// A directory is shared through its group, or with everybody if its file server ignores supplementary groups.
    package static func mode(of name: String, inDirectoryWith directoryMode: UInt32) -> UInt32? {
        guard name.hasSuffix(".age") else { return nil }
        if directoryMode & S_IWOTH != 0 { return 0o644 }
        return directoryMode & S_ISGID != 0 ? 0o640 : nil
    }

    /// The owner of a file or a directory. Nil if it is unknown, or if this process cannot act for another.
    package static func owner(of path: String) -> Account? {
        func visible() -> Account? {
            var status = stat()
            return stat(path, &status) == 0 ? Account(user: status.st_uid, group: status.st_gid) : nil
        }

        guard geteuid() == 0 else { return nil }
        if let found = visible() { return found }
        // Only the owner of the directory may be able to look into it.
        guard errno == EACCES, case let parent = parentDirectory(of: path), parent != path else { return nil }
        return owner(of: parent)?.act(visible)
    }
}
