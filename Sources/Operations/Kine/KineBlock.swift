import MartletDataTransfer
import MartletIOInterfaces
import MartletPrimitives
import MartletSystemIO

/// A file that replaces kine's database, and keeps k3s from starting on it.
///
/// A k3s that has lost the settings for its datastore would open that database. On old or empty data it would stop
/// every pod. This file is a database of one page whose only table has no valid definition. SQLite refuses it, and its
/// error contains the table's name, which says what to do. Source: SQLite's file format.
package enum KineBlock {
    package static let message: String =
        "k3s has lost its settings for Martlet, which has its data. Run: martletctl setup"

    private static let pageBytes: Int = 512

    static var content: [UInt8] {
        let texts: [String] = ["table", message, "kine"]
        let definition: String = "CREATE TABLE"
        // A text of n bytes has the type 2n + 13, and a number of one byte the type 1.
        func type(of text: String) -> [UInt8] { number(2 * text.utf8.count + 13) }
        let types: [UInt8] = texts.flatMap(type) + [1] + type(of: definition)
        let record: [UInt8] = [UInt8(types.count + 1)] + types + texts.flatMap(\.utf8) + [1] + Array(definition.utf8)
        let cell: [UInt8] = number(record.count) + [1] + record
        let start: [UInt8] = [UInt8((pageBytes - cell.count) >> 8), UInt8((pageBytes - cell.count) & 0xff)]

        var page: [UInt8] = Array("SQLite format 3\0".utf8) + [2, 0, 1, 1, 0, 64, 32, 32]
        // These header fields are the change counter, the page count, an empty free list, the schema's version and
        // format, two unused settings, and UTF-8 as the encoding.
        for word: UInt8 in [1, 1, 0, 0, 1, 4, 0, 0, 1] { page += [0, 0, 0, word] }
        page += [UInt8](repeating: 0, count: 100 - page.count)

        // The page is a leaf of a table, with one cell.
        page += [13, 0, 0, 0, 1] + start + [0] + start
        return page + [UInt8](repeating: 0, count: pageBytes - page.count - cell.count) + cell
    }

    /// Encodes a number below 16,384 as SQLite's varint.
    private static func number(_ value: Int) -> [UInt8] {
        value < 128 ? [UInt8(value)] : [0x80 | UInt8(value >> 7), UInt8(value & 0x7f)]
    }

    package static func isBlock(_ path: String) -> Bool {
        let files: SystemFileSystem = SystemFileSystem()
        return (try? files.size(path)) == pageBytes && (try? files.contents(path))?.array == content
    }

    /// Puts the block at the database's path. Returns the directory with the old files; nil if there were none.
    package static func place(at path: String) throws -> String? {
        guard !isBlock(path) else { return nil }

        let target: KineFileReplacement = try KineFileReplacement(path: path)
        try target.createPart()
        defer { target.discardPart() }

        let file: any File = try SystemFileSystem().open(target.part, .readWrite)
        try content.withUnsafeBytes { try file.write($0, at: 0) }
        try file.close()
        return try target.finish()
    }

    /// Removes the block, and leaves a database alone.
    package static func lift(at path: String) throws {
        guard isBlock(path) else { return }

        let files: SystemFileSystem = SystemFileSystem()
        let real: String = files.resolved(path)
        try files.remove(real)
        try files.syncDirectory(parentDirectory(of: real))
    }
}
