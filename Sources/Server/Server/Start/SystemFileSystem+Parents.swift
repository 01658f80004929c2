import Glibc
import IOInterfaces

extension SystemFileSystem {
    /// Creates a directory and its missing parents, and makes their names durable.
    func createDirectoryAndParents(_ path: String) throws(IOError) {
        var about = stat()
        if path.isEmpty { return }
        guard stat(path, &about) != 0, errno == ENOENT, let slash = path.dropLast().lastIndex(of: "/") else {
            return try createDirectory(path)
        }
        let parent = String(path[..<slash])
        try createDirectoryAndParents(parent)
        try createDirectory(path)
        try syncDirectory(parent.isEmpty ? "/" : parent)
    }
}
