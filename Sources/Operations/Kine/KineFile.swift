import Glibc
import MartletDataTransfer
package import MartletIOInterfaces
import MartletPrimitives
import MartletSystemIO

/// The SQLite file of a stopped kine, with the writes in its write-ahead file.
package struct KineFile: KineSource {
    /// A table of rows, and the SQL expressions for the parts of a row.
    private struct Table {
        var name: String
        var isDeleted = "deleted"
        /// The row that creates a key does not know its own revision.
        var createRevision = "CASE WHEN created THEN id ELSE create_revision END"
        var lease = "lease"

        /// The part of a query that selects the newest row of each key, except kine's own, unless it is a deletion.
        var current: String {
            """
            FROM \(name) WHERE id IN (SELECT MAX(id) FROM \(name) GROUP BY name) AND NOT IFNULL(\(isDeleted), 0)
                AND name IS NOT '\(KineRecord.markerKey)'
            """
        }
    }

    /// One write.
    struct Row {
        let key: Bytes
        let value: Bytes
        let createRevision: Int64
        let revision: Int64
        let lease: Int64
        let isDeletion: Bool
    }

    static let magic = Array("SQLite format 3\0".utf8)
    /// This byte of the header tells whether the database uses a write-ahead file. Source: SQLite's file format.
    private static let writeVersionOffset = 18
    private static let writeVersionWithLog = Bytes([2])
    static let endings = ["", "-wal", "-shm", "-journal"]

    package let file: any File
    package let revision: Int64
    package let keyCount: Int
    package let hasNewestWrite: Bool
    /// Lines for the operator about writes that the file may lack.
    package private(set) var warnings: [String] = []
    private let reader: SQLiteReader
    private let table: Table
    private let stamps: [Int]

    /// Opens and verifies the file.
    ///
    /// - Parameter repetition: The end of a warning, which says how to repeat the command with a better copy.
    package init(
        path given: String, progress: KineProgress, repetition: String = "empty the data directory, and run this again"
    ) throws {
        // SQLite keeps its other files beside the target of a symlink.
        guard let resolved = realpath(given, nil) else {
            throw TransferError("open \(given): \(errorText(errno).lowercased())")
        }
        let path = String(cString: resolved)
        free(resolved)

        let files = SystemFileSystem()
        file = try files.open(path, .readOnly)
        if KineBlock.isBlock(path) {
            throw TransferError(
                "\(path) has no data, because k3s uses Martlet. The old database is in a directory beside it")
        }
        try Self.checkUnused(path)
        stamps = Self.stamps(path)

        guard try file.read(count: Self.magic.count, at: 0).array == Self.magic else {
            throw TransferError("\(path) is not a kine database: it is not a SQLite file")
        }
        if let journal = try Self.companion(path + "-journal"), try journal.read(count: 1, at: 0) != Bytes([0]) {
            throw TransferError("\(journal.path) has an unfinished write: start and stop kine once, which undoes it")
        }

        let log = try Self.companion(path + "-wal")
        if let log {
            let sizeBytes = try log.size()
            let isWhole = try SQLiteLogCheck.run(log) {
                progress.update("verifying the log", done: $0, total: sizeBytes)
            }
            if !isWhole {
                warnings.append(
                    "Warning: \(log.path) ends with an incomplete write, which is ignored. That is normal after a "
                        + "crash. If the file is a copy, it may be incomplete.")
            }
        }

        progress.update("verifying")
        let reader = try SQLiteReader(path: path, hasLog: log != nil)
        let table = try Self.table(reader, path)
        try reader.run("PRAGMA integrity_check(1)") { row in
            guard row.text(0) != "ok" else { return }
            throw TransferError.damage(of: path, String(row.text(0).split(separator: "\n").last ?? ""))
        }

        var revision = try reader.number("SELECT MAX(id) FROM \(table.name)")
        if try !reader.columns(of: "sqlite_sequence").isEmpty {
            // A compaction may have removed the newest rows.
            revision = max(revision, try reader.number("SELECT seq FROM sqlite_sequence WHERE name = '\(table.name)'"))
        }
        guard revision > 0 else { throw TransferError("\(path) is damaged: it has no valid revision") }

        keyCount = Int(try reader.number("SELECT COUNT(*) \(table.current)"))
        hasNewestWrite =
            try reader.number("SELECT NOT \(table.isDeleted) FROM \(table.name) WHERE id = \(revision)") != 0

        self.reader = reader
        self.table = table
        self.revision = revision
        try warnOfMissingLog(repetition)
    }

    /// Reads one value, and counts the keys, in a file that kine may be writing. Nil if it cannot be read just now.
    ///
    /// - Parameter key: Must contain no quote, because it becomes a part of the query.
    package static func peek(at given: String, key: String) -> (value: [UInt8]?, keyCount: Int)? {
        guard let resolved = realpath(given, nil) else { return nil }
        defer { free(resolved) }
        let path: String = String(cString: resolved)

        do {
            let reader: SQLiteReader = try SQLiteReader(path: path, hasLog: try companion(path + "-wal") != nil)
            let current: String = try table(reader, path).current
            var value: [UInt8]?
            try reader.run("SELECT value \(current) AND name = '\(key)'") { value = $0.bytes(0).array }
            return (value, Int(try reader.number("SELECT COUNT(*) \(current)")))
        } catch { return nil }
    }

    /// Warns if the write-ahead file is missing or truncated. That is not an error, because SQLite removes the file at
    /// a clean shutdown. But k3s usually leaves it behind, with the newest writes, and a copy to a full disk truncates
    /// it.
    private mutating func warnOfMissingLog(_ repetition: String) throws {
        guard try file.read(count: 1, at: Self.writeVersionOffset) == Self.writeVersionWithLog else { return }

        let files = SystemFileSystem()
        let log = file.path + "-wal"
        guard try files.exists(log) else {
            return warnings.append(
                "Warning: \(log) is missing, so the newest writes may be lost. If \(file.path) is a copy, and the "
                    + "original has such a file beside it, copy both, \(repetition).")
        }

        let sizeBytes = try files.size(log)
        let expectedBytes = try Self.companion(file.path + "-shm").flatMap {
            try SQLiteLogCheck.expectedBytes(by: $0, isEmpty: sizeBytes == 0)
        }
        // Without the index, only an empty file is suspect, because a truncation between two writes does not show.
        let mayBeTruncated = expectedBytes.map { sizeBytes < $0 } ?? (sizeBytes == 0)
        guard mayBeTruncated else { return }

        let problem = expectedBytes.map { "has only \(sizeBytes) of its \($0) bytes" } ?? "is empty"
        warnings.append(
            "Warning: \(log) \(problem), so the newest writes may be lost. If it is a copy, and the original is "
                + "larger, copy it again, \(repetition).")
    }

    package func forEachRecord(_ body: (KineRecord) throws -> Void) throws {
        let query = "SELECT name, value, \(table.createRevision), id, \(table.lease) \(table.current) ORDER BY id"
        try reader.run(query) { row in
            try body(
                try KineRecord(
                    key: row.bytes(0), value: row.bytes(1), createRevision: row.number(2), revision: row.number(3),
                    lease: row.number(4)))
        }
        try checkUnchanged()
    }

    /// The first revision whose state is complete. kine keeps that of its last compaction in a row of its own.
    func oldestRevision() throws -> Int64 {
        guard try reader.columns(of: table.name).contains("prev_revision") else { return revision }

        let query = "SELECT MAX(prev_revision) FROM \(table.name) WHERE name = '\(KineRecord.markerKey)'"
        return min(revision, max(1, try reader.number(query)))
    }

    /// Passes on the newest row of each key at a revision, and then all later rows, in the order of revisions.
    func forEachRow(since oldest: Int64, _ body: (Row) throws -> Void) throws {
        let query = """
            SELECT name, value, \(table.createRevision), id, \(table.lease), \(table.isDeleted) FROM \(table.name)
            WHERE (id > \(oldest) OR id IN (SELECT MAX(id) FROM \(table.name) WHERE id <= \(oldest) GROUP BY name))
                AND name IS NOT '\(KineRecord.markerKey)' AND name IS NOT '\(KineRecord.storedMarkerKey)'
            ORDER BY id
            """
        try reader.run(query) { row in
            try body(
                Row(
                    key: row.bytes(0), value: row.bytes(1), createRevision: row.number(2), revision: row.number(3),
                    lease: row.number(4), isDeletion: row.number(5) != 0))
        }
        try checkUnchanged()
    }

    private func checkUnchanged() throws {
        // An import acts as the owner of the data directory, who can see neither k3s' files nor its process.
        try FileAccount(user: geteuid(), group: getegid()).act {
            try Self.checkUnused(file.path)
            guard Self.stamps(file.path) == stamps else {
                throw TransferError("\(file.path) has changed while it was read: stop k3s or kine first")
            }
        }
    }

    /// Finds the table with the data. Like kine, falls back on the table of its predecessor.
    private static func table(_ reader: SQLiteReader, _ path: String) throws -> Table {
        for name in ["kine", "key_value"] {
            let columns = try reader.columns(of: name)
            guard columns.isSuperset(of: ["id", "name", "value"]),
                try reader.number("SELECT EXISTS (SELECT 1 FROM \(name))") != 0
            else { continue }

            if columns.isSuperset(of: ["created", "deleted", "create_revision", "lease"]) { return Table(name: name) }
            guard name == "key_value", columns.contains("ttl") else { break }
            // kine gives 15 seconds to the keys of this table that expire.
            return Table(
                name: name, isDeleted: columns.contains("del") ? "del" : "0", createRevision: "id",
                lease: "CASE WHEN ttl > 0 THEN 15 ELSE 0 END")
        }

        throw TransferError(
            "\(path) is not a kine database: it has no table \"kine\" with rows. If it is a copy, also copy the -wal "
                + "file")
    }

    /// Opens a file that SQLite keeps beside the database; nil if it is missing or empty.
    private static func companion(_ path: String) throws -> (any File)? {
        let files = SystemFileSystem()
        return try files.exists(path) && files.size(path) > 0 ? try files.open(path, .readOnly) : nil
    }

    // MARK: Other processes

    /// Another process that may write the file. Its ID is not positive if it is in another namespace.
    static func user(of path: String) -> pid_t? { lockHolder(path) ?? lockHolder(path + "-shm") ?? opener(path) }

    static func checkUnused(_ path: String) throws {
        guard let user = Self.user(of: path) else { return }
        throw TransferError(
            "\(path) is open in \(user > 0 ? "process \(user)" : "another process"): stop k3s or kine first")
    }

    /// The process that has locked a part of the file. SQLite holds such a lock as long as it uses a write-ahead file.
    private static func lockHolder(_ path: String) -> pid_t? {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { return nil }
        defer { close(descriptor) }

        var lock = flock()
        lock.l_type = Int16(F_WRLCK)
        return fcntl(descriptor, F_GETLK, &lock) == 0 && lock.l_type != Int16(F_UNLCK) ? lock.l_pid : nil
    }

    /// Another process that has opened the file for writing. Without a write-ahead file, an idle kine holds no lock.
    private static func opener(_ path: String) -> pid_t? {
        let files = SystemFileSystem()
        let name = path.utf8.map { CChar(truncatingIfNeeded: $0) }
        var target = [CChar](repeating: 0, count: name.count + 1)

        return ((try? files.list("/proc")) ?? []).compactMap { pid_t($0) }.first { process in
            ((try? files.list("/proc/\(process)/fd")) ?? []).contains { descriptor in
                let link = "/proc/\(process)/fd/\(descriptor)"
                let isDatabase = readlink(link, &target, name.count + 1) == name.count && target.starts(with: name)
                guard isDatabase else { return false }

                // The symlink's permissions tell how the file was opened.
                var status = stat()
                return lstat(link, &status) == 0 && status.st_mode & S_IWUSR != 0
            }
        }
    }

    /// The sizes and modification times of the database and of the files beside it.
    private static func stamps(_ path: String) -> [Int] {
        endings.flatMap { ending -> [Int] in
            var status = stat()
            guard stat(path + ending, &status) == 0 else { return [-1] }
            return [Int(status.st_size), Int(status.st_mtim.tv_sec), Int(status.st_mtim.tv_nsec)]
        }
    }
}
