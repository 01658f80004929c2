import Logging
import MartletLMDBStore
import MartletMVCC

/// Completes a defragmentation when the process stops. People defragment to get rid of compacted values, and those can
/// only be erased from a closed store (`LMDBRewrite`).
enum FinalRewrite {
    /// The longest delay of the stop. Docker kills a container after ten seconds.
    private static let patienceSeconds = 5

    /// The store must be closed. The process must hold the directory's lock until it exits, because a slow rewrite is
    /// left running.
    static func run(store path: String, logger: Logger) {
        let ended = Latch()
        WorkerThread.start("martlet-rewrite") {
            do throws(StoreError) {
                try LMDBRewrite.run(path: path)
                logger.info("rewrote the store's file without compacted values")
            } catch {
                warn("\(error)", logger)
            }
            ended.open()
        }.detach()

        if !ended.wait(milliseconds: patienceSeconds * 1000) {
            warn("the rewrite takes more than \(patienceSeconds) s", logger)
        }
    }

    private static func warn(_ reason: String, _ logger: Logger) {
        logger.warning(
            "the store's file may still contain compacted values; martletctl defrag --data-dir erases them",
            metadata: ["error": "\(reason)"])
    }
}
