import NIOCore
import NIOPosix

extension Task where Success == Never, Failure == Never {
    /// Suspends the current task, as `Task.sleep(for:)` does. `Task.sleep` always starts libdispatch's threads, which
    /// need `/proc` (see `TaskThreads`).
    ///
    /// - Throws: `CancellationError` when the task is cancelled, before or during the pause.
    package static func pause(for duration: Duration) async throws {
        try Task<Never, Never>.checkCancellation()

        let end = PauseTimer.loop.makePromise(of: Void.self)
        let timer = PauseTimer.loop.scheduleTask(in: TimeAmount(duration)) { end.succeed() }
        try await withTaskCancellationHandler {
            try await end.futureResult.get()
        } onCancel: {
            timer.cancel()
            end.fail(_Concurrency.CancellationError())
        }
    }
}

private enum PauseTimer {
    /// The event loop for the timers. It starts with the first `pause` in the process.
    static let loop = MultiThreadedEventLoopGroup(numberOfThreads: 1).next()
}
