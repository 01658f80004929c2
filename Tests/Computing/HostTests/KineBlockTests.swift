import Foundation
import Testing

@testable import MartletKine

/// The file that keeps k3s from starting on SQLite.
/// `place` returns the directory to which it has moved the old files, or nil if there were none.
@Suite struct KineBlockTests {
    private let root = FakeRoot()
    private var path: String { root.path + "/db/state.db" }

    @Test func sqliteRefusesItWithTheRemedy() throws {
        #expect(try KineBlock.place(at: path) == nil)

        let error = #expect(throws: (any Error).self) {
            try SQLiteReader(path: path, hasLog: false).number("SELECT COUNT(*) FROM kine")
        }
        #expect(String(describing: error).contains("malformed database schema (\(KineBlock.message))"))
    }

    @Test func theOldFilesAreKeptAndADatabaseIsNotLifted() throws {
        try root.write("/db/state.db", "data")
        try root.write("/db/state.db-wal", "log")
        try KineBlock.lift(at: path)

        let kept = try #require(try KineBlock.place(at: path))
        #expect(try FileManager.default.contentsOfDirectory(atPath: kept).sorted() == ["state.db", "state.db-wal"])

        #expect(KineBlock.isBlock(path))
        #expect(try KineBlock.place(at: path) == nil)

        try KineBlock.lift(at: path)
        #expect(!FileManager.default.fileExists(atPath: path))
    }
}
