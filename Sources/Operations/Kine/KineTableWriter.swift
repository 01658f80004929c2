import MartletDataTransfer

/// Fills an empty SQLite file with kine's table. kine adds the indexes of its own version when it starts.
///
/// The file has no journal and is not synced: the caller syncs it, and discards it after a failure.
final class KineTableWriter {
    private typealias Handle = OpaquePointer?
    private typealias Text = UnsafePointer<CChar>?
    private typealias Result = UnsafeMutablePointer<OpaquePointer?>?
    private typealias BindBytes = @convention(c) (Handle, Int32, UnsafeRawPointer?, Int32, UnsafeRawPointer?) -> Int32

    /// The current value of a key.
    struct Row {
        var revision: Int64
        var key: UnsafeRawBufferPointer
        var value: UnsafeRawBufferPointer
        var createRevision: Int64
        var ttlSeconds: Int64
    }

    // These numbers belong to the ABI of libsqlite3.so.0.
    private static let isDone: Int32 = 101
    private static let readWrite: Int32 = 0x02

    private static let beginning: String = """
        PRAGMA journal_mode = OFF;
        PRAGMA synchronous = OFF;
        PRAGMA cache_size = -16384;
        BEGIN;
        CREATE TABLE kine (id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT, created INTEGER, deleted INTEGER,
            create_revision INTEGER, prev_revision INTEGER, lease INTEGER, value BLOB, old_value BLOB);
        """
    /// The row that creates a key leaves out the create revision. No row has a predecessor, as after a compaction.
    private static let insertion: String = """
        INSERT INTO kine
        VALUES (?1, ?2, ?1 = ?3, 0, CASE WHEN ?1 = ?3 THEN 0 ELSE ?3 END, 0, ?4, IFNULL(?5, x''), NULL)
        """

    private let path: String
    private let execute: @convention(c) (Handle, Text, UnsafeRawPointer?, UnsafeRawPointer?, UnsafeRawPointer?) -> Int32
    private let bindNumber: @convention(c) (Handle, Int32, Int64) -> Int32
    private let bindText: BindBytes
    private let bindBlob: BindBytes
    private let step: @convention(c) (Handle) -> Int32
    private let reset: @convention(c) (Handle) -> Int32
    private let finalize: @convention(c) (Handle) -> Int32
    private let close: @convention(c) (Handle) -> Int32
    private let message: @convention(c) (Handle) -> Text
    private var connection: Handle = nil
    private var statement: Handle = nil

    /// - Parameter path: The absolute path of an empty file.
    init(path: String) throws {
        let library: SQLiteLibrary = try SQLiteLibrary()
        let open: @convention(c) (Text, Result, Int32, Text) -> Int32 = try library.find("open_v2")
        let prepare: @convention(c) (Handle, Text, Int32, Result, UnsafeRawPointer?) -> Int32 =
            try library.find("prepare_v2")
        execute = try library.find("exec")
        bindNumber = try library.find("bind_int64")
        bindText = try library.find("bind_text")
        bindBlob = try library.find("bind_blob")
        step = try library.find("step")
        reset = try library.find("reset")
        finalize = try library.find("finalize")
        close = try library.find("close")
        message = try library.find("errmsg")
        self.path = path

        try check(open(path, &connection, Self.readWrite, nil))
        try check(execute(connection, Self.beginning, nil, nil, nil))
        try check(prepare(connection, Self.insertion, -1, &statement, nil))
    }

    deinit { release() }

    /// Adds a row. No other row may have its revision.
    func insert(_ row: Row) throws {
        try check(bindNumber(statement, 1, row.revision))
        try check(bindText(statement, 2, row.key.baseAddress, Int32(row.key.count), nil))
        try check(bindNumber(statement, 3, row.createRevision))
        try check(bindNumber(statement, 4, row.ttlSeconds))
        try check(bindBlob(statement, 5, row.value.baseAddress, Int32(row.value.count), nil))
        try check(step(statement), is: Self.isDone)
        try check(reset(statement))
    }

    /// Adds kine's own row, and closes the file.
    ///
    /// kine takes the highest ID for its revision, and this row's `prev_revision` for the compacted one. They are equal
    /// here, because old versions fill every gap above the compacted revision with a row before they serve a watch.
    func finish(at revision: Int64) throws {
        let row: String = "\(revision), '\(KineRecord.markerKey)', 1, 0, 0, \(revision), 0, x'', NULL"
        try check(execute(connection, "INSERT INTO kine VALUES (\(row)); COMMIT;", nil, nil, nil))
        release()
    }

    private func release() {
        _ = finalize(statement)
        _ = close(connection)
        statement = nil
        connection = nil
    }

    private func check(_ code: Int32, is expected: Int32 = 0) throws {
        guard code != expected else { return }
        let reason: String = message(connection).map { String(cString: $0) } ?? "error \(code)"
        throw TransferError("cannot write \(path): \(reason)")
    }
}
