import DequeModule
package import NIOCore

/// Runs the slices of long work on an event loop, and lets the loop read its sockets between them.
///
/// `EventLoop.execute` cannot do that: SwiftNIO polls sockets only when no task is ready, so a task that submits its
/// own continuation stops all clients of the loop. Owner: the event loop.
package final class LongWork {
    /// The pause between two rounds. No slice is ready during it, so the loop polls its sockets.
    private static let pause = TimeAmount.microseconds(20)
    /// The length of a round. Short slices run one after another until it is over.
    private static let round = TimeAmount.milliseconds(1)

    private let eventLoop: any EventLoop
    private var slices = Deque<() -> Void>()
    private var isScheduled = false

    package init(eventLoop: any EventLoop) { self.eventLoop = eventLoop }

    /// Runs a slice soon, after those that were added before.
    package func add(_ slice: @escaping () -> Void) {
        slices.append(slice)
        if !isScheduled { schedule() }
    }

    private func schedule() {
        isScheduled = true
        let loop = eventLoop.assumeIsolated()
        // The pause begins after the tasks that the last round has submitted, such as writes to sockets.
        loop.execute { loop.scheduleTask(in: Self.pause) { self.runRound() } }
    }

    private func runRound() {
        let end = NIODeadline.now() + Self.round
        for _ in 0..<slices.count {
            slices.removeFirst()()
            if NIODeadline.now() > end { break }
        }
        if slices.isEmpty { isScheduled = false } else { schedule() }
    }
}
