import MartletClient
import MartletPrimitives
import MartletServerProcesses
import MartletToolSupport
import NIOCore

/// A figure of a comparison.
struct CompareMetric: Sendable, Hashable {
    var name: String
    var unit: String
    var isBetterLower: Bool
}

/// The context of a workload: the server and the scale.
struct CompareContext {
    var server: ServerProcess
    /// The factor for sizes and times: 1 for a real measurement, less for a quick test.
    var scale: Double
    var progress: Progress
    /// The objects of the Kubernetes workload; nil for synthetic values.
    var samples: SampleObjects?

    func target(connections: Int) -> BenchTarget {
        var target = BenchTarget(endpoints: [Endpoint(server.settings.clientURL)!])
        target.connections = connections
        target.serverPIDs = [server.pid]
        target.progress = progress
        return target
    }

    func scaled(_ count: Int) -> Int { max(1, Int(Double(count) * scale)) }

    /// The settings of a workload. Times and counts are scaled.
    func settings(
        clients: Int, seconds: Double, keys: Int = 100_000, valueBytes: Int = 256,
        rate: Double = 0, isSerializable: Bool = false, warmUpSeconds: Double = 1
    ) -> LoadSettings {
        var settings = LoadSettings()
        settings.clients = clients
        settings.duration = .nanoseconds(Int64(max(1, seconds * scale) * 1e9))
        settings.warmUp = .nanoseconds(Int64(warmUpSeconds * min(1, scale) * 1e9))
        settings.keyCount = scaled(keys)
        settings.valueBytes = valueBytes
        settings.rate = rate
        settings.isSerializable = isSerializable
        return settings
    }
}

/// The table of workloads.
enum CompareWorkloads {
    static let throughput = CompareMetric(name: "throughput", unit: "calls/s", isBetterLower: false)
    static let p50 = CompareMetric(name: "p50", unit: "ms", isBetterLower: true)
    static let p99 = CompareMetric(name: "p99", unit: "ms", isBetterLower: true)
    static let cpuPerCall = CompareMetric(name: "server CPU per call", unit: "us", isBetterLower: true)
    static let firstRead = CompareMetric(name: "time to the first read", unit: "s", isBetterLower: true)
    static let resident = CompareMetric(name: "RSS", unit: "MB", isBetterLower: true)
    static let anonymous = CompareMetric(name: "anonymous memory", unit: "MB", isBetterLower: true)

    static let all = others + BulkKeyOperation.allCases.map(workload)

    private static let others: [CompareWorkload<CompareContext>] = [
        simple("put-10x100", "put, 10 connections x 100 in flight, 256 B") { (context) throws(CommandError) in
            try await SimpleWorkloads.put(
                context.target(connections: 10), context.settings(clients: 100, seconds: 10))
        },
        simple("range-l-10x100", "linearizable read of one key, 10 x 100, 256 B") { (context) throws(CommandError) in
            try await range(context, connections: 10, clients: 100, isSerializable: false)
        },
        simple("range-s-10x100", "serializable read of one key, 10 x 100, 256 B") { (context) throws(CommandError) in
            try await range(context, connections: 10, clients: 100, isSerializable: true)
        },
        CompareWorkload(name: "put-1x1", summary: "put, one call at a time, 256 B", run: LightWorkloads.singlePut),
        simple("range-l-1x1", "linearizable read of one key, one call at a time") { (context) throws(CommandError) in
            try await range(context, connections: 1, clients: 1, isSerializable: false)
        },
        simple("kube", "Kubernetes mix, 10 x 10, 60 prefixes, 1-10 KB, a watch on each") {
            (context) throws(CommandError) in
            try await KubeWorkload(objects: context.scaled(4000), samples: context.samples).run(
                context.target(connections: 10), context.settings(clients: 10, seconds: 15))
        },
        CompareWorkload(name: "watch", summary: "1,000 watchers of one prefix, 500 puts/s", run: watch),
        list(clients: 1), list(clients: 20),
        CompareWorkload(name: "memory", summary: "100,000 keys of 1 KB: memory after 5 s of rest", run: memory),
        CompareWorkload(
            name: "list-memory", summary: "20 clients list 100 MB each: growth of memory", run: listMemory),
        CompareWorkload(
            name: "restart", summary: "restart with 1,000,000 keys of 100 B: until the first read", run: restart),
        CompareWorkload(name: "apiserver", summary: LightWorkloads.apiServerSummary) { (context) throws(CommandError) in
            try await LightWorkloads.apiServer(
                context.target(connections: KubeSource.prefixes.count), scale: context.scale, samples: context.samples)
        },
        CompareWorkload(name: "idle", summary: "a new store without clients", run: LightWorkloads.startAndIdle),
        CompareWorkload(
            name: "crash", summary: "kill -9 with 1,000,000 keys of 40 B and values of 1 KB: restart, memory",
            run: crash),
        CompareWorkload(
            name: "watch-many", summary: "50,000 watches on 500 connections, 10 for each key, 1,000 puts/s",
            run: manyWatches),
        simple("node-leases", "updates of 1,000,000 Lease objects with a watch, 10 x 100") {
            (context) throws(CommandError) in
            try await NodeLeaseWorkload(nodes: context.scaled(1_000_000)).run(
                context.target(connections: 10), context.settings(clients: 100, seconds: 10))
        },
    ]

