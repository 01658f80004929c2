import DataTransfer
import IOInterfaces
import Primitives

/// A place for backups. Owner: the backup thread. All calls block.
protocol BackupDestination {
    /// The names that begin with `prefix`, in any order.
    func names(prefix: String) throws -> [String]
    /// Stores the chunks that `next` returns. The name appears only when all of them are stored.
    func write(_ name: String, chunks next: () throws -> Bytes?) throws
    func read(_ name: String, range: Range<Int>) throws -> Bytes
    func remove(_ name: String) throws
}

/// Backups in a folder, which is created if its parent exists.
struct BackupFolder: BackupDestination {
    let path: String
    private let files = SystemFileSystem()

    func names(prefix: String) throws -> [String] {
        try files.createDirectory(path)
        return try files.list(path).filter { $0.hasPrefix(prefix) }
    }

    func write(_ name: String, chunks next: () throws -> Bytes?) throws {
        let file = try SnapshotFile(partOf: "\(path)/\(name)")
        while let chunk = try next() { try chunk.withUnsafeBytes(file.append) }
        try file.finish()
    }

    func read(_ name: String, range: Range<Int>) throws -> Bytes {
        try files.open("\(path)/\(name)", .readOnly).read(count: range.count, at: range.lowerBound)
    }

    func remove(_ name: String) throws { try files.remove("\(path)/\(name)") }
}
