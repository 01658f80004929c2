import ArgumentParser
import Glibc
import MartletClient
import MartletEtcdAPI
import MartletPrimitives
import MartletServerProcesses
import MartletToolSupport
import NIOCore

/// The cluster that a workload runs on, and the factor by which its sizes and times are scaled.
struct ClusterContext {
    var cluster: ClusterProcesses
    var scale: Double
    var progress: Progress

    func scaled(_ count: Int) -> Int { max(1, Int((Double(count) * scale).rounded())) }

    /// A target with these members. Its CPU time is that of all members.
    func target(_ members: [Int], connections: Int) -> BenchTarget {
        var target = BenchTarget(endpoints: members.compactMap { Endpoint(cluster.members[$0].settings.clientURL) })
        target.connections = connections
        target.tls = cluster.members[0].settings.tls
        target.serverPIDs = cluster.pids
        target.progress = progress
        return target
    }

    func settings(keys: Int) -> LoadSettings {
        var settings = LoadSettings()
        settings.duration = .nanoseconds(Int64(max(1, 10 * scale) * 1e9))
        settings.warmUp = .nanoseconds(Int64(min(1, scale) * 1e9))
        settings.keyCount = scaled(keys)
        return settings
    }
}

/// The table of workloads.
enum ClusterWorkloads {
    /// The number of times that the leader is killed at scale 1.
    private static let kills = 20
    private static let stallSeconds = 10
    /// The number of keys in the store that a new member joins. With values of 1 KB they make 1 GB.
    private static let joinRows = 1_000_000
    private static let joinWritesPerSecond = 500.0

    static let all = others + BulkKeyOperation.allCases.map(workload)

    private static let others: [CompareWorkload<ClusterContext>] = [
        CompareWorkload(
            name: "cluster-put", summary: "put over all members, 10 connections x 100 in flight, 256 B", run: put),
        CompareWorkload(
            name: "cluster-cas", summary: "compare-and-swap over all members with mutual TLS, 10 x 100, 1 KiB",
            run: compareAndSwap),
        CompareWorkload(
            name: "cluster-range", summary: "linearizable read of one key at a follower, 10 x 100, 256 B", run: range),
        CompareWorkload(
            name: "kill-gap", summary: "time without writes after kill -9 of the leader, median of \(kills)",
            run: killGap),
        CompareWorkload(
            name: "stall-gap", summary: "time without writes when the leader's disk stalls for \(stallSeconds) s",
            obstacle: { StallingDisk.obstacle }, run: stallGap),
        CompareWorkload(
            name: "join", summary: "an empty member joins a store of 1 GB that is written to", run: join),
        CompareWorkload(name: "cluster-apiserver", summary: LightWorkloads.apiServerSummary, run: apiServer),
        CompareWorkload(name: "cluster-idle", summary: "a follower without clients", run: idle),
        CompareWorkload(name: "leader-put", summary: "put at the leader, 10 x 100, 256 B") {
            (context) throws(CommandError) in try await putAtLeader(context, delay: .zero)
        },
        CompareWorkload(name: "wide-area", summary: "the same with one follower behind a link of 20 ms") {
            (context) throws(CommandError) in try await putAtLeader(context, delay: .milliseconds(20))
        },
    ]

    private static func workload(_ operation: BulkKeyOperation) -> CompareWorkload<ClusterContext> {
        CompareWorkload(name: "cluster-\(operation)", summary: operation.summary) { (context) throws(CommandError) in
            try await context.cluster.start()
            let leader = try await context.cluster.leader()
            return try await operation.measure(
                context.cluster.members[leader], context.target([leader], connections: 10), scale: context.scale)
        }
    }

    private static func figures(_ report: BenchReport) throws(CommandError) -> [(CompareMetric, Double)] {
        if let failure = report.failures.first { throw .failure("\(report.workload): \(failure)") }

        let latency = report.overall
        var figures = [
            (CompareWorkloads.throughput, report.throughput),
            (CompareWorkloads.p50, Double(latency.percentile(0.5)) / 1e6),
            (CompareWorkloads.p99, Double(latency.percentile(0.99)) / 1e6),
        ]
        if let cpu = report.cpuMicrosecondsPerCall {
            let metric = CompareMetric(name: "CPU of all members per call", unit: "us", isBetterLower: true)
            figures.append((metric, cpu))
        }
        if let own = report.figures.first(where: { $0.name == "client_cpu_us_per_call" }) {
            let metric = CompareMetric(name: "CPU of the load generator per call", unit: "us", isBetterLower: true)
            figures.append((metric, own.value))
        }
        return figures
    }

