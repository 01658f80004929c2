import CPlatform
import Glibc
import IOInterfaces
import Primitives

/// Replaces etcd's files in a data directory by Martlet's, or Martlet's by etcd's, so that a crash loses nothing.
///
/// The new files are written into a work directory inside the data directory, which may be a mount point. One rename
/// commits the switch. Before it, the old files are valid, and `recover` removes the new ones. After it, `recover`
/// moves the remaining files. The old files end up in the work directory, which then gets the name `etcd-files` or
/// `martlet-files`.
///
/// While the directory belongs to Martlet, `member` is a text file. etcd needs a directory there, so it refuses to
/// start instead of serving old data or an empty store.
///
/// The caller holds the lock of the data directory.
package struct DirectorySwitch {
    package enum Direction: String, CaseIterable, Sendable {
        case fromEtcd = "from-etcd.part"
        case toEtcd = "to-etcd.part"
    }

    private static let notice: Bytes = """
        Martlet uses this data directory. This file keeps etcd from starting without the data.
        To go back to etcd, stop Martlet and run: martletctl migrate to-etcd --data-dir DIRECTORY

        """

    private let files = SystemFileSystem()
    private let direction: Direction
    private let directory: String
    /// `--wal-dir`; empty if the log is in the data directory.
    private let logDirectory: String
    /// Called before each rename. Tests interrupt the switch here.
    var beforeRename: () throws -> Void = {}
    /// Swaps two names in one step, and returns 0 or a negated error number.
    var exchange: (String, String) -> Int32 = { martlet_exchange($0, $1) }

    init(_ direction: Direction, directory: String, logDirectory: String) {
        self.direction = direction
        self.directory = directory
        self.logDirectory = logDirectory
    }

    private var work: String { "\(directory)/\(direction.rawValue)" }
    /// A separate log may be on another disk, so it has its own work directory.
    private var logWork: String { "\(logDirectory)/log-\(direction.rawValue)" }

    /// The directories for the new store and the new log.
    var newStore: String { work + (direction == .fromEtcd ? "/store" : "/member/snap") }
    var newLog: String {
        logDirectory.isEmpty ? work + (direction == .fromEtcd ? "/wal" : "/member/wal") : logWork + "/new"
    }

    /// Writes the file `member` into a directory of Martlet, unless it exists. On a full disk the next start tries again.
    package static func keepEtcdOut(of directory: String) {
        try? SystemFileSystem().create(directory + "/member", notice)
    }

    /// Undoes or completes an interrupted switch. Returns the direction of a switch that it has completed.
    @discardableResult
    package static func recover(directory: String, logDirectory: String) throws -> Direction? {
        for direction in Direction.allCases {
            let change = DirectorySwitch(direction, directory: directory, logDirectory: logDirectory)
            guard try change.files.exists(change.work) else { continue }
            if try change.isDecided() {
                _ = try change.complete()
                return direction
            }
            change.discard()
        }
        return nil
    }

    /// Calls `write`, which fills and syncs `newStore` and `newLog`, and switches. Returns the place of the old files.
    func run(_ write: () throws -> Void) throws -> String {
        do {
            try prepare()
            try write()
        } catch {
            discard()
            throw error
        }
        if direction == .fromEtcd {
            try exchangeMember()
        } else {
            try move(directory + "/store", to: work + "/store")
        }
        return try complete()
    }

    private func prepare() throws {
        discard()
        let parents =
            [work] + (direction == .toEtcd ? [work + "/member"] : []) + (logDirectory.isEmpty ? [] : [logWork])
        for path in parents + [newStore, newLog] {
            try files.createDirectory(path)
            try files.syncDirectory(parentDirectory(of: path))
        }
        try files.create(work + "/wal-dir", Bytes(utf8: logDirectory))
        let notice = (direction == .fromEtcd ? work : directory) + "/member"
        if try !files.exists(notice) { try files.create(notice, Self.notice) }
    }

    private func discard() {
        if !logDirectory.isEmpty { files.removeTree(logWork) }
        files.removeTree(work)
    }

    /// Returns whether the switch is committed, that is, whether the work directory contains old files.
    private func isDecided() throws -> Bool {
        if direction == .toEtcd { return try files.exists(work + "/store") }
        return try files.exists(work + "/member.old") || files.isDirectory(work + "/member")
    }

    /// Finishes a committed switch. Each step is safe to repeat.
    private func complete() throws -> String {
        let recorded = try files.contents(work + "/wal-dir")
        guard recorded == Bytes(utf8: logDirectory) else {
            throw TransferError("the interrupted conversion of \(directory) needs --wal-dir \"\(recorded)\"")
        }
        if try files.exists(work + "/member.old") { try finishExchange() }
        if !logDirectory.isEmpty {
            try switchSeparateLog()
        } else if direction == .fromEtcd {
            try move(work + "/wal", to: directory + "/wal")
        } else {
            try move(directory + "/wal", to: work + "/wal")
        }
        if direction == .fromEtcd {
            try move(work + "/store", to: directory + "/store")
        } else if try files.isDirectory(work + "/member") {
            try exchangeMember()
        }
        return try keep(work)
    }

    private func exchangeMember() throws {
        try beforeRename()
        let result = exchange(directory + "/member", work + "/member")
        if result == -EINVAL || result == -ENOSYS {
            // Some file systems, such as NFS, cannot swap names.
            try move(directory + "/member", to: work + "/member.old")
            return try finishExchange()
        }
        guard result == 0 else { throw IOError(.rename, directory + "/member", errno: -result) }
        try files.syncDirectory(work)
        try files.syncDirectory(directory)
    }

    private func finishExchange() throws {
        try move(work + "/member", to: directory + "/member")
        try move(work + "/member.old", to: work + "/member")
    }

    /// Moves the old segments out and the new ones in. After a crash, the name of the new segments' directory shows
    /// which of the two steps was running.
    private func switchSeparateLog() throws {
        guard try files.exists(logWork) else { return }
        let incoming = logWork + "/incoming"
        if try files.exists(newLog) {
            for name in try files.list(logDirectory) where name != "lock" && name != "member" {
                let path = "\(logDirectory)/\(name)"
                if try !files.isDirectory(path) { try move(path, to: "\(logWork)/\(name)") }
            }
            try move(newLog, to: incoming)
        }
        if try files.exists(incoming) {
            for name in try files.list(incoming) { try move("\(incoming)/\(name)", to: "\(logDirectory)/\(name)") }
            files.removeTree(incoming)
        }
        _ = try keep(logWork)
    }

    /// Gives a work directory its final name. The files of earlier switches stay.
    private func keep(_ path: String) throws -> String {
        let base = parentDirectory(of: path) + (direction == .fromEtcd ? "/etcd-files" : "/martlet-files")
        var (name, number) = (base, 1)
        while try files.exists(name) {
            number += 1
            name = "\(base).\(number)"
        }
        try move(path, to: name)
        return name
    }

    /// Renames durably, unless an earlier attempt has done so.
    private func move(_ path: String, to newPath: String) throws {
        guard try files.exists(path) else { return }
        try beforeRename()
        try files.rename(path, to: newPath)
        try files.syncDirectory(parentDirectory(of: newPath))
        try files.syncDirectory(parentDirectory(of: path))
    }
}
