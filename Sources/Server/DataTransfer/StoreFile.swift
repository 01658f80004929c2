import Glibc
import MartletIOInterfaces
import MartletLMDBStore
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletSnapshots
import MartletSystemIO

/// The store of a stopped member, or a copy of it, opened for reading. No member starts on it meanwhile.
struct StoreFile {
    private static let earlierEnd = "store/data.mdb"

    var backend: LMDBBackend
    /// See `applyLog`.
    private(set) var reasonForGap: String?
    private let lock: AnyObject?

    /// - Throws: if the file cannot be opened, for example while a member runs on it.
    init(path: String, logDirectory: String = "") throws {
        let files = SystemFileSystem()
        let paths = [path, files.resolved(path)]
        if let own = paths.first(where: { $0.hasSuffix("/" + SnapshotInstall.storeFileName) }) {
            lock = try AdvisoryLock(parentDirectory(of: own), isShared: true)
        } else if let own = paths.first(where: { $0.hasSuffix("/" + Self.earlierEnd) }),
            case let layout = DataLayout(parentDirectory(of: parentDirectory(of: own))), try files.exists(layout.lock)
        {
            // A directory that cannot be written has no member running on it.
            let owner = DirectoryOwner(of: DataDirectory(layout.directory, logDirectory: ""))
            do throws(IOError) {
                lock = try owner.act { () throws(IOError) in try files.lock(layout.lock) }
            } catch {
                guard error.errno == EROFS else { throw error }
                lock = nil
            }
        } else {
            lock = nil
        }

        var options = LMDBOptions()
        options.isReadOnly = true
        backend = try LMDBBackend.open(path: path, options: options)
        reasonForGap = applyLog(besideStoreAt: path, orIn: logDirectory)
    }

    /// Finds a member's store under the path of the other layout. Returns any other path unchanged.
    static func locate(_ path: String) -> String {
        let files = SystemFileSystem()
        let end = "member/snap/" + SnapshotInstall.storeFileName
        guard (try? files.isReachable(path)) == false else { return path }

        for (given, other) in [(earlierEnd, end), (end, earlierEnd)] where path.hasSuffix(given) {
            let candidate = String(path.dropLast(given.count)) + other
            if (try? files.isReachable(candidate)) == true { return candidate }
        }
        return path
    }

    /// Reads the store as a snapshot in Martlet's format.
    func makeWriter() throws -> SnapshotWriter {
        try SnapshotWriter(reader: try backend.makeReader(), clusterID: 0, memberID: .none)
    }
}
