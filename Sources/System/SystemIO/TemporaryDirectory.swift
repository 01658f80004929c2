internal import Glibc
package import MartletIOInterfaces

/// A new directory that only this user can open. It is removed with all its files when this object is released.
package final class TemporaryDirectory: Sendable {
    package let path: String

    /// Creates the directory in `parent`, or in the system's directory for temporary files.
    ///
    /// - Parameter name: the beginning of the directory's name.
    package init(_ name: String = "martlet", in parent: String? = nil) throws(IOError) {
        let parent = parent ?? getenv("TMPDIR").map { String(cString: $0) } ?? "/tmp"
        var template = Array("\(parent)/\(name)-XXXXXX".utf8CString)
        guard let created = mkdtemp(&template) else { throw IOError(.createDirectory, parent, errno: errno) }
        path = String(cString: created)
    }

    deinit { remove() }

    /// The path of a file in the directory.
    package func path(_ name: String) -> String { path + "/" + name }

    /// Removes the directory now.
    package func remove() { SystemFileSystem().removeTree(path) }
}
