import Glibc
import MartletIOInterfaces
import MartletPrimitives
import MartletSystemIO

@testable import MartletDataTransfer

/// A temporary directory with the data directory `data`, whose files are made up.
struct DirectoryFixture {
    let root: TemporaryDirectory
    let files = SystemFileSystem()
    /// `--wal-dir`, relative to the temporary directory.
    var logFlag = ""
    var canRenameAcrossDirectories = true
    var canLinkAndExchange = true

    /// - Parameter entries: `PATH/` for a directory, `PATH>TARGET` for a symlink, `PATH=WORD` for a file.
    init(_ entries: [String]) throws {
        // Thousands of syncs take long on a disk.
        root = try (try? TemporaryDirectory(in: "/dev/shm")) ?? TemporaryDirectory()
        for entry in entries { try add(entry) }
    }

    /// The contents of a file: a word after the head of a store.
    static func contents(_ word: String) -> Bytes {
        Bytes(
            [UInt8](repeating: 0, count: 16) + [0xde, 0xc0, 0xef, 0xbe] + [UInt8](repeating: 0, count: 200) + word.utf8)
    }

    func add(_ entry: String) throws {
        let parts = entry.split { $0 == ">" || $0 == "=" }.map(String.init)
        var path = root.path
        for name in parts[0].split(separator: "/").dropLast(entry.hasSuffix("/") ? 0 : 1) {
            path += "/" + name
            try files.createDirectory(path)
        }

        if entry.contains(">") { try DurableSteps().link(root.path(parts[0]), to: root.path(parts[1])) }
        if entry.hasSuffix("=notice") {
            return try files.create(root.path(parts[0]), "Martlet uses this data directory.")
        }
        if entry.contains("=") { try files.create(root.path(parts[0]), Self.contents(parts[1])) }
    }

    var directory: DataDirectory {
        var directory = DataDirectory(root.path("data"), logDirectory: logFlag.isEmpty ? "" : root.path(logFlag))
        directory.steps.canRenameAcrossDirectories = canRenameAcrossDirectories
        directory.steps.canLinkAndExchange = canLinkAndExchange
        return directory
    }

    /// Runs `body` on a directory that crashes after a number of changes. Returns whether it finished first.
    func run(changes: Int, _ body: (DataDirectory) throws -> Void) throws -> Bool {
        var directory = directory
        var left = changes
        directory.steps.beforeChange = {
            if left == 0 { throw CancellationError() }
            left -= 1
        }

        do {
            try body(directory)
        } catch is CancellationError {
            return false
        }
        return true
    }

    func word(_ path: String) -> String? {
        (try? files.contents(root.path(path))).map { String(decoding: $0.array.dropFirst(220), as: UTF8.self) }
    }

    /// The files that have a word, without following links.
    func paths(of wanted: String, below path: String = ".") throws -> [String] {
        switch try files.kind(of: root.path(path)) {
        case .file: word(path) == wanted ? [String(path.dropFirst(2))] : []
        case .directory: try files.list(root.path(path)).flatMap { try paths(of: wanted, below: "\(path)/\($0)") }
        case .link, nil: []
        }
    }
}
