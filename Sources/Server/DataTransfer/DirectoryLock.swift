import CMartletPlatform
import Glibc
package import MartletIOInterfaces
import MartletMemberCore
import MartletSystemIO
import Synchronization

/// Locks a data directory, and the directory of its store: another data directory may lead to the same store.
package final class DirectoryLock: FileLock {
    private let layout: DataLayout
    private let file: any FileLock
    private let snapLock = Mutex<AdvisoryLock?>(nil)

    init(_ layout: DataLayout) throws(IOError) {
        self.layout = layout
        file = try SystemFileSystem().lock(layout.lock)
        try coverStore()
    }

    /// Locks the store's directory, if it exists and is not locked yet.
    package func coverStore() throws(IOError) {
        guard snapLock.withLock({ $0 == nil }), try SystemFileSystem().isDirectory(layout.snap) else { return }
        let lock = try AdvisoryLock(layout.snap)
        snapLock.withLock { $0 = lock }
    }

    package func release() {
        snapLock.withLock { $0 = nil }
        file.release()
    }
}

/// A lock on a directory itself. It leaves no file, and is released with the object.
package final class AdvisoryLock: Sendable {
    private let descriptor: Int32

    /// - Parameter isShared: for a reader; other readers may hold the lock too.
    package init(_ path: String, isShared: Bool = false) throws(IOError) {
        descriptor = martlet_open(path, Int32(MARTLET_OPEN_DIRECTORY))
        guard descriptor >= 0 else { throw IOError(.lock, path, errno: -descriptor) }
        // Other errors mean that the file system cannot lock a directory.
        guard flock(descriptor, (isShared ? LOCK_SH : LOCK_EX) | LOCK_NB) == 0 || errno != EWOULDBLOCK else {
            throw IOError(.lock, path, errno: EWOULDBLOCK, detail: "another process uses this data directory")
        }
    }

    deinit { if descriptor >= 0 { closeUnlocked(descriptor) } }
}

/// Ends an `flock` at once, even if a child process that is just starting has a copy of the descriptor.
func closeUnlocked(_ descriptor: Int32) {
    flock(descriptor, LOCK_UN)
    close(descriptor)
}