    private static func workload(_ operation: BulkKeyOperation) -> CompareWorkload<CompareContext> {
        CompareWorkload(name: operation.rawValue, summary: operation.summary) { (context) throws(CommandError) in
            try await operation.measure(context.server, context.target(connections: 10), scale: context.scale)
        }
    }

    /// Makes a workload whose figures come from a single `BenchReport`.
    private static func simple(
        _ name: String, _ summary: String,
        _ run: @escaping @Sendable (CompareContext) async throws(CommandError) -> BenchReport
    ) -> CompareWorkload<CompareContext> {
        CompareWorkload(name: name, summary: summary) { (context) throws(CommandError) in
            figures(try checked(try await run(context)))
        }
    }

    /// Throws if the report has failures: figures of wrong responses mean nothing.
    static func checked(_ report: BenchReport) throws(CommandError) -> BenchReport {
        if let failure = report.failures.first { throw .failure("\(report.workload): \(failure)") }
        return report
    }

    static func figures(_ report: BenchReport) -> [(CompareMetric, Double)] {
        let latency = report.overall
        var figures = [
            (throughput, report.throughput), (p50, Double(latency.percentile(0.5)) / 1e6),
            (p99, Double(latency.percentile(0.99)) / 1e6),
        ]
        if let cpu = report.cpuMicrosecondsPerCall { figures.append((cpuPerCall, cpu)) }
        return figures
    }

    private static func range(
        _ context: CompareContext, connections: Int, clients: Int, isSerializable: Bool
    ) async throws(CommandError) -> BenchReport {
        try await SimpleWorkloads.range(
            context.target(connections: connections),
            context.settings(clients: clients, seconds: 10, keys: 10_000, isSerializable: isSerializable),
            fills: true)
    }

    private static func watch(_ context: CompareContext) async throws(CommandError) -> [(CompareMetric, Double)] {
        let workload = WatchWorkload(watchers: 1000, streams: 100, withPrevious: false, valueBytes: 256)
        return try watchFigures(
            try await workload.run(
                context.target(connections: 10), context.settings(clients: 10, seconds: 10, rate: 500)))
    }

    private static func manyWatches(_ context: CompareContext) async throws(CommandError) -> [(CompareMetric, Double)] {
        let workload = WatchWorkload(watchers: 50_000, streams: 500, withPrevious: false, valueBytes: 256, keys: 5000)
        return try watchFigures(
            try await workload.run(
                context.target(connections: 500), context.settings(clients: 1, seconds: 10, rate: 1000)))
    }

