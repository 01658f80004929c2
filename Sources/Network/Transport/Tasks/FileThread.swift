package import NIOCore
import NIOPosix
import Synchronization

/// Runs work that reads small files, such as keys, for event loops and tasks. Only the caller's own request then waits
/// for a slow disk. Any thread may use it. The thread starts with the first job.
package enum FileThread {
    /// The most requests that may wait. Callers without a certificate can send some of them, such as joins.
    private static let requestsMax = 256
    private static let requests = Atomic<Int>(0)

    private static let thread: NIOThreadPool = {
        let thread = NIOThreadPool(numberOfThreads: 1)
        thread.start()
        return thread
    }()

    /// Suspends the calling task until `work` is done.
    package static func run<Value: Sendable, Failure>(
        _ work: @escaping @Sendable () throws(Failure) -> Value
    ) async throws(Failure) -> Value {
        let result: Result<Value, Failure> = await withCheckedContinuation { continuation in
            thread.submit { _ in continuation.resume(returning: Result(catching: work)) }
        }
        return try result.get()
    }

    /// Runs the work of a request. The result is UNAVAILABLE if too many requests wait.
    ///
    /// - Parameter completion: called once, on any thread.
    package static func submit<Value: Sendable>(
        _ work: @escaping @Sendable () throws(RPCStatus) -> Value,
        then completion: @escaping @Sendable (Result<Value, RPCStatus>) -> Void
    ) {
        guard requests.add(1, ordering: .relaxed).newValue <= requestsMax else {
            requests.subtract(1, ordering: .relaxed)
            return completion(.failure(RPCStatus(.unavailable, "too many requests wait for this member's disk")))
        }

        thread.submit { _ in
            let result = Result(catching: work)
            requests.subtract(1, ordering: .relaxed)
            completion(result)
        }
    }

    /// Like `submit(_:then:)`, for a caller on `eventLoop`. `completion` is called there.
    package static func submit<Value: Sendable>(
        from eventLoop: any EventLoop, _ work: @escaping @Sendable () throws(RPCStatus) -> Value,
        then completion: @escaping (Result<Value, RPCStatus>) -> Void
    ) {
        let promise = eventLoop.makePromise(of: Result<Value, RPCStatus>.self)
        promise.futureResult.assumeIsolated().whenSuccess(completion)
        submit(work) { promise.succeed($0) }
    }
}
