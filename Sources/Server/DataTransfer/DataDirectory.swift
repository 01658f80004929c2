import Glibc
import MartletEtcdFormats
package import MartletIOInterfaces
import MartletLMDBStore
package import MartletMemberCore
import MartletPrimitives
import MartletSystemIO
import MartletWriteAheadLog

/// A member's directories on this machine: whose files they hold, who uses them, and what must happen before they open.
///
/// `member`, `member/snap` and `member/wal` may each be a symlink or a mount point. Nothing renames or removes them.
package struct DataDirectory {
    package enum Content: Sendable {
        case nothing, martlet, etcd
        /// The layout of versions 0.1 and 0.2.
        case earlierMartlet
    }

    /// The bytes at offset 16 of an LMDB file.
    private static let storeMagic: [UInt8] = [0xde, 0xc0, 0xef, 0xbe]

    package let layout: DataLayout
    /// `--wal-dir`; empty if it is not given.
    let logFlag: String
    let files = SystemFileSystem()
    var steps = DurableSteps()

    package init(_ path: String, logDirectory: String) {
        layout = DataLayout(path)
        logFlag = logDirectory
    }

    /// The log's directory.
    package var log: String { hasSeparateLog ? logFlag : layout.defaultLog }

    /// True if `--wal-dir` is given, and does not resolve to the default directory.
    var hasSeparateLog: Bool {
        guard !logFlag.isEmpty else { return false }
        if files.resolved(logFlag) == files.resolved(layout.defaultLog) { return false }
        return !(hasLinkToLog && files.resolved(logFlag) == files.resolved(layout.earlierLog))
    }

    /// Finds out whose data the directory holds, and changes nothing. An incomplete set of files counts too.
    package func content() throws -> Content {
        if try holdsEarlierLayout() { return .earlierMartlet }

        if try files.isReachable(layout.store) {
            let store = try files.open(layout.store, .readOnly)
            do {
                if try Self.isStore(store) { return .martlet }
                if try EtcdStore.isStore(store) { return .etcd }
            } catch let error as IOError where error.isDamage {
                // The log tells whose store it is.
            }
        }

        if try holdsLog(log) {
            // A log with an overwritten header looks like another program's, but etcd writes no repair note.
            let hasNote: Bool = try files.isReachable(log + "/" + DataLayout.repairNoteName)
            return hasNote || holdsLogOfMartlet ? .martlet : .etcd
        }
        return try files.isReachable(layout.store) ? .martlet : .nothing
    }

    /// Keeps other processes out of the directory. It must exist.
    ///
    /// - Throws: EWOULDBLOCK while another process uses it; ENOENT for an unpacked archive of the earlier paths.
    package func lock() throws(IOError) -> DirectoryLock {
        // This check comes first, because the lock file would hide the problem from the next start.
        try refuseBareLinks()
        return try DirectoryLock(layout)
    }

    /// Completes interrupted work, and brings a directory of an earlier version into this layout. The caller holds the
    /// lock. Returns warnings for the log: what was done, and what the operator should know.
    @discardableResult
    package func settle() throws -> [String] {
        var done: [String] = []
        try refuseBrokenLinks()
        try DataDirectoryRestore.checkFinished(in: layout.directory, files)

        if try EarlierSwitch.recover(self) || DirectorySwitch.recover(self) {
            done.append("completed an interrupted conversion of the data directory")
        }
        if try LayoutMove(self).runIfDue() {
            done.append(
                "moved the member's files into \(layout.member): archives and copies must now include that directory, "
                    + "because store and wal are only symlinks")
        }

        try clearEarlierPaths()
        LMDBRewrite.removeLeftover(of: layout.store)
        return done + (try noteUnusedLog())
    }

    /// Rewrites the store of a stopped member, which erases the remains of compacted values.
    package func rewriteStore() throws {
        guard try placesToRead().store == layout.store else {
            throw TransferError("\(layout.directory) has the layout of an earlier version: start the member once")
        }

        try DirectoryOwner(of: self).act {
            // A missing lock file is not created, because it would hide an incomplete archive from the next start.
            let held: AnyObject = try files.isReachable(layout.lock) ? lock() : AdvisoryLock(layout.snap)
            defer { withExtendedLifetime(held) {} }
            try LMDBRewrite.run(path: layout.store)
        }
    }

    /// The paths of the store and the log, in this layout or in the earlier one, for a tool that changes nothing.
    ///
    /// - Throws: if a restore or a conversion was interrupted.
    package func placesToRead() throws -> (store: String, log: String) {
        try DataDirectoryRestore.checkFinished(in: layout.directory, files)
        if try files.isReachable(LayoutMove.marker(in: layout.member)) || DirectorySwitch.isHalfDone(self) {
            throw TransferError("a conversion of \(layout.directory) was interrupted: start the member to complete it")
        }

        guard try holdsEarlierLayout() else { return (layout.store, log) }
        return (layout.earlierStore, logFlag.isEmpty ? layout.earlierLog : logFlag)
    }

    /// Throws if Martlet's log has lost its store. Opening would create an empty store in the place of the right one.
    package func refuseLogWithoutStore() throws {
        let isStoreMissing = try !files.isReachable(layout.store) || files.size(layout.store) == 0
        guard isStoreMissing, try holdsLog(log) else { return }

        var error = StartError(
            "\(log) holds a member's log, but its store \(layout.store) is missing or empty. If you still have the "
                + "store's file, put it back")
        error.isLossOfStore = true
        throw error
    }

    static func isStore(_ file: any File) throws -> Bool {
        try file.read(count: storeMagic.count, at: 16).array == storeMagic
    }

    func holdsLog(_ path: String) throws -> Bool { try files.names(in: path).contains { $0.hasSuffix(".wal") } }

    var holdsLogOfMartlet: Bool {
        do throws(WALError) { return try WriteAheadLog.origin(in: log, files) != nil } catch {
            return error.code != .wrongMagic && error.code != .failed
        }
    }

    /// Returns a warning if a default directory holds a log that is not used because of `--wal-dir`.
    ///
    /// - Throws: if it is the only log, as after a restore without that flag. The member would take its log for lost.
    private func noteUnusedLog() throws -> [String] {
        let defaultLogs = hasSeparateLog ? [layout.defaultLog, layout.earlierLog] : []
        guard
            let other = try defaultLogs.first(where: { try holdsLog($0) && files.resolved($0) != files.resolved(log) })
        else { return [] }

        guard try holdsLog(log) else {
            throw TransferError(
                "\(other) holds a log, but --wal-dir \(log) holds none: move the files of \(other) there, or start "
                    + "without --wal-dir. If they are an old copy, remove them")
        }
        return ["\(other) holds a log that is not used, because --wal-dir \(log) holds one too"]
    }

    /// A dangling symlink suggests a disk that is not mounted. The member must not start without that disk.
    private func refuseBrokenLinks() throws {
        var paths = [layout.member, layout.snap, layout.store, log, layout.earlierSnap]
        if logFlag.isEmpty, !hasLinkToLog { paths.append(layout.earlierLog) }
        for path in paths {
            guard let target = files.linkTarget(path), try !files.isReachable(path) else { continue }
            throw TransferError("\(path) is a symlink to \(target), which does not exist")
        }
    }
}
