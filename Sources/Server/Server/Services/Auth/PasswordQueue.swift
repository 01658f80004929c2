import MartletStateMachine
import MartletTransport
import NIOCore
import NIOPosix

/// Runs password hashes and token signatures on background threads, in the order of their calls.
///
/// Jobs wait here, not in the thread pool, so that the jobs of ended calls can be dropped. Owner: the event loop.
final class PasswordQueue {
    private struct Job {
        let call: RPCCall
        let start: () -> Void
    }

    private static let waitingMax = 1024
    private static let threadCount = max(1, min(System.coreCount, EventLoops.countMax) / 2)
    /// Shared by all event loops. The threads start with the first job and never end.
    private static let threads: NIOThreadPool = {
        let threads = NIOThreadPool(numberOfThreads: threadCount)
        threads.start()
        return threads
    }()

    private var waiting: [Job] = []
    private var runningCount = 0

    /// Runs `work` on a thread and then `action` on the event loop, unless the call has ended. Fails the call if too
    /// many others wait.
    func run<Result: Sendable>(
        for call: RPCCall, _ work: @escaping @Sendable () -> Result, then action: @escaping (Result) -> Void
    ) {
        let job = Job(call: call) { [self] in
            let result = Self.threads.runIfActive(eventLoop: call.eventLoop) { work() }
            result.assumeIsolated().whenSuccess { [self] result in
                runningCount -= 1
                if call.isLive { action(result) }
                startJobs()
            }
        }

        waiting.append(job)
        startJobs()

        guard waiting.count > Self.waitingMax else { return }
        waiting.removeLast()
        call.fail(RPCStatus(.tooManyRequests))
    }

    private func startJobs() {
        waiting.removeAll { !$0.call.isLive }
        while runningCount < Self.threadCount, !waiting.isEmpty {
            runningCount += 1
            let job = waiting.removeFirst()
            job.start()
        }
    }
}
