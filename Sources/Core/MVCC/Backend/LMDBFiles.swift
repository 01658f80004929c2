import CLMDB
import CPlatform

#if canImport(Musl)
import Musl
#else
import Glibc
#endif

/// Opens LMDB's files so that its lock file is in memory.
///
/// Every read writes to the mapped lock file. On a full disk that copies on write, such a write raises SIGBUS. LMDB puts
/// the lock file beside the path that it is given, so it is given a link in `/dev/shm`. Both names are removed at once:
/// only this process uses the lock. Without `/dev/shm` the lock file is beside the store, with the suffix `-lock`.
enum LMDBFiles {
    private static let memoryFolder = "/dev/shm"
    private static let freeBytesMin: UInt64 = 1 << 20

    /// Like `mdb_env_open`.
    static func open(_ environment: OpaquePointer, path: String, flags: UInt32) -> Int32 {
        mdb_env_set_userctx(environment, strdup(path))
        guard flags & UInt32(MDB_NOLOCK) == 0, let folder = makeFolder() else {
            return mdb_env_open(environment, path, flags, 0o600)
        }
        let link = folder + "/db"
        defer {
            for name in [link, link + "-lock"] { unlink(name) }
            rmdir(folder)
        }
        let isLinked = absolute(path).map { symlink($0, link) == 0 } ?? false
        return mdb_env_open(environment, isLinked ? link : path, flags, 0o600)
    }

    /// Like `mdb_env_close`.
    static func close(_ environment: OpaquePointer) {
        free(mdb_env_get_userctx(environment))
        mdb_env_close(environment)
    }

    /// The path that was given to `open`.
    static func path(of environment: OpaquePointer?) -> String? {
        mdb_env_get_userctx(environment).map { String(cString: $0.assumingMemoryBound(to: CChar.self)) }
    }

    private static func makeFolder() -> String? {
        var room: UInt64 = 0
        guard martlet_free_bytes(memoryFolder, &room) == 0, room >= freeBytesMin else { return nil }
        var template = Array("\(memoryFolder)/martlet-XXXXXX".utf8CString)
        return template.withUnsafeMutableBufferPointer { name in
            name.baseAddress.flatMap { mkdtemp($0) }.map { String(cString: $0) }
        }
    }

    private static func absolute(_ path: String) -> String? {
        if path.hasPrefix("/") { return path }
        guard let folder = getcwd(nil, 0) else { return nil }
        defer { free(folder) }
        return String(cString: folder) + "/" + path
    }
}
