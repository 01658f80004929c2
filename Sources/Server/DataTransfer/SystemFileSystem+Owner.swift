import MartletIOInterfaces
package import MartletSystemIO

extension SystemFileSystem {
    /// If this process runs as root, gives everything in a directory to the directory's owner.
    package func giveContentsToOwner(of directory: String) throws {
        for name in try list(directory) where name != "lost+found" {
            try giveToOwner(of: directory, "\(directory)/\(name)")
        }
    }
}
