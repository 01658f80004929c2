import MartletIOInterfaces
import MartletMemberCore
import MartletPrimitives
import MartletSystemIO

/// Undoes or completes a conversion that version 0.2 has begun. The result has that version's layout, or etcd's.
///
/// That version writes the new files into a work directory in the data directory. The conversion is decided when the
/// work directory contains old files.
struct EarlierSwitch {
    private let direction: DirectorySwitch.Direction
    private let directory: DataDirectory
    private let files = SystemFileSystem()

    private var root: String { directory.layout.directory }
    private var work: String { "\(root)/\(direction.rawValue)" }

    /// Returns whether it has completed a conversion.
    static func recover(_ directory: DataDirectory) throws -> Bool {
        try DirectorySwitch.Direction.allCases.contains {
            try EarlierSwitch(direction: $0, directory: directory).recover()
        }
    }

    private func recover() throws -> Bool {
        guard try files.exists(work) else { return false }

        let steps = directory.steps
        let flag = directory.logFlag
        let logWork = "\(flag)/log-\(direction.rawValue)"
        guard try isDecided() else {
            if !flag.isEmpty { try steps.removeTree(logWork) }
            try steps.removeTree(work)
            return false
        }

        let recorded = try files.contents(work + "/wal-dir")
        guard recorded == Bytes(utf8: flag) else {
            throw TransferError("the interrupted conversion of \(root) needs --wal-dir \"\(recorded)\"")
        }

        if try files.exists(work + "/member.old") { try finishExchange() }
        if !flag.isEmpty, try files.exists(logWork) {
            let change = DirectorySwitch(direction, directory)
            try change.switchFiles(in: flag, through: logWork, isOld: DirectorySwitch.isFileOfLog)
            _ = try change.keep(logWork)
        }

        if direction == .fromEtcd {
            if flag.isEmpty { try steps.rename(work + "/wal", to: root + "/wal") }
            try steps.rename(work + "/store", to: root + "/store")
        } else {
            if flag.isEmpty { try steps.rename(root + "/wal", to: work + "/wal") }
            if try files.isDirectory(work + "/member") {
                try steps.rename(root + "/member", to: work + "/member.old")
                try finishExchange()
            }
        }

        _ = try DirectorySwitch(direction, directory).keep(work)
        return true
    }

    private func isDecided() throws -> Bool {
        if direction == .toEtcd { return try files.exists(work + "/store") }
        return try files.exists(work + "/member.old") || files.isDirectory(work + "/member")
    }

    private func finishExchange() throws {
        try directory.steps.rename(work + "/member", to: root + "/member")
        try directory.steps.rename(work + "/member.old", to: work + "/member")
    }
}
