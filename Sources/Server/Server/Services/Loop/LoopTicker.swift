import NIOCore

/// Calls the timers of an event loop: often while the loop has work, and seldom while it is idle. Owner: the event loop.
final class LoopTicker {
    private let eventLoop: any EventLoop
    private let interval: TimeAmount
    private var hadWork = false
    /// The long timer of an idle loop; nil while ticks come at their usual interval.
    private var rest: Scheduled<Void>?
    private var timer: Scheduled<Void>?
    private weak var loop: ClientLoop?

    init(eventLoop: any EventLoop, interval: TimeAmount) {
        self.eventLoop = eventLoop
        self.interval = interval
    }

    /// Begins to call `ClientLoop.tick`. The pending timer keeps the loop's services alive until `stop`.
    func start(_ loop: ClientLoop) {
        self.loop = loop
        schedule(loop, in: interval)
    }

    /// Ends the ticks for good.
    func stop() {
        timer.take()?.cancel()
        (rest, loop) = (nil, nil)
    }

    /// Notes work that may need a timer. An idle loop returns to the usual tick interval.
    func noteWork() {
        hadWork = true
        guard let timer = rest.take(), let loop else { return }
        timer.cancel()
        schedule(loop, in: interval)
    }

    @discardableResult
    private func schedule(_ loop: ClientLoop, in time: TimeAmount) -> Scheduled<Void> {
        let next = eventLoop.assumeIsolated().scheduleTask(in: time) { [self] in
            rest = nil
            let time = loop.tick()
            if hadWork || time <= interval { schedule(loop, in: interval) } else { rest = schedule(loop, in: time) }
            hadWork = false
        }
        timer = next
        return next
    }
}
