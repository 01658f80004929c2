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
        /// The number of elements at the start of `items` that `next` has already returned.
        var taken = 0
        var outcome: RPCStatus?
        /// The first request, beside which the transcript shows the responses.
        var firstRequest: [UInt8]?
        /// The transcript's entry for that request, until it has a response.
        var pendingEntry: Int?
    }

    private let stream: RPCStream
    private let method: Method
    private let connection: Connection
    private let state = Mutex(State())
    private let reader = Mutex<Task<Void, Never>?>(nil)

    init(_ stream: RPCStream, _ method: Method, on connection: Connection) {
        self.stream = stream
        self.method = method
        self.connection = connection
    }

    /// Starts reading the responses. Call it only once.
    func resume() {
        let task = Task { [weak self, stream] in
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
            if let item = pop() {
                record(item)
                return item
            }

            if ContinuousClock.now >= deadline || Task.isCancelled {
                // A shorter wait is a poll or expects silence, so its timeout does not belong in the transcript.
                if limit > .seconds(2) { record(nil) }
                return nil
            }
            try? await Task.sleep(for: .milliseconds(1))
        }
    }

    private func record(_ item: Item?) {
        let request = state.withLock { $0.firstRequest } ?? []
        let pending = state.withLock { $0.pendingEntry.take() }
        let text: Transcript.Text = { [method] in
            if pending != nil { return method.describe(request: request) }
            return method.describe(request: request) + " (sent earlier)"
        }

        switch item {
        case nil: Transcript.current?.record(text, replacing: pending)
        case .message(let bytes):
            connection.requestGuard.observe(method, request: .protobuf(request), response: .protobuf(bytes))
            Transcript.current?.record(
                text, response: { [method] in method.describe(response: bytes) }, replacing: pending)
        case .end(let status):
            Transcript.current?.record(
                text, response: { "end of stream, \(status)" }, isError: true, replacing: pending)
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

    package func send(_ message: [UInt8]) async throws(RPCStatus) {
        try await connection.admit(method, message)

        let entry = Transcript.current?.record({ [method] in method.describe(request: message) })
        state.withLock { state in
            guard state.firstRequest == nil else { return }
            state.firstRequest = message
            state.pendingEntry = entry
        }
        try await stream.send(message)
    }

    /// Ends the client's side of the stream.
    package func finish() { stream.finishSending() }

    /// Ends the call.
    package func cancel() {
        stream.cancel()
        reader.withLock { $0 }?.cancel()
    }
}
