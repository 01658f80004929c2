import MartletDataTransfer
import MartletPrimitives

/// Runs queries on a SQLite file, and changes neither it nor the files beside it.
///
/// The reader takes no locks, so no other process may write the file. The connection is never closed, because SQLite
/// would then try to move the write-ahead file's content into the database, and remove that file.
final class SQLiteReader {
    private typealias Handle = OpaquePointer?
    private typealias Text = UnsafePointer<CChar>?
    private typealias Result = UnsafeMutablePointer<OpaquePointer?>?

    /// The current row of a query.
    struct Row {
        fileprivate let reader: SQLiteReader
        fileprivate let statement: OpaquePointer?

        func number(_ column: Int32) -> Int64 { reader.columnNumber(statement, column) }

        /// The column's bytes. A number gives its digits, and NULL gives no bytes.
        func bytes(_ column: Int32) -> Bytes {
            let start = reader.columnBytes(statement, column)
            let count = start == nil ? 0 : Int(reader.columnCount(statement, column))
            return Bytes(copying: UnsafeRawBufferPointer(start: start, count: count))
        }

        func text(_ column: Int32) -> String { String(decoding: bytes(column).array, as: UTF8.self) }
    }

    // These numbers belong to the ABI of libsqlite3.so.0.
    private static let corrupt: Int32 = 11
    private static let notADatabase: Int32 = 26
    private static let hasRow: Int32 = 100
    private static let isDone: Int32 = 101
    private static let readOnlyByURI: Int32 = 0x01 | 0x40

    private let path: String
    private let connection: Handle
    private let prepare: @convention(c) (Handle, Text, Int32, Result, UnsafeRawPointer?) -> Int32
    private let step: @convention(c) (Handle) -> Int32
    private let finalize: @convention(c) (Handle) -> Int32
    private let message: @convention(c) (Handle) -> Text
    private let columnNumber: @convention(c) (Handle, Int32) -> Int64
    private let columnBytes: @convention(c) (Handle, Int32) -> UnsafeRawPointer?
    private let columnCount: @convention(c) (Handle, Int32) -> Int32

    /// - Parameters:
    ///   - path: An absolute path without symlinks.
    ///   - hasLog: True if the write-ahead file has content.
    convenience init(path: String, hasLog: Bool) throws {
        // Unless the file is immutable, SQLite creates a missing write-ahead file. If it is, SQLite ignores that file.
        try self.init(path: path, parameters: "?immutable=\(!hasLog)", fileSystem: "unix-none")

        // In this mode the index of the write-ahead file is in memory, and not in a file with the ending -shm.
        try run("PRAGMA locking_mode = EXCLUSIVE") { _ in }
        try run("PRAGMA cache_size = -16384") { _ in }
    }

    private init(path: String, parameters: String, fileSystem: String) throws {
        let library = try SQLiteLibrary()
        let open: @convention(c) (Text, Result, Int32, Text) -> Int32 = try library.find("open_v2")
        prepare = try library.find("prepare_v2")
        step = try library.find("step")
        finalize = try library.find("finalize")
        message = try library.find("errmsg")
        columnNumber = try library.find("column_int64")
        columnBytes = try library.find("column_blob")
        columnCount = try library.find("column_bytes")
        self.path = path

        var opened: Handle = nil
        let code = open(Self.uri(of: path) + parameters, &opened, Self.readOnlyByURI, fileSystem)
        connection = opened
        guard code == 0 else { throw failure(code) }
    }

    /// Lets SQLite copy one state of a database that another process is writing. Unlike a reader, this takes SQLite's
    /// locks, as any of its clients does.
    static func copy(_ path: String, to target: String) throws {
        let close: @convention(c) (Handle) -> Int32 = try SQLiteLibrary().find("close")
        let reader = try SQLiteReader(path: path, parameters: "", fileSystem: "unix")
        defer { _ = close(reader.connection) }

        try reader.run("PRAGMA busy_timeout = 10000") { _ in }
        try reader.run("PRAGMA synchronous = OFF") { _ in }
        try reader.run("VACUUM INTO '\(uri(of: target))'") { _ in }
    }

    private static func uri(of path: String) -> String { "file:" + path.utf8.map { "%" + $0.hex(width: 2) }.joined() }

    /// Passes each row of a query to `body`.
    func run(_ query: String, _ body: (Row) throws -> Void) throws {
        var statement: Handle = nil
        var code = prepare(connection, query, -1, &statement, nil)
        guard code == 0 else { throw failure(code) }
        defer { _ = finalize(statement) }

        while true {
            code = step(statement)
            if code == Self.isDone { return }
            guard code == Self.hasRow else { throw failure(code) }
            try body(Row(reader: self, statement: statement))
        }
    }

    /// The first column of a query's last row; 0 without rows.
    func number(_ query: String) throws -> Int64 {
        var result: Int64 = 0
        try run(query) { result = $0.number(0) }
        return result
    }

    /// The names of a table's columns; none if the table does not exist.
    func columns(of table: String) throws -> Set<String> {
        var names = Set<String>()
        try run("PRAGMA table_info(\(table))") { names.insert($0.text(1)) }
        return names
    }

    private func failure(_ code: Int32) -> TransferError {
        let reason = message(connection).map { String(cString: $0) } ?? "error \(code)"
        let isDamage = code == Self.corrupt || code == Self.notADatabase
        return isDamage ? .damage(of: path, reason) : TransferError("cannot read \(path): \(reason)")
    }
}

extension TransferError {
    /// A damaged index and a damaged row look alike to SQLite's check, so the error gives the remedies for both.
    static func damage(of path: String, _ reason: String) -> TransferError {
        TransferError(
            "\(path) is damaged: \(reason). Stop k3s, and keep a copy of its directory. If only an index is damaged, "
                + "`sqlite3 \(shellWord(path)) REINDEX` fixes it. Otherwise "
                + "`sqlite3 \(shellWord(path)) .recover | sqlite3 NEW` rescues its rows into a file NEW, which can "
                + "replace it")
    }
}
