import Glibc
import MartletDataTransfer
import MartletIOInterfaces
import MartletPrimitives
import MartletSystemIO

/// Puts a new SQLite file at a path, and keeps the files that were there. Every step may be repeated after a crash.
///
/// The old files are moved aside first, because SQLite would apply an old write-ahead file to the new database, and so
/// damage it.
struct KineFileReplacement {
    /// The maximum number of symlinks that Linux follows in a path.
    private static let linksMax: Int = 40

    /// The absolute path of the database. Symlinks are resolved, because SQLite keeps its other files beside the
    /// target.
    let path: String
    private let files: SystemFileSystem = SystemFileSystem()
    private let lock: AdvisoryLock

    var directory: String { parentDirectory(of: path) }
    /// The path of the new file until it is complete.
    var part: String { path + ".part" }

    /// Creates the directory if it is missing, and locks it against other exports.
    init(path given: String) throws {
        let files: SystemFileSystem = SystemFileSystem()
        let target: String = Self.followingLinks(given)
        guard let name = target.split(atByte: "/").last, !target.hasSuffix("/"), try !files.isDirectory(target)
        else { throw TransferError("\"\(given)\" is not the path of a file: name kine's state.db") }

        try files.createDirectoryAndParents(parentDirectory(of: target))
        guard let resolved = realpath(parentDirectory(of: target), nil) else {
            throw TransferError("open \(parentDirectory(of: target)): \(errorText(errno).lowercased())")
        }
        defer { free(resolved) }
        let directory: String = String(cString: resolved)
        path = directory + "/" + name

        var status: stat = stat()
        guard stat(path, &status) != 0 || status.st_mode & S_IFMT == S_IFREG else {
            throw TransferError("\(path) exists and is not a regular file")
        }
        lock = try AdvisoryLock(directory)
    }

    /// Makes `part` an empty file that only the directory's owner can read.
    func createPart() throws {
        discardPart()
        try files.open(part, .createExclusive).close()

        var status: stat = stat()
        guard geteuid() == 0, stat(directory, &status) == 0 else { return }
        // Some file systems have no owners.
        _ = chown(part, status.st_uid, status.st_gid)
    }

    func discardPart() { try? files.remove(part) }

    /// Syncs `part`, and renames it. Returns the directory with the old files; nil if there were none.
    func finish() throws -> String? {
        let file: any File = try files.open(part, .readOnly)
        try file.syncData()
        try file.close()

        try KineFile.checkUnused(path)
        let kept: String? = KineBlock.isBlock(path) ? nil : try moveAside()
        try files.rename(part, to: path)
        try files.syncDirectory(directory)
        return kept
    }

    private func moveAside() throws -> String? {
        let name: String = String(path.dropFirst(directory.count).drop { $0 == "/" })
        let names: [String] = try KineFile.endings.filter { try files.exists(path + $0) }.map { name + $0 }
        guard !names.isEmpty else { return nil }

        let prefix: String = name + ".before-"
        let numbers: [Int] = try files.list(directory).filter { $0.hasPrefix(prefix) }.compactMap {
            Int($0.dropFirst(prefix.count))
        }
        let newest: Int = numbers.max() ?? 1
        // The files that an interrupted move has left belong to the database in the newest directory.
        let isTaken: Bool = try names.contains { try files.exists("\(directory)/\(prefix)\(newest)/\($0)") }
        let kept: String = "\(directory)/\(prefix)\(isTaken ? newest + 1 : newest)"

        try files.createDirectoryAndParents(kept)
        for name in names {
            try files.syncDirectory(directory)
            try files.rename("\(directory)/\(name)", to: "\(kept)/\(name)")
            try files.syncDirectory(kept)
        }
        try files.syncDirectory(directory)
        return kept
    }

    /// Unlike `realpath`, this also follows a symlink whose target has just been moved aside.
    private static func followingLinks(_ given: String) -> String {
        var path: String = given
        var buffer: [CChar] = [CChar](repeating: 0, count: Int(PATH_MAX))
        for _ in 0..<linksMax {
            let count: Int = readlink(path, &buffer, Int(PATH_MAX))
            guard count > 0 else { break }
            let target: String = String(decoding: buffer[..<count].map { UInt8(truncatingIfNeeded: $0) }, as: UTF8.self)
            path = target.hasPrefix("/") ? target : parentDirectory(of: path) + "/" + target
        }
        return path
    }
}
