import NIOConcurrencyHelpers

/// The thread on which a member starts.
///
/// The log and the store assert their owner thread, and a task may resume on any thread. So the code that holds them is
/// not `async`. It blocks this thread while a task asks the network, and that task can capture only what is `Sendable`.
enum StartThread {
    /// Runs `body` on a new thread. The caller must not use what `body` captures until this function returns.
    static func run<Value>(_ body: @escaping () throws -> Value) async throws -> Value {
        let outcome = Outcome<Value>()
        nonisolated(unsafe) let body = body
        var thread: WorkerThread?
        await withCheckedContinuation { (done: CheckedContinuation<Void, Never>) in
            thread = WorkerThread.start("martlet-start") {
                outcome.set(Result(catching: body))
                done.resume()
            }
        }

        thread?.join()
        return try outcome.take()
    }

    /// Blocks the calling thread until a task has run `body`.
    static func wait<Value: Sendable>(for body: @escaping @Sendable () async throws -> Value) throws -> Value {
        let outcome = Outcome<Value>()
        Task {
            do { outcome.set(.success(try await body())) } catch { outcome.set(.failure(error)) }
        }
        return try outcome.take()
    }
}

/// Hands one result from one thread to another. `@unchecked Sendable`: `isSet` protects it.
private final class Outcome<Value>: @unchecked Sendable {
    private let isSet = ConditionLock(value: false)
    private var result: Result<Value, any Error>?

    func set(_ new: Result<Value, any Error>) {
        isSet.lock()
        result = new
        isSet.unlock(withValue: true)
    }

    /// Waits for the result, and keeps no reference to it.
    func take() throws -> Value {
        isSet.lock(whenValue: true)
        defer { isSet.unlock() }
        return try result.take().unsafelyUnwrapped.get()
    }
}
