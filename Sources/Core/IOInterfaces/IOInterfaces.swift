import MartletPrimitives

// IOInterfaces: the protocols through which the core uses the operating system's files and monotonic clock.
//
// Production uses `SystemFileSystem` and `SystemClock`. Tests and the simulator use `MemoryFileSystem`, whose crashes
// and failures follow from a seed.
//
// Owner thread: any thread may use a `FileSystem`. A `File` belongs to one thread at a time.
//
// Durability: the bytes of a file survive a power failure only after `File.syncData()` has returned. Names (create,
// rename, remove) survive only after `FileSystem.syncDirectory(_:)` has returned for their directory.

/// The mode in which a file is opened.
package enum OpenMode: Sendable {
    /// Opens an existing file for reading.
    case readOnly
    /// Opens an existing file for reading and writing.
    case readWrite
    /// Opens a file for reading and writing. Creates it (mode 0600, empty) if it does not exist.
    case create
    /// Creates a file (mode 0600, empty) for reading and writing. Fails with EEXIST if it exists.
    case createExclusive
}

/// Operations on files by their path, on directories and on locks. Paths have the form of the operating system.
package protocol FileSystem: Sendable {
    /// Creates a directory (mode 0700) if it does not exist. The parent must exist.
    func createDirectory(_ path: String) throws(IOError)

    /// The names (not paths) of the files and directories in a directory, in byte order.
    func list(_ path: String) throws(IOError) -> [String]

    func open(_ path: String, _ mode: OpenMode) throws(IOError) -> any File

    /// Renames a file. Atomically replaces an existing file with the new name.
    func rename(_ path: String, to newPath: String) throws(IOError)

    /// Removes a file, but not a directory.
    func remove(_ path: String) throws(IOError)

    /// The file's length in bytes.
    func size(_ path: String) throws(IOError) -> Int

    /// Returns whether a file or directory has this path.
    func exists(_ path: String) throws(IOError) -> Bool

    /// Makes the names in a directory durable: everything that was created, renamed or removed in it.
    func syncDirectory(_ path: String) throws(IOError)

    /// Takes the exclusive lock on a lock file without waiting. Creates the file if it is missing. The lock is held
    /// until `release()` is called, the returned object is freed, or the process exits. If another process holds it,
    /// the call fails with EWOULDBLOCK, and the error names that process.
    func lock(_ path: String) throws(IOError) -> any FileLock

    /// The number of bytes that this process can still write to the file system that contains `path`.
    func freeBytes(_ path: String) throws(IOError) -> UInt64
}

/// The directory of a path: "." for a bare name, "/" for a name in the root.
package func parentDirectory(of path: String) -> String {
    guard let parent = path.prefix(beforeLastByte: "/") else { return "." }
    if parent.isEmpty { return "/" }
    return parent
}

/// One open file. Offsets and counts are bytes. After `close()` no other call is allowed.
package protocol File: AnyObject {
    /// The path, for messages. The owner updates it after a rename.
    var path: String { get set }

    /// Reads from `offset` into `buffer`. Returns the number of bytes, which is smaller than the buffer only at the end
    /// of the file.
    func read(into buffer: UnsafeMutableRawBufferPointer, at offset: Int) throws(IOError) -> Int

    /// Writes all of `bytes` at `offset`. After an error any part of them may have been written.
    func write(_ bytes: UnsafeRawBufferPointer, at offset: Int) throws(IOError)

    /// Extends the file to at least `size` bytes, and reserves disk space for all of them. New bytes read as zero.
    /// Fails with ENOSPC if there is not enough space.
    func preallocate(_ size: Int) throws(IOError)

    /// Sets the length of the file to exactly `size` bytes.
    func truncate(_ size: Int) throws(IOError)

    /// Makes all bytes written so far, and the length, durable. After an error, the state of the bytes since the last
    /// successful call is unknown. Calling again does not help: stop using the file.
    func syncData() throws(IOError)

    /// The length in bytes.
    func size() throws(IOError) -> Int

    /// The offset from which the rest of the file was never written, and so reads as zeros; `Int.max` if it is unknown.
    var writtenEnd: Int { get }

    func close() throws(IOError)
}

/// A held exclusive lock. It is released with the object at the latest.
package protocol FileLock: AnyObject, Sendable {
    func release()
}

/// A clock that never goes back and does not follow changes of the system time.
package protocol MonotonicClock: Sendable {
    /// Nanoseconds since a point in time that is fixed for the process.
    func now() -> UInt64
}
