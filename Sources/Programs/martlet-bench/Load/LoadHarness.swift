import MartletClient
import MartletToolSupport
import MartletTransportSecurity
import NIOCore
import NIOPosix

/// The server of a benchmark, and the connections to it.
struct BenchTarget: Sendable {
    /// Connections are assigned to these endpoints round-robin.
    var endpoints: [Endpoint]
    var tls: TLSConfiguration?
    /// Number of connections.
    var connections: Int = 10
    /// The number of event loops of the load generator. One loop makes more than 100,000 calls per second. A second
    /// loop would take CPU time from a server on the same machine.
    var loops: Int = 1
    /// The server's processes, for CPU time and memory; empty for a server on another machine.
    var serverPIDs: [Int32] = []
    var progress = Progress.none

    /// The usage of the server's processes; nil without processes.
    func serverUsage() -> ProcessUsage? { ProcessUsage(pids: serverPIDs) }
}

/// The event loops and connections of a benchmark, from the warm-up to the end.
final class LoadHarness: Sendable {
    let target: BenchTarget
    private let group: MultiThreadedEventLoopGroup
    private let loops: [(eventLoop: any EventLoop, connections: [LoadConnection])]

    /// Connects to the target. Throws the reason when a connection cannot be made.
    init(_ target: BenchTarget) async throws(CommandError) {
        self.target = target
        let loopCount = max(1, min(target.loops, target.connections))
        group = MultiThreadedEventLoopGroup(numberOfThreads: loopCount)

        let eventLoops = Array(group.makeIterator())
        var connections: [[LoadConnection]] = eventLoops.map { _ in [] }
        for index in 0..<max(1, target.connections) {
            let endpoint = target.endpoints[index % target.endpoints.count]
            let connection = try await LoadConnection.connect(
                endpoint, tls: target.tls, eventLoop: eventLoops[index % loopCount])
            connections[index % loopCount].append(connection)
        }
        loops = Array(zip(eventLoops, connections)).map { ($0.0, $0.1) }
    }

    /// The parameters that every workload has, for the report.
    func parameters(_ settings: LoadSettings) -> [(name: String, value: String)] {
        let rate = settings.rate > 0 ? [("rate", fixedPoint(settings.rate, 0))] : []
        return [
            ("conns", "\(target.connections)"), ("clients", "\(settings.clients)"), ("loops", "\(target.loops)"),
        ] + rate
    }

    /// Number of event loops. A workload has one source for each.
    var loopCount: Int { loops.count }

    /// Runs a plan. Its `total` and `rate` apply to all loops together.
    func run(
        _ plan: LoadPlan, title: String, _ makeSource: @escaping @Sendable (_ loop: Int) -> any LoadSource
    ) async throws(CommandError) -> LoadResult {
        let progress = target.progress
        progress.begin(title, total: plan.total, duration: plan.duration)
        defer { progress.end() }

        let futures = loops.enumerated().map { index, loop in
            var share = plan
            share.rate = plan.rate / Double(loops.count)
            share.total = plan.total.map { $0 / loops.count + (index < $0 % loops.count ? 1 : 0) }
            let eventLoop = loop.eventLoop
            let connections = loop.connections
            let plan = share

            return eventLoop.flatSubmit {
                LoadLoop(
                    eventLoop: eventLoop, connections: connections, source: makeSource(index), plan: plan,
                    onProgress: { progress.advance($0) }
                ).start()
            }
        }

        var result = LoadResult()
        do {
            for future in futures { result.merge(try await future.get()) }
        } catch { throw .failure("the benchmark was aborted: \(error)") }
        return result
    }

    /// Makes one value on each event loop, for use on that loop.
    func makeOnLoops<Value>(
        _ make: @escaping @Sendable (_ loop: Int) -> Value
    ) async throws(CommandError) -> [NIOLoopBound<Value>] {
        var values: [NIOLoopBound<Value>] = []
        for (index, loop) in loops.enumerated() {
            let eventLoop = loop.eventLoop
            let value = try? await eventLoop.submit { NIOLoopBound(make(index), eventLoop: eventLoop) }.get()
            guard let value else { throw .failure("an event loop has stopped") }
            values.append(value)
        }
        return values
    }

    /// The connection for stream number `index`. Streams are spread evenly.
    func connection(forStream index: Int) -> LoadConnection {
        let loop = loops[index % loops.count]
        return loop.connections[index / loops.count % loop.connections.count]
    }

    /// Closes all connections and stops the loops.
    func close() async {
        for loop in loops {
            for connection in loop.connections { await connection.close() }
        }
        try? await group.shutdownGracefully()
    }
}
