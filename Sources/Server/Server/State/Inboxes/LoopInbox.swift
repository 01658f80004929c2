import MartletPrimitives
package import MartletStateMachine
package import NIOCore
import Synchronization

/// The inbox of an event loop: results of requests, completed reads, and new revisions. Other threads fill it. The loop
/// is woken once for everything that arrives while it is busy.
package final class LoopInbox: Sendable {
    package struct Content {
        package var outcomes: [Applied] = []
        package var refusals: [(id: UInt64, error: RequestError)] = []
        /// Reads whose index has been applied.
        package var reads: [UInt64] = []
        /// The newest published revision; 0 if it has not changed.
        package var revision: Int64 = 0
        /// The revision up to which compactions have removed old versions; 0 if it has not changed.
        package var sweptRevision: Int64 = 0
        /// True if the leader has changed or is lost, or if the member has begun to refuse its clients.
        package var hasMemberNews = false
        /// The IDs of the `ReadJob`s that have ended.
        package var finishedReads: [UInt64] = []
        package var jobs: [@Sendable () -> Void] = []

        var isEmpty: Bool {
            outcomes.isEmpty && refusals.isEmpty && reads.isEmpty && revision == 0 && sweptRevision == 0
                && !hasMemberNews && finishedReads.isEmpty && jobs.isEmpty
        }
    }

    private struct State {
        var content = Content()
        var isScheduled = false
        var wantsRevisions = false
    }

    package let eventLoop: any EventLoop
    private let state = Mutex(State())
    // Handles new content; only the loop uses it. The default drops the content, because no client exists yet.
    nonisolated(unsafe) private var onContent: (LoopInbox) -> Void = { _ = $0.take() }

    package init(eventLoop: any EventLoop) { self.eventLoop = eventLoop }

    /// Sets the action of the loop for new content. Called once, on the loop.
    package func whenFilled(_ action: @escaping () -> Void) { onContent = { _ in action() } }

    /// Sets whether the loop is told of new revisions. It must then read the store's current one itself.
    func setWantsRevisions(_ wants: Bool) { state.withLock { $0.wantsRevisions = wants } }

    /// Adds to the inbox and wakes the loop unless it has been woken already. Any thread.
    ///
    /// - Parameter revision: a newly published revision, or 0.
    package func deliver(revision: Int64 = 0, _ add: (inout Content) -> Void) {
        let wake = state.withLock { state in
            if revision > 0, state.wantsRevisions { state.content.revision = revision }
            add(&state.content)
            if state.isScheduled || state.content.isEmpty { return false }
            state.isScheduled = true
            return true
        }
        if wake { eventLoop.execute { self.onContent(self) } }
    }

    /// Removes and returns all content. Only the loop may call this.
    package func take() -> Content {
        state.withLock { state in
            state.isScheduled = false
            let content = state.content
            state.content = Content()
            return content
        }
    }
}
