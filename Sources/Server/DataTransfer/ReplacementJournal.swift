import Glibc
import MartletIOInterfaces
import MartletMemberCore
import MartletPrimitives
import MartletSystemIO

/// The content of `restore.part` while a `DirectoryReplacement` renames files. With it, the next attempt puts the old
/// files back after a power cut.
///
/// Format: a line for each step, which is durable before the step begins. It is `old PATH KEPT-PATH`, `new PATH` or
/// `folder PATH`, with tabs between the fields. A path in the data directory is relative to it, because the disk may
/// be mounted elsewhere next time. A file with any other line is not followed.
struct ReplacementJournal {
    private struct Steps {
        /// The paths at which the old files are kept, by their original paths.
        var old: [String: String] = [:]
        var new: [String] = []
        var directories: [String] = []
    }

    private let files = SystemFileSystem()
    private let layout: DataLayout
    private let writer: uid_t

    /// - Parameter writer: See `DirectoryOwner.writer`.
    init(_ layout: DataLayout, writer: uid_t) {
        self.layout = layout
        self.writer = writer
    }

    private var path: String { layout.earlierRestorePart }

    func noteOld(_ path: String, keptAs kept: String) throws { try append("old\t\(stored(path))\t\(stored(kept))") }

    func noteNew(_ path: String) throws { try append("new\t\(stored(path))") }

    func noteDirectory(_ path: String) throws { try append("folder\t\(stored(path))") }

    /// Invalidates a journal that could not be rolled back, before further renames make it wrong.
    func spoil() throws { if isTrusted { try append("\nmixed") } }

    /// Puts the old files back, and removes the journal. It may be interrupted and repeated.
    ///
    /// - Parameter log: The log's directory. No other directory outside the data directory is touched: this directory
    ///   may be a copy, whose original runs on the log that the journal names.
    /// - Returns: False if there is no journal, or if the files are not where it says. No old file is overwritten.
    func rollBack(log: String) throws -> Bool {
        guard isTrusted, let steps = try read() else { return false }

        let old = steps.old
        let new = steps.new
        let roots = [layout.directory + "/", files.resolved(log) + "/"]
        guard (old.keys + new + steps.directories).allSatisfy({ roots.contains(where: $0.hasPrefix) }) else {
            return false
        }

        // Once an old file is back, the names of the new files may be those of old ones.
        if old.values.allSatisfy(isPresent) {
            for file in new where isPresent(file) {
                try files.remove(file)
                try files.syncDirectory(parentDirectory(of: file))
            }
        }

        // The created directories are removed first, because in versions 0.1 and 0.2 `member` is a file.
        for directory in steps.directories.reversed() { rmdir(directory) }
        guard old.allSatisfy({ isPresent($0.key) != isPresent($0.value) }) else { return false }

        for (file, kept) in old where isPresent(kept) {
            try files.rename(kept, to: file)
            for changed in [file, kept] { try files.syncDirectory(parentDirectory(of: changed)) }
        }

        for directory in steps.directories.reversed() { rmdir(directory) }
        try files.remove(path)
        try files.syncDirectory(layout.directory)
        return true
    }

    /// True if the journal is a regular file of the user whose rights the renames have. The member's user can write to
    /// the directory, and must not choose what root renames.
    private var isTrusted: Bool {
        var status = stat()
        return lstat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFREG && status.st_uid == writer
    }

    private func read() throws -> Steps? {
        var steps = Steps()
        let text = String(decoding: try files.contents(path).array, as: UTF8.self)
        var lines = text.split(separator: "\n", omittingEmptySubsequences: false)
        // The rename of an unfinished line has not begun.
        lines.removeLast()

        for line in lines {
            let fields = line.split(separator: "\t")
            let paths = fields.dropFirst().map { $0.hasPrefix("/") ? String($0) : "\(layout.directory)/\($0)" }
            switch (fields.first, paths.count) {
            // A file on another disk has a second line, because its first rename fails.
            case ("old", 2): steps.old[paths[0]] = paths[1]
            case ("new", 1): steps.new.append(paths[0])
            case ("folder", 1): steps.directories.append(paths[0])
            default: return nil
            }
        }
        return steps
    }

    private func append(_ line: String) throws {
        let file = try files.open(path, .readWrite)
        let end = try file.size()
        try Bytes(utf8: line + "\n").withUnsafeBytes { try file.write($0, at: end) }
        try file.syncData()
    }

    private func stored(_ path: String) -> String {
        if path.hasPrefix(layout.directory + "/") {
            return String(path.dropFirst(layout.directory.count).drop { $0 == "/" })
        }
        return "\(files.resolved(parentDirectory(of: path)))/\(path.split(atByte: "/").last ?? "")"
    }

    private func isPresent(_ path: String) -> Bool { (try? files.kind(of: path)) != nil }
}
