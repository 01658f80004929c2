import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletWatch

/// A watch client. It watches a range until the run ends, on one stream after the other.
struct Watcher {
    let index: Int
    var random: PRNG
    var checker: WatchChecker?
    var member = 0
    var incarnation = 0
    var stream: WatchStream?
    var sink: SimulatedSink?
    /// Number of events that earlier watches received.
    var receivedBefore = 0

    var received: Int { receivedBefore + (checker?.received ?? 0) }

    init(index: Int, random: PRNG) {
        self.index = index
        self.random = random
    }
}

/// The watch clients. Each resumes its watch at any member that is up.
extension Simulation {
    func wakeWatcher(_ index: Int) throws(Violation) {
        if isUnwatchable(machines[watchers[index].member]) { close(index) }
        // A member that does not know of its removal gets no new events.
        if phase == .convergence, !isMember(machines[watchers[index].member]) { close(index) }

        if watchers[index].stream == nil { open(index) } else { try use(index) }
        let pause = phase == .convergence ? time(1_000_000..<20_000_000) : time(1_000_000..<120_000_000)
        queue.add(.watcher(index), at: now + pause)
    }

    /// True if the member's state is wrong. Its events cannot be checked, and it ends its watches when it learns of the
    /// alarm.
    private func isUnwatchable(_ machine: Machine) -> Bool {
        machine.wrongSince != nil || machine.driver?.isCorrupt == true
    }

    private func open(_ index: Int) {
        let running = machines.filter {
            $0.status == .running && $0.acceptsClients && (phase == .safety || isMember($0)) && !isUnwatchable($0)
        }
        guard !running.isEmpty else { return }
        let machine = running[watchers[index].random.next(in: 0..<running.count)]
        guard let watches = machine.simulatedWatches else { return }

        if watchers[index].checker == nil {
            let number = watchers[index].random.next(in: 0..<options.keyCount)
            let ranges = [
                Client.pods, Client.events, KeyRange(prefix: "/registry/"), KeyRange(key: Client.key(number)),
            ]
            let start = max(2, history.model.revision - Int64(watchers[index].random.next(in: 0..<4)))
            watchers[index].checker = WatchChecker(
                range: ranges[watchers[index].random.next(in: 0..<ranges.count)],
                wantsPrevious: options.bug == .dropPrevious || watchers[index].random.chance(oneIn: 2), start: start)
        }

        guard let checker = watchers[index].checker else { return }
        let sink = SimulatedSink(bug: options.bug)
        if watchers[index].random.chance(oneIn: 3) { sink.highMark = watchers[index].random.next(in: 100..<4000) }
        counters.watchResumes += 1
        trace.note(.resumeWatch, time: now, member: machine.index, UInt64(index), UInt64(checker.next))

        watchers[index].stream = watches.open(
            checker.range, from: checker.next, wantsPrevious: checker.wantsPrevious, sink: sink)
        watchers[index].sink = sink
        watchers[index].member = machine.index
        watchers[index].incarnation = machine.incarnation
        schedule(machine)
    }

    /// Reads responses from the watcher's stream. Sometimes also requests progress, or closes the stream.
    private func use(_ index: Int) throws(Violation) {
        let machine = machines[watchers[index].member]
        guard let stream = watchers[index].stream, let sink = watchers[index].sink else { return }

        let isCalm = phase != .safety
        let slow = options.bug == .earlyProgress && watchers[index].random.chance(oneIn: 2)
        let readsNow = !slow && (isCalm || !watchers[index].random.chance(oneIn: 4))
        if readsNow {
            try receive(index, isCalm ? .max : watchers[index].random.next(in: 1..<20))
        }

        // The response that was just read may have ended the watch.
        guard watchers[index].stream != nil, machine.status == .running else { return }
        if sink.isWritable { stream.becameWritable() }

        if watchers[index].random.chance(oneIn: 5) {
            if options.bug == .earlyProgress, let store = machine.driver?.core.store {
                sink.forge(progress: store.currentRevision)
            } else {
                machine.simulatedWatches?.catchUp()
                _ = stream.requestProgress()
            }
        }

        if !isCalm, watchers[index].random.chance(oneIn: 60) {
            close(index)
        }
        schedule(machine)
    }

    /// Closes the client's stream. Unread responses are lost.
    private func close(_ index: Int) {
        watchers[index].stream?.close()
        watchers[index].stream = nil
        watchers[index].sink = nil
    }

    private func receive(_ index: Int, _ count: Int) throws(Violation) {
        guard let sink = watchers[index].sink, var checker = watchers[index].checker else { return }
        if sink.isBroken { throw Violation("watch", "a response cannot be decoded") }

        for delivery in sink.read(count) {
            if delivery.canceled {
                guard delivery.compactRevision > 0 else {
                    throw Violation("watch", "a watch is canceled: \(delivery.reason)")
                }
                try checker.compacted(at: delivery.compactRevision, in: history)
                counters.watchCompactions += 1
                // Like a real client, the watcher starts again from a recent revision.
                watchers[index].receivedBefore += checker.received
                watchers[index].checker = nil
                close(index)
                return
            }

            if delivery.created { continue }
            if delivery.events.isEmpty {
                try checker.progress(revision: delivery.revision, in: history)
                counters.progressReplies += 1
                trace.note(
                    .progress, time: now, member: watchers[index].member, UInt64(index), UInt64(delivery.revision))
            } else {
                try checker.receive(delivery.events, headerRevision: delivery.revision, in: history)
                trace.note(
                    .watch, time: now, member: watchers[index].member, UInt64(index), UInt64(delivery.revision),
                    UInt64(delivery.events.count))
            }
        }

        watchers[index].checker = checker
    }

    /// Ends the streams of a member whose process is gone.
    func breakWatches(at machine: Machine) {
        for index in watchers.indices where watchers[index].stream != nil && watchers[index].member == machine.index {
            watchers[index].stream?.close()
            watchers[index].stream = nil
            watchers[index].sink = nil
        }
    }

    /// True if every watcher has received all its events.
    func watchersAreDone() -> Bool {
        watchers.allSatisfy { watcher in
            guard let checker = watcher.checker else { return true }
            return watcher.stream != nil && watcher.sink?.isEmpty == true
                && history.model.changes(in: checker.range, from: checker.next, through: history.model.revision).isEmpty
        }
    }
}
