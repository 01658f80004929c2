import Synchronization

/// A request and its response, as a report shows them.
package struct Exchange: Sendable, Equatable {
    package let request: String
    package let response: String
}

/// The most recent calls of a case. They are formatted only if the case fails. Any task may use it.
final class Transcript: Sendable {
    typealias Text = @Sendable () -> String

    /// The transcript of the running case; nil in a background load, whose calls would hide those that are checked.
    @TaskLocal static var current: Transcript?

    private struct Entry {
        let number: Int
        let task = Transcript.currentTask
        let request: Text
        let response: Text

        var exchange: Exchange { Exchange(request: request(), response: response()) }
    }

    private struct State {
        var count = 0
        var entries: [Entry] = []
        var lastError: Entry?
    }

    private static let keptMax = 64
    private static let shownMax = 3
    private static var currentTask: Int? { withUnsafeCurrentTask { $0?.hashValue } }

    private let state = Mutex(State())

    /// The last calls of the current task, or those of all tasks if it has made none recently.
    var lastCalls: [Exchange] {
        let all = state.withLock { $0.entries }
        let own = all.filter { $0.task == Self.currentTask }
        return (own.isEmpty ? all : own).suffix(Self.shownMax).map(\.exchange)
    }

    /// The last call that returned an error.
    var lastError: Exchange? { state.withLock { $0.lastError }?.exchange }

    /// Adds an entry, and returns its number. A call is recorded before it is sent, in case it never returns, and that
    /// entry is replaced afterwards.
    @discardableResult
    func record(
        _ request: @escaping Text, response: @escaping Text = { "none" }, isError: Bool = false, replacing: Int? = nil
    ) -> Int {
        state.withLock { state in
            if let replacing, let index = state.entries.lastIndex(where: { $0.number == replacing }) {
                state.entries.remove(at: index)
            }
            if state.entries.count == Self.keptMax { state.entries.removeFirst() }

            state.count += 1
            let entry = Entry(number: state.count, request: request, response: response)
            state.entries.append(entry)
            if isError { state.lastError = entry }
            return entry.number
        }
    }

    /// Runs a call, and records it in the current transcript.
    static func recording<Response: Sendable, Failure: Error>(
        _ request: @escaping Text, describe: @escaping @Sendable (Response) -> String,
        _ call: () async throws(Failure) -> Response
    ) async throws(Failure) -> Response {
        let pending = current?.record(request)
        do throws(Failure) {
            let response = try await call()
            current?.record(request, response: { describe(response) }, replacing: pending)
            return response
        } catch {
            current?.record(request, response: { "\(error)" }, isError: !Task.isCancelled, replacing: pending)
            throw error
        }
    }
}
