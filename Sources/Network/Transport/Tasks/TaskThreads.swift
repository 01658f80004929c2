import CMartletPlatform
import NIOPosix

/// The threads that run Swift's tasks in the programs `martlet` and `martletctl`.
///
/// By default tasks run on libdispatch's threads, of which a machine with one core gets two at most. Two tasks that
/// block, on standard input or on a disk, would then stop all others. libdispatch also crashes the process where
/// `/proc` is not mounted, unless `open` is replaced, as it is only in the packaged binaries.
package enum TaskThreads {
    /// There are several threads, because tasks may block: `martletctl watch` waits for commands on standard input.
    private static let threads = NIOThreadPool(numberOfThreads: 4)

    /// Runs all tasks of the process on these threads. Call this before the first task starts, and use `Task.pause` in
    /// place of `Task.sleep`. Also bounds the threads that SwiftNIO shares.
    package static func start() {
        EventLoops.boundSingletons()
        threads.start()
        martlet_take_over_tasks { task in
            let task = UInt(bitPattern: task)
            TaskThreads.threads.submit { _ in martlet_run_task(UnsafeMutableRawPointer(bitPattern: task)) }
        }
    }
}
