import Glibc
import MartletHostPlans
import MartletIOInterfaces
import MartletToolSupport

/// Lets one command at a time change this host. Child processes inherit the lock, so a rerun after a kill waits until
/// they have exited.
package enum HostLock {
    /// Takes the lock, and holds it until the process exits.
    package static func take(beforeWaiting: () -> Void) throws {
        let descriptor = open(HostPath.lock, O_RDWR | O_CREAT, 0o600)
        guard descriptor >= 0 else { throw CommandError.failure("\(HostPath.lock): \(errorText(errno))") }
        guard flock(descriptor, LOCK_EX | LOCK_NB) != 0 else { return }

        beforeWaiting()
        while flock(descriptor, LOCK_EX) != 0 {
            guard errno == EINTR else { throw CommandError.failure("\(HostPath.lock): \(errorText(errno))") }
        }
    }

    /// Runs `body` with a shared lock, which keeps commands waiting. Does nothing if a command is running.
    package static func sharing(_ body: () async throws -> Void) async rethrows {
        let descriptor = open(HostPath.lock, O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { return }
        defer { close(descriptor) }

        guard flock(descriptor, LOCK_SH | LOCK_NB) == 0 else { return }
        try await body()
    }

    /// True while a command changes this host.
    package static var isTaken: Bool {
        let descriptor = open(HostPath.lock, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { return false }
        defer { close(descriptor) }
        return flock(descriptor, LOCK_SH | LOCK_NB) != 0
    }
}
