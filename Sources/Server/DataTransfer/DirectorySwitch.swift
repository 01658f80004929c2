import MartletIOInterfaces
import MartletMemberCore
import MartletPrimitives
import MartletSystemIO

/// Replaces etcd's files in a data directory by Martlet's, or Martlet's by etcd's, so that a crash loses nothing.
///
/// The store's directory and the log's may be on different disks, so each gets a work directory for its new files, and
/// only files are renamed. The file `ready` says that the new files are complete. Before the switch is decided, the old
/// files are valid, and `recover` removes the new ones. After that, `recover` moves the remaining files. The old files
/// end up in the work directories, which then become `etcd-files` or `martlet-files`.
///
/// etcd cannot open Martlet's store, and must never see a mixture. So the store is replaced first on the way from etcd,
/// and that rename decides the switch. On the way to etcd `ready` decides it, and the store is replaced last.
///
/// The caller holds the lock of the data directory.
struct DirectorySwitch {
    enum Direction: String, CaseIterable, Sendable {
        case fromEtcd = "from-etcd.part"
        case toEtcd = "to-etcd.part"
    }

    private let files = SystemFileSystem()
    private let direction: Direction
    private let directory: DataDirectory
    private let layout: DataLayout
    private let steps: DurableSteps

    init(_ direction: Direction, _ directory: DataDirectory) {
        self.direction = direction
        self.directory = directory
        layout = directory.layout
        steps = directory.steps
    }

    private var work: String { "\(layout.snap)/\(direction.rawValue)" }
    private var logWork: String { "\(directory.log)/log-\(direction.rawValue)" }
    /// This file contains the value of `--wal-dir`. It is renamed to `done` when all files are in place.
    private var ready: String { work + "/ready" }
    private var done: String { work + "/done" }
    private var waitingStore: String { work + "/db.new" }
    private var keptName: String { direction == .fromEtcd ? "etcd-files" : "martlet-files" }
    /// Collects the old files in the shape of a data directory.
    private var collection: String { "\(layout.directory)/\(keptName).part" }

    /// The directories for the new store and the new log.
    var newStore: String { work + "/new" }
    var newLog: String { logWork + "/new" }

    /// Undoes or completes an interrupted switch. Returns whether it has completed one.
    @discardableResult
    static func recover(_ directory: DataDirectory) throws -> Bool {
        try Direction.allCases.contains { try DirectorySwitch($0, directory).recover() }
    }

    /// Returns whether a switch has left files of both servers in place.
    static func isHalfDone(_ directory: DataDirectory) throws -> Bool {
        try Direction.allCases.contains { try DirectorySwitch($0, directory).isDecided() }
    }

    /// Calls `write`, which fills and syncs `newStore` and `newLog`, and switches. Returns where the old files are
    /// kept.
    func run(_ write: () throws -> Void) throws -> String {
        if let target = files.linkTarget(layout.store) {
            throw TransferError(
                "\(layout.store) is a symlink to \(target): put the file itself there, and symlink \(layout.snap) "
                    + "instead")
        }

        try discard()
        do {
            for path in [work, newStore, logWork, newLog] { try steps.createDirectory(path) }
            try write()
            try steps.rename("\(newStore)/\(SnapshotInstall.storeFileName)", to: waitingStore)
            try steps.duplicate(layout.store, as: "\(work)/\(SnapshotInstall.storeFileName)")
            try steps.create(ready + ".part", Bytes(utf8: directory.logFlag))
            for path in [work, logWork] { try files.giveToOwner(of: layout.store, path) }
        } catch {
            try? discard()
            throw error
        }

        try steps.rename(ready + ".part", to: ready)
        try complete()
        return try keepOldFiles()
    }

    private func recover() throws -> Bool {
        if try isDecided() { try complete() }
        guard try files.isReachable(done) || files.exists(collection) else {
            if try files.isReachable(work) { try discard() }
            return false
        }

        _ = try keepOldFiles()
        return true
    }

    private func discard() throws {
        // `ready` is removed first, because without the waiting store it would mean that the switch is decided.
        try steps.remove(ready)
        try steps.removeTree(logWork)
        try steps.removeTree(work)
    }

    private func isDecided() throws -> Bool {
        try files.isReachable(ready) && (direction == .toEtcd || !files.exists(waitingStore))
    }

    private func complete() throws {
        guard try files.exists(logWork) else {
            throw TransferError(
                "the interrupted conversion of \(layout.directory) needs its log: --wal-dir "
                    + "\"\(try files.contents(ready))\"")
        }

        if direction == .fromEtcd { try steps.rename(waitingStore, to: layout.store) }
        try switchFiles(in: layout.snap, through: work, isOld: Self.isBesideStore)
        try switchFiles(in: directory.log, through: logWork, isOld: Self.isFileOfLog)
        try steps.rename(waitingStore, to: layout.store)
        try steps.rename(ready, to: done)
    }

    private static func isBesideStore(_ name: String) -> Bool {
        let hasKnownSuffix = [".snap", ".snap.db", "-lock", ".mdb", ".damaged"].contains(where: name.hasSuffix)
        return (hasKnownSuffix && name != "data.mdb") || name == "damaged"
    }

    static func isFileOfLog(_ name: String) -> Bool {
        LayoutMove.isFileOfLog(name) || name.hasSuffix(".tmp") || name.hasSuffix(".broken")
    }

    /// Moves the old files of a directory out and the new ones in. After a crash, the name of the new files' directory
    /// shows which of the two steps was running.
    func switchFiles(in parent: String, through work: String, isOld: (String) -> Bool) throws {
        let incoming = work + "/incoming"
        if try files.exists(work + "/new") {
            for name in try files.list(parent) where isOld(name) {
                try steps.rename("\(parent)/\(name)", to: "\(work)/\(name)")
            }
            try steps.rename(work + "/new", to: incoming)
        }

        for name in try files.names(in: incoming) { try steps.rename("\(incoming)/\(name)", to: "\(parent)/\(name)") }
        try steps.removeTree(incoming)
    }

    /// Moves the old files out of `member`, except those on another disk. Returns their directories, for a message.
    private func keepOldFiles() throws -> String {
        var keptPaths: [String] = []
        let member = collection + "/member"
        if try files.isReachable(done) {
            for path in [collection, member] { try steps.createDirectory(path) }
            if try files.exists(logWork),
                try directory.hasSeparateLog || !steps.renameAcrossDirectories(logWork, to: member + "/wal")
            {
                keptPaths.append(try keep(logWork))
            }
            if try !steps.renameAcrossDirectories(work, to: member + "/snap") {
                let keptPath = try keep(work)
                try steps.remove(keptPath + "/done")
                keptPaths.append(keptPath)
            }
        }

        try steps.remove(member + "/snap/done")
        for path in [member, collection] { try steps.removeIfEmpty(path) }
        if try files.exists(collection) {
            try files.giveToOwner(of: layout.store, collection)
            keptPaths.append(try keep(collection))
        }
        return keptPaths.reversed().joined(separator: " and ")
    }

    /// Gives a directory of old files its final name. The files of earlier switches stay.
    func keep(_ path: String) throws -> String {
        let base = parentDirectory(of: path) + "/" + keptName
        var name = base
        var number = 1
        while try files.exists(name) {
            number += 1
            name = "\(base).\(number)"
        }
        try steps.rename(path, to: name)
        return name
    }
}
