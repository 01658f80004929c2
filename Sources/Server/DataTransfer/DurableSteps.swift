import CMartletPlatform
import Glibc
import MartletIOInterfaces
import MartletPrimitives
import MartletSystemIO

/// The file operations with which a data directory is rearranged. Each is durable when it returns, and may be repeated
/// after a crash.
struct DurableSteps {
    private static let chunkBytes = 1 << 20

    private let files = SystemFileSystem()
    /// Called before each change. Tests interrupt the work here.
    var beforeChange: () throws -> Void = {}
    /// Tests turn these off to simulate directories on different disks, and file systems with few features.
    var canRenameAcrossDirectories = true
    var canLinkAndExchange = true

    func createDirectory(_ path: String) throws {
        guard try !files.isDirectory(path) else { return }
        try change(path) { try files.createDirectory(path) }
    }

    /// Creates a file, unless it exists. A crash can leave it empty.
    func create(_ path: String, _ contents: Bytes) throws {
        guard try files.kind(of: path) == nil else { return }
        try change(path) { try files.create(path, contents) }
    }

    /// Creates a symbolic link, unless the name is taken.
    func link(_ path: String, to target: String) throws {
        guard try files.kind(of: path) == nil else { return }
        try change(path) { if symlink(target, path) != 0 { throw IOError(.create, path, errno: errno) } }
    }

    /// Removes a file or a symlink, if it exists.
    func remove(_ path: String) throws {
        guard try files.kind(of: path) != nil else { return }
        try change(path) { try files.remove(path) }
    }

    /// Removes a directory, unless it holds something or is a mount point.
    func removeIfEmpty(_ path: String) throws {
        guard try files.kind(of: path) == .directory else { return }
        try change(path) { rmdir(path) }
    }

    func removeTree(_ path: String) throws {
        guard try files.kind(of: path) != nil else { return }
        try change(path) { files.removeTree(path) }
    }

    /// Renames, unless an earlier attempt has done so.
    func rename(_ path: String, to newPath: String) throws {
        guard try files.kind(of: path) != nil else { return }
        try change(newPath) { try files.rename(path, to: newPath) }
        try files.syncDirectory(parentDirectory(of: path))
    }

    /// Returns false, without a change, if the new path is on another mount.
    func renameAcrossDirectories(_ path: String, to newPath: String) throws -> Bool {
        guard canRenameAcrossDirectories else { return false }
        do { try rename(path, to: newPath) } catch let error as IOError where error.errno == EXDEV { return false }
        return true
    }

    /// Moves a file, even to another disk.
    func move(_ path: String, to newPath: String, keepsHoles: Bool) throws {
        guard try files.kind(of: path) != nil, try !renameAcrossDirectories(path, to: newPath) else { return }
        try copy(path, to: newPath, keepsHoles: keepsHoles)
        try remove(path)
    }

    /// Gives a file a second name, or copies it if the file system has no hard links.
    func duplicate(_ path: String, as newPath: String) throws {
        try beforeChange()
        guard canLinkAndExchange, Glibc.link(path, newPath) == 0 else {
            return try copy(path, to: newPath, keepsHoles: true)
        }
        try files.syncDirectory(parentDirectory(of: newPath))
    }

    /// Replaces a file with a directory. This is atomic if the file system can swap names.
    func replaceFile(_ path: String, byDirectory directory: String) throws {
        try beforeChange()
        guard canLinkAndExchange, martlet_exchange(directory, path) == 0 else {
            try remove(path)
            return try rename(directory, to: path)
        }
        try remove(directory)
    }

    /// - Parameter keepsHoles: False for a file whose zeros reserve disk space.
    private func copy(_ path: String, to newPath: String, keepsHoles: Bool) throws {
        let part = newPath + ".copy"
        try remove(part)
        try beforeChange()

        do {
            let source = try files.open(path, .readOnly)
            let target = try files.open(part, .createExclusive)
            let size = try source.size()
            if keepsHoles { try target.truncate(size) } else { try target.preallocate(size) }

            let zeros = Bytes([UInt8](repeating: 0, count: Self.chunkBytes))
            for offset in stride(from: 0, to: size, by: Self.chunkBytes) {
                let chunk = try source.read(count: Self.chunkBytes, at: offset)
                if chunk != zeros { try chunk.withUnsafeBytes { try target.write($0, at: offset) } }
            }
            try target.syncData()
            try files.giveToOwner(of: path, part)
        } catch {
            try? files.remove(part)
            throw error
        }

        try rename(part, to: newPath)
    }

    private func change(_ path: String, _ body: () throws -> Void) throws {
        try beforeChange()
        try body()
        try files.syncDirectory(parentDirectory(of: path))
    }
}
