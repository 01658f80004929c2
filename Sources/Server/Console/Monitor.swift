package import MartletDiagnosis
package import MartletPrimitives
package import NIOCore
import Synchronization

/// The member that a `Monitor` watches. Any thread may call it. Its futures belong to the given loop and never fail.
package protocol MonitoredMember: Sendable {
    /// Seconds since 1970.
    var wallTime: Double { get }
    func counters() -> MemberCounters
    /// Lets the member's `WorkloadMeter` count the writes since the last call.
    func sampleWrites()
    /// The figures of this moment. `Monitor` adds those from its history.
    func report(on loop: any EventLoop) -> EventLoopFuture<MemberReport>
    func takeLoopFigures(on loop: any EventLoop) -> EventLoopFuture<[LoopFigures]>
    func watchedKeys(on loop: any EventLoop) -> EventLoopFuture<[(key: Bytes, watchers: Int)]>
    /// Returns the list of members, without asking them for reports.
    func membership() -> ClusterReport
    /// Asks another member for its report. The result is nil if it does not respond, and empty if it has no console.
    func ask(_ id: String, on loop: any EventLoop) -> EventLoopFuture<Bytes?>
}

/// Keeps a member's history, and gathers the reports of its cluster on demand. Any thread may call it.
package final class Monitor: Sendable {
    /// An idle member wakes the other event loops only once in this many samples.
    private static let idleSamplesMax = 12

    /// Owner: `loop`.
    private struct State {
        var timer: RepeatedTask?
        var idleSamples = 0
        /// The work in progress. Callers share it, so their number does not multiply the calls to peers.
        var sample: EventLoopFuture<Void>?
        var member: EventLoopFuture<MemberReport>?
        var cluster: EventLoopFuture<ClusterReport>?
    }

    let source: any MonitoredMember
    let history: Mutex<History>
    /// The `KeyRequest`s on all event loops.
    let keyRequests = Mutex(KeyRequestSlots())
    private let signal: ActivitySignal
    private let loop: any EventLoop
    private let state: NIOLoopBoundBox<State>

    package init(_ source: any MonitoredMember, signal: ActivitySignal, on loop: any EventLoop) {
        self.source = source
        self.signal = signal
        self.loop = loop
        history = Mutex(History(source.counters()))
        state = .makeBoxSendingValue(State(), eventLoop: loop)
    }

    package func start() {
        let interval = TimeAmount.seconds(Int64(History.intervalSeconds))
        loop.execute { [self] in
            state.value.timer = loop.scheduleRepeatedTask(initialDelay: interval, delay: interval) { _ in self.sample()
            }
        }
    }

    /// Stops the sampling, and waits for the work in progress. There must be no new requests meanwhile.
    package func stop() -> EventLoopFuture<Void> {
        loop.flatSubmit { [self] in
            state.value.timer.take()?.cancel()
            let work = [state.value.sample, state.value.member?.map { _ in }, state.value.cluster?.map { _ in }]
            return .andAllComplete(work.compactMap { $0 }, on: loop)
        }
    }

    private func sample() {
        source.sampleWrites()

        let counters = source.counters()
        let isActive =
            signal.isSet.exchange(false, ordering: .relaxed)
            || history.withLock { $0.lastRevision } != counters.revision
        state.value.idleSamples = isActive ? 0 : (state.value.idleSamples + 1) % Self.idleSamplesMax

        guard state.value.idleSamples == 0 else { return history.withLock { $0.addSample(counters) } }
        state.value.sample = collect().map { [self] in history.withLock { $0.addSample(source.counters()) } }
    }

    private func collect() -> EventLoopFuture<Void> {
        source.takeLoopFigures(on: loop).map { [self] figures in history.withLock { $0.add(figures) } }
    }

    /// The report of this member.
    package func member() -> EventLoopFuture<MemberReport> {
        loop.flatSubmit { [self] in
            if let running = state.value.member { return running }

            let result = collect().flatMap { self.source.report(on: self.loop) }.map { [self] report in
                var report = report
                history.withLock { $0.complete(&report, source.counters()) }
                return report
            }

            state.value.member = result
            result.whenComplete { _ in self.state.value.member = nil }
            return result
        }
    }

    /// The reports of all members.
    func cluster() -> EventLoopFuture<ClusterReport> {
        loop.flatSubmit { [self] in
            if let running = state.value.cluster { return running }

            let cluster = source.membership()
            let observations = cluster.members.map { observe($0, isOwn: $0.id == cluster.observer) }
            let result = EventLoopFuture.whenAllSucceed(observations, on: loop).map { members in
                var cluster = cluster
                cluster.members = members.sorted { $0.name < $1.name }
                return cluster
            }

            state.value.cluster = result
            result.whenComplete { _ in self.state.value.cluster = nil }
            return result
        }
    }

    private func observe(_ member: ObservedMember, isOwn: Bool) -> EventLoopFuture<ObservedMember> {
        let asked = source.wallTime
        let response = isOwn ? self.member().map { Bytes($0.json) } : source.ask(member.id, on: loop)
        return response.map { [source] bytes in
            var member = member
            member.responds = bytes != nil
            member.report = bytes.flatMap { try? MemberReport(json: $0.array) }
            if let time = member.report?.time { member.compareClock(time, asked: asked, responded: source.wallTime) }
            return member
        }
    }
}