    private static func put(_ context: ClusterContext) async throws(CommandError) -> [(CompareMetric, Double)] {
        try await context.cluster.start()
        return try figures(
            try await SimpleWorkloads.put(
                context.target([0, 1, 2], connections: 10), context.settings(keys: 100_000)))
    }

    private static func compareAndSwap(
        _ context: ClusterContext
    ) async throws(CommandError) -> [(CompareMetric, Double)] {
        try context.cluster.requireCertificates()
        try await context.cluster.start()

        var settings = context.settings(keys: 10_000)
        settings.valueBytes = 1024
        return try figures(
            try await SimpleWorkloads.compareAndSwap(context.target([0, 1, 2], connections: 10), settings))
    }

    private static func range(_ context: ClusterContext) async throws(CommandError) -> [(CompareMetric, Double)] {
        try await context.cluster.start()
        let leader = try await context.cluster.leader()
        return try figures(
            try await SimpleWorkloads.range(
                context.target([(leader + 1) % 3], connections: 10), context.settings(keys: 10_000), fills: true))
    }

    private static func apiServer(_ context: ClusterContext) async throws(CommandError) -> [(CompareMetric, Double)] {
        try await context.cluster.start()
        return try await LightWorkloads.apiServer(
            context.target([0, 1, 2], connections: KubeSource.prefixes.count), scale: context.scale, samples: nil)
    }

    private static func idle(_ context: ClusterContext) async throws(CommandError) -> [(CompareMetric, Double)] {
        try await context.cluster.start()
        let follower = context.cluster.members[(try await context.cluster.leader() + 1) % 3]
        // Martlet pauses its heartbeats after 10 s. Three times `idle`'s 20 s cover the periods of all its timers.
        try? await Task.sleep(for: .seconds(max(1, 15 * context.scale)))
        return try await LightWorkloads.idle(follower, scale: 3 * context.scale)
    }

    /// Member 2 is a follower behind a relay. The relay is used even without a delay, so that its CPU cost is in every
    /// run.
    private static func putAtLeader(
        _ context: ClusterContext, delay: TimeAmount
    ) async throws(CommandError) -> [(CompareMetric, Double)] {
        let cluster = context.cluster
        let link = try await SlowLink(to: cluster.members[2].settings.peerPort, delay: delay)
        defer { link.close() }
        cluster.route(2, through: link)
        // The long timeout lets another member win the election.
        cluster.members[2].settings.flags += ["--election-timeout=10000", "--initial-election-tick-advance=false"]

        try await cluster.start()
        let leader = try await cluster.leader()
        guard leader != 2 else { throw .failure("the distant member leads") }

        let report = try await SimpleWorkloads.put(
            context.target([leader], connections: 10), context.settings(keys: 100_000))
        let seconds = try await waitUntilCaughtUp(cluster, newcomer: 2, leader: leader, since: .now())
        let lag = CompareMetric(name: "the follower's lag at the end", unit: "s", isBetterLower: true)
        return try figures(report) + [(lag, seconds)]
    }

    // MARK: Gaps

    private static func killGap(_ context: ClusterContext) async throws(CommandError) -> [(CompareMetric, Double)] {
        let cluster = context.cluster
        try await cluster.start()

        var gaps: [Double] = []
        let count = context.scaled(kills)
        for number in 0..<count {
            // Gives the members time to recover from the last kill.
            try? await Task.sleep(for: .seconds(2))
            let leader = try await cluster.leader()
            let others = (0..<3).filter { $0 != leader }.map { cluster.members[$0] }
            let probe = GapProbe(others)
            try await probe.warmUp()

            cluster.members[leader].signal(SIGKILL)
            gaps.append(try await probe.firstWrite(within: 60))

            await cluster.members[leader].killHard()
            await probe.close()
            context.progress.begin("kill \(number + 1) of \(count)", total: nil, duration: nil)
            _ = try await cluster.members[leader].startAndMeasure()
        }
        context.progress.end()

        let worst = CompareMetric(name: "longest gap", unit: "s", isBetterLower: true)
        return [
            (CompareMetric(name: "gap, median of \(count)", unit: "s", isBetterLower: true), median(gaps) ?? 0),
            (worst, gaps.max() ?? 0),
        ]
    }

