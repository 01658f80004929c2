import CMartletPlatform
import Glibc
import Logging
import Synchronization

/// Keeps the program's code in memory. Without the right to do so, the member runs as any other program does.
enum CodeLock {
    private static let hasFailed = Atomic(false)

    /// True if the process has tried to lock its code, and the kernel has refused.
    static var isRefused: Bool { hasFailed.load(ordering: .relaxed) }

    static func acquire(_ logger: Logger) {
        let code = martlet_lock_code()
        guard code != 0 else { return }

        hasFailed.store(true, ordering: .relaxed)
        logger.info(
            "the program is not locked in memory, so a busy disk can delay heartbeats; raise RLIMIT_MEMLOCK",
            metadata: ["error": "\(String(cString: strerror(code)))"])
    }
}
