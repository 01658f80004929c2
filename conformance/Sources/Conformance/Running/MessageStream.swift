package import MartletTransport
import Synchronization

/// A streaming call whose responses are read in the background, so that a case can wait for a response, or for silence,
/// with a time limit. Any task may use it.
package final class MessageStream: Sendable {
    /// The next event of a stream.
    package enum Item: Sendable {
        case message([UInt8])
        /// The call has ended with this status. No item follows.
        case end(RPCStatus)
    }

    private struct State {
        var items: [Item] = []
        var taken = 0
        var outcome: RPCStatus?
    }

    package let stream: RPCStream
    private let state = Mutex(State())
    private let reader = Mutex<Task<Void, Never>?>(nil)

    /// Starts reading `stream`.
    package init(_ stream: RPCStream) {
        self.stream = stream
        let task = Task { [weak self] in
            while true {
                do throws(RPCStatus) {
                    guard let message = try await stream.next() else {
                        self?.append(.end(.ok))
                        return
                    }
                    guard let self else { return }
                    self.append(.message(message))
                } catch {
                    self?.append(.end(error))
                    return
                }
            }
        }
        reader.withLock { $0 = task }
    }

    private func append(_ item: Item) {
        state.withLock { state in
            state.items.append(item)
            if case .end(let status) = item { state.outcome = status }
        }
    }

    /// The next item; nil after `limit` or if the task was cancelled. Once the call has ended, always returns `.end`.
    package func next(within limit: Duration) async -> Item? {
        let deadline = ContinuousClock.now + limit
        while true {
            if let item = pop() { return item }
            if ContinuousClock.now >= deadline || Task.isCancelled { return nil }
            try? await Task.sleep(for: .milliseconds(1))
        }
    }

    private func pop() -> Item? {
        state.withLock { state in
            guard state.taken < state.items.count else { return state.outcome.map { .end($0) } }
            defer {
                state.taken += 1
                if state.taken > 1024 {
                    state.items.removeFirst(state.taken)
                    state.taken = 0
                }
            }
            return state.items[state.taken]
        }
    }

    package func send(_ message: [UInt8]) async throws(RPCStatus) { try await stream.send(message) }

    /// Ends the client's side of the stream.
    package func finish() { stream.finishSending() }

    /// Ends the call.
    package func cancel() {
        stream.cancel()
        reader.withLock { $0 }?.cancel()
    }
}