    private static func watchFigures(_ unchecked: BenchReport) throws(CommandError) -> [(CompareMetric, Double)] {
        let report = try checked(unchecked)
        let names = [
            ("events_per_server_cpu_second", "events per CPU second", "1/s", false),
            ("event_lag_p50_ms", "event lag p50", "ms", true), ("event_lag_p99_ms", "event lag p99", "ms", true),
            ("server_bytes_per_watch", "memory per watch", "B", true),
        ]
        return names.compactMap { name, title, unit, isBetterLower in
            report.figures.first { $0.name == name }.map {
                (CompareMetric(name: title, unit: unit, isBetterLower: isBetterLower), $0.value)
            }
        }
    }

    private static func list(clients: Int) -> CompareWorkload<CompareContext> {
        simple("list-\(clients)", "list of 10,000 keys of 1 KB, \(clients) clients") { (context) throws(CommandError) in
            try await SimpleWorkloads.list(
                context.target(connections: clients),
                context.settings(clients: 1, seconds: 8, keys: 10_000, valueBytes: 1024), fills: true)
        }
    }

    private static func fill(
        _ context: CompareContext, keys: Int, valueBytes: Int, prefix: [UInt8] = SimpleWorkloads.listPrefix
    ) async throws(CommandError) {
        try await SimpleWorkloads.withHarness(context.target(connections: 10)) { (harness) throws(CommandError) in
            try await SimpleWorkloads.fill(harness, prefix, keys: keys, valueBytes: valueBytes)
        }
    }

    private static func memory(_ context: CompareContext) async throws(CommandError) -> [(CompareMetric, Double)] {
        try await fill(context, keys: context.scaled(100_000), valueBytes: 1024)
        try? await Task.sleep(for: .seconds(5))

        let usage = try context.server.usage()
        let disk = CompareMetric(name: "data on disk", unit: "MB", isBetterLower: true)
        return [
            (resident, Double(usage.residentBytes) / 1e6), (anonymous, Double(usage.anonymousBytes) / 1e6),
            (disk, Double(context.server.dataBytes) / 1e6),
        ]
    }

    private static func listMemory(_ context: CompareContext) async throws(CommandError) -> [(CompareMetric, Double)] {
        let keys = context.scaled(100_000)
        try await fill(context, keys: keys, valueBytes: 1024)
        try? await Task.sleep(for: .seconds(3))
        let before = try context.server.usage()

        var settings = context.settings(clients: 1, seconds: 10, valueBytes: 1024, warmUpSeconds: 0)
        settings.keyCount = keys
        let report = try checked(
            try await SimpleWorkloads.list(context.target(connections: 20), settings, fills: false))
        guard let use = report.server else { throw .failure("the server has exited") }

        let growth = CompareMetric(name: "growth of RSS", unit: "MB", isBetterLower: true)
        let anonymousGrowth = CompareMetric(name: "growth of anonymous memory", unit: "MB", isBetterLower: true)
        return [
            (growth, Double(use.residentPeakBytes - before.residentBytes) / 1e6),
            (anonymousGrowth, Double(use.anonymousPeakBytes - before.anonymousBytes) / 1e6),
            (CompareMetric(name: "lists", unit: "1/s", isBetterLower: false), report.throughput),
        ]
    }

    private static func restart(_ context: CompareContext) async throws(CommandError) -> [(CompareMetric, Double)] {
        try await fill(context, keys: context.scaled(1_000_000), valueBytes: 100)
        await context.server.terminate()
        return [(firstRead, try await context.server.startAndMeasure() / .seconds(1))]
    }

    private static func crash(_ context: CompareContext) async throws(CommandError) -> [(CompareMetric, Double)] {
        let keys = context.scaled(1_000_000)
        let empty = try context.server.usage()
        try await fill(context, keys: keys, valueBytes: 1024, prefix: Array("/registry/pods/default/workload-".utf8))

        await context.server.killHard()
        let seconds = try await context.server.startAndMeasure() / .seconds(1)

        // After a second restart, the memory holds no values from the log.
        await context.server.terminate()
        _ = try await context.server.startAndMeasure()
        let bytes = try context.server.usage().anonymousBytes - empty.anonymousBytes
        let memory = CompareMetric(name: "anonymous memory per key", unit: "B", isBetterLower: true)
        return [(firstRead, seconds), (memory, Double(bytes) / Double(keys))]
    }
}