    private static func stallGap(_ context: ClusterContext) async throws(CommandError) -> [(CompareMetric, Double)] {
        let cluster = context.cluster
        var disks: [StallingDisk] = []
        do throws(CommandError) {
            for member in cluster.members {
                let directory = member.settings.folder
                let disk = try StallingDisk(image: directory + "/image", directory: directory + "/disk")
                disks.append(disk)
                member.settings.dataDirectory = disk.directory + "/data"
            }

            let gap = try await stallGap(cluster, disks)
            await cluster.stop()
            for disk in disks { disk.remove() }
            return [(CompareMetric(name: "longest gap", unit: "s", isBetterLower: true), gap)]
        } catch {
            for disk in disks { try? disk.thaw() }
            await cluster.stop()
            for disk in disks { disk.remove() }
            throw error
        }
    }

    private static func stallGap(_ cluster: ClusterProcesses, _ disks: [StallingDisk]) async throws(CommandError)
        -> Double
    {
        try await cluster.start()
        try? await Task.sleep(for: .seconds(2))

        let leader = try await cluster.leader()
        let others = (0..<3).filter { $0 != leader }.map { cluster.members[$0] }
        let probe = GapProbe(others)
        try await probe.warmUp()

        try disks[leader].freeze()
        // The measurement includes the first writes after the stall, which end the last gap.
        async let longest = probe.longestGap(seconds: Int64(stallSeconds + 3))
        try? await Task.sleep(for: .seconds(stallSeconds))
        try disks[leader].thaw()

        let gap = await longest
        await probe.close()
        return gap
    }

    // MARK: Joining

    private static func join(_ context: ClusterContext) async throws(CommandError) -> [(CompareMetric, Double)] {
        let cluster = context.cluster
        try await cluster.start()
        let leader = try await cluster.leader()

        let rows = context.scaled(joinRows)
        try await SimpleWorkloads.withHarness(context.target([leader], connections: 10)) {
            (harness) throws(CommandError) in
            try await SimpleWorkloads.fill(harness, SimpleWorkloads.listPrefix, keys: rows, valueBytes: 1024)
        }

        // Gives the servers time to write the data to disk.
        try? await Task.sleep(for: .seconds(5))
        let writer = PacedWriter(cluster.members[leader], perSecond: joinWritesPerSecond)
        try? await Task.sleep(for: .seconds(3))
        let p99Before = writer.take().p99

        let newcomer = try cluster.newcomer()
        var request = Etcdserverpb_MemberAddRequest()
        request.peerUrls = [newcomer.settings.peerURL]
        request.isLearner = true
        let client = cluster.members[leader].client(timeout: .seconds(10))
        do throws(ClientError) { _ = try await client.memberAdd(request) } catch {
            throw .failure("cannot add the new member: \(error.message)")
        }

        let begin = NIODeadline.now()
        try CommandError.wrap(newcomer.launch)
        let seconds = try await waitUntilCaughtUp(cluster, newcomer: 3, leader: leader, since: begin)
        let p99WhileJoining = writer.take().p99

        let failures = await writer.stop()
        await client.close()
        if let failure = failures.first { throw .failure("a write failed meanwhile: \(failure)") }

        return [
            (CompareMetric(name: "time to catch up", unit: "s", isBetterLower: true), seconds),
            (CompareMetric(name: "write p99 before", unit: "ms", isBetterLower: true), p99Before),
            (CompareMetric(name: "write p99 meanwhile", unit: "ms", isBetterLower: true), p99WhileJoining),
        ]
    }

    /// Waits until the new member has applied the leader's revision. Returns the elapsed time in seconds.
    private static func waitUntilCaughtUp(
        _ cluster: ClusterProcesses, newcomer: Int, leader: Int, since begin: NIODeadline
    ) async throws(CommandError) -> Double {
        let limit = begin + .minutes(10)
        while NIODeadline.now() < limit {
            guard cluster.members[newcomer].isRunning else { throw .failure("the new member has exited") }

            if let leaderStatus = try? await cluster.client(leader).status(),
                let newcomerStatus = try? await cluster.client(newcomer).status(),
                newcomerStatus.header.revision >= leaderStatus.header.revision
            {
                return Double((NIODeadline.now() - begin).nanoseconds) / 1e9
            }
            try? await Task.sleep(for: .milliseconds(20))
        }
        throw .failure("the new member has not caught up within ten minutes")
    }
}
