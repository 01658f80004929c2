import MartletPeers
import MartletStateMachine
import MartletTransport
import MartletWatch
import MartletWire
import NIOCore
import Synchronization

/// The metrics of one part of the server. Any thread.
protocol MetricsSection: Sendable {
    func add(to page: inout MetricsPage)
}

/// Makes the page of metrics. Metrics that also exist in etcd use etcd's names. Source:
/// docs/internals/etcd-behaviour.md, section 10.
///
/// Any thread.
final class MetricsCollector: Sendable {
    private let sections: [any MetricsSection]
    private let transport: TransportMetrics
    private let retained: RetainedCounters
    private let sources = Mutex<Sources?>(nil)
    private let requests = Mutex(Requests())

    private struct Sources: Sendable {
        let servers: [GRPCServer]
        /// One for each event loop.
        let watches: [@Sendable () -> EventLoopFuture<WatchCounters>]
    }

    /// The requests for a page. A request that arrives while a page is made waits for the next page, because the
    /// current one can lack newer numbers. All waiting requests share a page.
    private struct Requests {
        /// The task that makes pages while requests wait; nil while no request waits.
        var collecting: Task<Void, Never>?
        var waiting: [@Sendable (ByteBuffer) -> Void] = []
    }

    init(
        configuration: ServerConfiguration, stateMachine: StateMachine, peers: PeerNetwork, status: MemberStatus,
        metrics: ServerMetrics, logQueue: LogQueue, retained: RetainedCounters
    ) {
        self.retained = retained
        let member = stateMachine.identity.memberID
        sections = [
            MemberMetrics(
                member: member, status: status,
                alarms: ActiveAlarms(stateMachine: stateMachine, disks: status.disks), lessor: stateMachine.lessor,
                auth: stateMachine.auth,
                metrics: metrics, logQueue: logQueue, quotaBytes: configuration.quotaBytes,
                version: ClusterVersion(stateMachine: stateMachine), featureGates: configuration.featureGates),
            StoreMetrics(
                store: stateMachine.store, operations: stateMachine.operations, disks: status.disks, metrics: metrics),
            PeerMetrics(member: member, network: peers, raft: status.raft), metrics.clientCertificates,
        ]

        transport = TransportMetrics(
            waitingBytes: status.writes.waitingBytes, isExtensive: configuration.metricsLevel == .extensive)
    }

    /// Sets the sources of the transport's and the watch hubs' numbers. Called once, when the server runs.
    func adopt(servers: [GRPCServer], watches: [@Sendable () -> EventLoopFuture<WatchCounters>]) {
        sources.withLock { $0 = Sources(servers: servers, watches: watches) }
    }

    /// Makes a page that includes everything counted before this call, and passes it to `deliver` on any thread. Only
    /// one page is made at a time.
    func collect(_ deliver: @escaping @Sendable (ByteBuffer) -> Void) {
        requests.withLock { requests in
            requests.waiting.append(deliver)
            guard requests.collecting == nil else { return }
            requests.collecting = Task {
                while let waiting = takeWaiting() {
                    let page = ByteBuffer(string: await makePage())
                    for deliver in waiting { deliver(page) }
                }
            }
        }
    }

    /// Makes a page that nobody has asked for, so that `RetainedCounters` has the counts of this moment.
    func refresh() async { await withCheckedContinuation { done in collect { _ in done.resume() } } }

    /// Waits for the page that is being made. There must be no new requests meanwhile.
    func finish() async {
        await requests.withLock { $0.collecting }?.value
        // The sources refer to the event loops' services, which refer to this object.
        sources.withLock { $0 = nil }
    }

    /// Takes the requests for the next page. Returns nil and ends the collection if there are none.
    private func takeWaiting() -> [@Sendable (ByteBuffer) -> Void]? {
        requests.withLock { requests in
            let waiting = requests.waiting
            requests.waiting = []
            if waiting.isEmpty { requests.collecting = nil }
            return waiting.isEmpty ? nil : waiting
        }
    }

    private func makePage() async -> String {
        let sources = sources.withLock { $0 }
        var counters = ServerCounters(methodCount: MartletWire.RPCMethod.table.count)
        var watch = WatchCounters()
        var clientBytes = 0

        if let sources {
            for server in sources.servers {
                counters.add(await server.counters())
                clientBytes += server.clientBytes
            }
            for counters in sources.watches {
                if let counters = try? await counters().get() { watch.add(counters) }
            }
        }

        var page = MetricsPage()
        for section in sections { section.add(to: &page) }
        addWatch(watch, to: &page)
        transport.add(counters, clientBytes: clientBytes, to: &page)
        ProcessNumbers.current().add(to: &page)
        return retained.continuing(page).text
    }

    private func addWatch(_ watch: WatchCounters, to page: inout MetricsPage) {
        page.gauge("etcd_debugging_mvcc_watch_stream_total", "Open watch streams.", watch.streams)
        page.gauge("etcd_debugging_mvcc_watcher_total", "Watchers.", watch.watchers)
        page.gauge("etcd_debugging_mvcc_slow_watcher_total", "Watchers that lag.", watch.slowWatchers)
        page.gauge(
            "etcd_debugging_mvcc_pending_events_total", "Revisions lagging watchers have to go through.",
            Double(watch.pendingRevisions))
        page.counter("etcd_debugging_mvcc_events_total", "Events sent to watchers.", Int(watch.eventsSent))
    }
}

extension WatchCounters {
    mutating func add(_ other: WatchCounters) {
        streams += other.streams
        watchers += other.watchers
        slowWatchers += other.slowWatchers
        pendingRevisions += other.pendingRevisions
        eventsSent += other.eventsSent
        responsesSent += other.responsesSent
        historyScans += other.historyScans
    }
}
