import CMartletLMDB
import CMartletPlatform
import Glibc
import MartletMVCC

/// The files of an open LMDB environment, whose lock file is in memory.
///
/// Every read writes to the mapped lock file. On a full copy-on-write file system, such a write raises SIGBUS. LMDB
/// puts the lock file beside the path that it is given, so it is given a symlink in a directory in `/dev/shm`. Without
/// `/dev/shm` the lock file is beside the store, with the suffix `-lock`.
///
/// The directory is locked while it is in use. Opening a store removes the directories of processes that have exited.
final class LMDBFiles {
    private static let memory = "/dev/shm"
    private static let directoryName = "martlet-readers"
    private static let freeBytesMin: UInt64 = 1 << 20

    private let path: String
    private let directory: String?
    private let descriptor: Int32

    private init(path: String, hasLockFile: Bool) {
        let created = hasLockFile ? Self.makeDirectory() : nil
        self.path = path
        directory = created
        descriptor = created.map(LMDBFiles.lock) ?? -1
    }

    deinit {
        if let directory { Self.remove(directory) }
        if descriptor >= 0 { _ = martlet_close(descriptor) }
    }

    /// Calls `mdb_env_open`, with the lock file in memory if possible. Returns LMDB's result.
    static func open(_ environment: OpaquePointer, path: String, flags: UInt32) -> Int32 {
        let files = LMDBFiles(path: path, hasLockFile: flags & UInt32(MDB_NOLOCK) == 0)
        mdb_env_set_userctx(environment, Unmanaged.passRetained(files).toOpaque())

        guard let directory = files.directory, let target = absolute(path), symlink(target, directory + "/db") == 0
        else { return mdb_env_open(environment, path, flags, 0o600) }

        let link = directory + "/db"
        defer { unlink(link) }
        return mdb_env_open(environment, link, flags, 0o600)
    }

    /// Calls `mdb_env_close`, and removes the directory that `open` created for the lock file.
    static func close(_ environment: OpaquePointer) {
        let context = mdb_env_get_userctx(environment)
        mdb_env_close(environment)
        if let context { Unmanaged<LMDBFiles>.fromOpaque(context).release() }
    }

    /// The path that was given to `open`.
    static func path(of environment: OpaquePointer?) -> String? {
        guard let context = mdb_env_get_userctx(environment) else { return nil }
        return Unmanaged<LMDBFiles>.fromOpaque(context).takeUnretainedValue().path
    }

    private static func makeDirectory() -> String? {
        removeStaleDirectories()

        var freeBytes: UInt64 = 0
        guard martlet_free_bytes(memory, &freeBytes) == 0, freeBytes >= freeBytesMin else { return nil }

        var template = Array("\(memory)/\(directoryName)-XXXXXX".utf8CString)
        return template.withUnsafeMutableBufferPointer { name in
            name.baseAddress.flatMap { mkdtemp($0) }.map { String(cString: $0) }
        }
    }

    private static func removeStaleDirectories() {
        var names: [String] = []
        _ = withUnsafeMutablePointer(to: &names) { pointer in
            martlet_list(
                memory,
                { context, name in
                    guard let context, let name else { return }
                    context.assumingMemoryBound(to: [String].self).pointee.append(String(cString: name))
                }, pointer)
        }

        for name in names where name.hasPrefix(directoryName + "-") {
            let directory = memory + "/" + name
            var status = stat()
            let belongsToUser = lstat(directory, &status) == 0 && status.st_uid == geteuid()
            // A directory that has no lock file yet may be about to be locked.
            guard belongsToUser, access(directory + "/db-lock", F_OK) == 0 else { continue }

            let held = lock(directory)
            guard held >= 0 else { continue }
            remove(directory)
            _ = martlet_close(held)
        }
    }

    private static func remove(_ directory: String) {
        for name in ["/db", "/db-lock"] { unlink(directory + name) }
        rmdir(directory)
    }

    /// Locks a directory. Returns the descriptor that holds the lock, or -1 if the directory cannot be locked.
    private static func lock(_ directory: String) -> Int32 {
        let descriptor = martlet_open(directory, Int32(MARTLET_OPEN_DIRECTORY))
        guard descriptor >= 0 else { return -1 }
        if martlet_lock(descriptor) == 0 { return descriptor }
        _ = martlet_close(descriptor)
        return -1
    }

    private static func absolute(_ path: String) -> String? {
        if path.hasPrefix("/") { return path }
        guard let current = getcwd(nil, 0) else { return nil }
        defer { free(current) }
        return String(cString: current) + "/" + path
    }
}
