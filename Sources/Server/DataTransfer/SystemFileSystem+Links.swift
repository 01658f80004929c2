import CMartletPlatform
import Glibc
import MartletIOInterfaces
import MartletPrimitives
import MartletSystemIO

extension SystemFileSystem {
    enum Kind { case file, directory, link }

    /// The kind of the file at this path, without following a symlink; nil if there is none.
    func kind(of path: String) throws(IOError) -> Kind? {
        var status = stat()
        guard lstat(path, &status) == 0 else {
            if errno == ENOENT || errno == ENOTDIR { return nil }
            throw IOError(.exists, path, errno: errno)
        }

        switch status.st_mode & S_IFMT {
        case S_IFDIR: return .directory
        case S_IFLNK: return .link
        default: return .file
        }
    }

    /// Returns whether the path leads to something. Unlike `exists`, it does not throw if a parent is a regular file.
    func isReachable(_ path: String) throws(IOError) -> Bool {
        do throws(IOError) { return try exists(path) } catch {
            if error.errno == ENOTDIR { return false }
            throw error
        }
    }

    /// The text of a symbolic link; nil for anything else.
    func linkTarget(_ path: String) -> String? {
        var text = [CChar](repeating: 0, count: Int(PATH_MAX))
        let count = readlink(path, &text, text.count)
        return count > 0 ? String(decoding: text[..<count].map(UInt8.init(bitPattern:)), as: UTF8.self) : nil
    }

    /// The absolute path without symlinks. Its last components need not exist.
    package func resolved(_ path: String) -> String {
        if let result = realpath(path, nil) {
            defer { free(result) }
            return String(cString: result)
        }

        if path.count > 1, path.hasSuffix("/") { return resolved(String(path.dropLast())) }
        let parent = parentDirectory(of: path)
        guard parent != path, let name = path.split(atByte: "/").last else { return path }
        return resolved(parent) + "/" + name
    }

    func isMountPoint(_ path: String) -> Bool { martlet_is_mount_point(path) == 1 }

    /// The names in a directory; none if it is missing.
    func names(in path: String) throws(IOError) -> [String] { try isDirectory(path) ? try list(path) : [] }

    func haveEqualContents(_ path: String, _ otherPath: String) throws(IOError) -> Bool {
        guard try isReachable(otherPath), try size(path) == size(otherPath) else { return false }

        let file = try open(path, .readOnly)
        let other = try open(otherPath, .readOnly)
        let chunkBytes = 1 << 20
        for offset in stride(from: 0, to: try file.size(), by: chunkBytes)
        where try file.read(count: chunkBytes, at: offset) != other.read(count: chunkBytes, at: offset) {
            return false
        }
        return true
    }

    /// If this process runs as root, gives `path` and the files in it to the owner of `model`, so that the server's
    /// user can open them. Only a server that converts its directory needs that: commands use `DirectoryOwner`.
    func giveToOwner(of model: String, _ path: String) throws {
        var status = stat()
        guard FileAccount.isRoot, stat(model, &status) == 0, status.st_uid != 0 else { return }
        guard lchown(path, status.st_uid, status.st_gid) == 0 || errno == EPERM else {
            throw TransferError("chown \(path): \(errorText(errno))")
        }

        guard try kind(of: path) == .directory else { return }
        for name in try list(path) { try giveToOwner(of: model, "\(path)/\(name)") }
    }
}
