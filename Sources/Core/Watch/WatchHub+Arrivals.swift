/// The new watchers that start far back, during one interval.
struct Arrivals {
    /// Called when an interval begins; nil if the hub gathers no watchers.
    var beginInterval: (() -> Void)?
    var isInInterval = false
    /// The number of further watchers that are served at once in this interval.
    var promptLeft = 0
    /// The watchers that wait for the end of the interval. Some may have been closed since.
    var gathered: [Watcher] = []
}

/// After a restart, thousands of watchers resume within seconds, but one after another. A hub that served each at once
/// would read the history again for each. So it serves the first few at once, and the others in groups.
extension WatchHub {
    private static let promptWatchersMax = 4
    /// A watcher that is at most this many revisions behind costs little, and never waits.
    private static let promptRevisionsMax: Int64 = 100

    /// Makes the hub gather watchers. After each call of `beginInterval`, the owner must call `endArrivalInterval`
    /// once, a short time later.
    package func gatherArrivals(beginInterval: @escaping () -> Void) { arrivals.beginInterval = beginInterval }

    /// Begins to serve the gathered watchers. If there are any, more are likely to come, and the next interval begins.
    package func endArrivalInterval() {
        let gathered = exchange(&arrivals.gathered, with: [])
        for watcher in gathered where watcher.state == .gathered { enqueueIfWritable(watcher) }

        arrivals.isInInterval = !gathered.isEmpty
        if arrivals.isInInterval { arrivals.beginInterval?() }
        scheduleIfNeeded()
    }

    /// Makes a new lagging watcher wait for others, if many are arriving.
    func noteArrival(of watcher: Watcher) {
        let isFarBehind = position - watcher.next > Self.promptRevisionsMax
        guard isFarBehind, watcher.state == .queued, let beginInterval = arrivals.beginInterval else { return }

        if !arrivals.isInInterval {
            arrivals.isInInterval = true
            arrivals.promptLeft = Self.promptWatchersMax
            beginInterval()
        }

        if arrivals.promptLeft > 0 {
            arrivals.promptLeft -= 1
        } else {
            lagging.take(watcher)
            watcher.state = .gathered
            arrivals.gathered.append(watcher)
        }
    }
}
