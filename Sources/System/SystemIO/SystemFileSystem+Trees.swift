internal import Glibc
package import MartletIOInterfaces
import MartletPrimitives

extension SystemFileSystem {
    /// Creates a directory and its missing parents, and makes their names durable.
    package func createDirectoryAndParents(_ path: String) throws(IOError) {
        if path.isEmpty { return }

        var status = stat()
        let isMissing = stat(path, &status) != 0 && errno == ENOENT
        guard isMissing else { return try createDirectory(path) }

        let parent = String(path.unicodeScalars.dropLast()).prefix(beforeLastByte: "/") ?? "."
        try createDirectoryAndParents(parent)
        try createDirectory(path)
        try syncDirectory(parent.isEmpty ? "/" : parent)
    }

    /// Returns whether a directory, or a symlink to one, has this path.
    package func isDirectory(_ path: String) throws(IOError) -> Bool {
        var status = stat()
        if stat(path, &status) == 0 { return status.st_mode & S_IFMT == S_IFDIR }
        if errno == ENOENT || errno == ENOTDIR { return false }
        throw IOError(.exists, path, errno: errno)
    }

    /// Removes a file or a directory with all its files, as far as possible. Does not follow symlinks.
    package func removeTree(_ path: String) {
        // One call removes a file, a symlink or an empty directory. Only a directory with contents needs more.
        guard Glibc.remove(path) != 0, errno == ENOTEMPTY || errno == EEXIST else { return }
        for name in (try? list(path)) ?? [] { removeTree(path + "/" + name) }
        rmdir(path)
    }
}
