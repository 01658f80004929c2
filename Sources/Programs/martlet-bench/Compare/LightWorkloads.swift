import FoundationEssentials
import Glibc
import MartletServerProcesses
import MartletToolSupport
import NIOCore

/// Workloads that leave a server idle for most of the time.
enum LightWorkloads {
    static let apiServerSummary = "Kubernetes mix at 500 calls/s, a connection and a watch for each of 60 resources"
    /// Counts every sleep of a thread, including sleeps inside `fdatasync`.
    private static let sleeps = CompareMetric(name: "thread sleeps per call", unit: "1", isBetterLower: true)

    static func apiServer(
        _ target: BenchTarget, scale: Double, samples: SampleObjects?
    ) async throws(CommandError) -> [(CompareMetric, Double)] {
        var settings = LoadSettings()
        settings.clients = 1
        settings.rate = 500
        settings.duration = .milliseconds(Int64(max(1, 10 * scale) * 1000))

        var workload = KubeWorkload(objects: 4000, samples: samples)
        workload.hasConnectionPerResource = true
        return try figures(try await workload.run(target, settings))
    }

    static func singlePut(_ context: CompareContext) async throws(CommandError) -> [(CompareMetric, Double)] {
        let report = try await SimpleWorkloads.put(
            context.target(connections: 1), context.settings(clients: 1, seconds: 10))
        let sync = CompareMetric(name: "p50 of a bare write and fdatasync", unit: "ms", isBetterLower: true)
        return try figures(report) + [(sync, bareSyncMilliseconds(in: context.server.settings.folder))]
    }

    /// Measures the CPU time of the server's start, and then its idle cost. Call this right after the server starts.
    static func startAndIdle(_ context: CompareContext) async throws(CommandError) -> [(CompareMetric, Double)] {
        try? await Task.sleep(for: .seconds(3))
        let start = CompareMetric(name: "CPU of the start and the next 3 s", unit: "ms", isBetterLower: true)
        let milliseconds = try context.server.usage().cpuMicroseconds / 1000
        return try await [(start, milliseconds)] + idle(context.server, scale: context.scale)
    }

    static func idle(_ server: ServerProcess, scale: Double) async throws(CommandError) -> [(CompareMetric, Double)] {
        let seconds = max(1, 20 * scale)
        let before = try server.usage()
        try? await Task.sleep(for: .seconds(seconds))
        let after = try server.usage()

        let cpu = CompareMetric(name: "idle CPU", unit: "ms/min", isBetterLower: true)
        let wakeUps = CompareMetric(name: "idle wake-ups", unit: "1/s", isBetterLower: true)
        return [
            (cpu, (after.cpuMicroseconds - before.cpuMicroseconds) / 1000 * 60 / seconds),
            (wakeUps, Double(after.sleeps - before.sleeps) / seconds),
        ]
    }

    private static func figures(_ report: BenchReport) throws(CommandError) -> [(CompareMetric, Double)] {
        let figures = CompareWorkloads.figures(try CompareWorkloads.checked(report))
        guard let use = report.server else { return figures }
        return figures + [(sleeps, Double(use.after.sleeps - use.before.sleeps) / Double(max(1, report.result.calls)))]
    }

    /// Measures the disk's share of a put's latency: a small overwrite in a file, followed by a sync.
    private static func bareSyncMilliseconds(in directory: String) throws(CommandError) -> Double {
        let count = 1000
        let size = 384
        let path = directory + "/sync"
        let file = open(path, O_CREAT | O_RDWR | O_CLOEXEC, 0o600)
        defer { close(file) }

        let bytes = [UInt8](repeating: 1, count: count * size)
        func sync(_ length: Int, at offset: Int) throws(CommandError) {
            guard pwrite(file, bytes, length, offset) == length, fdatasync(file) == 0 else {
                throw .failure("cannot write \(path): \(String(cString: strerror(errno)))")
            }
        }

        // The file gets its full size first, so that the measured writes allocate no blocks.
        try sync(bytes.count, at: 0)
        var times = Histogram()
        for number in 0..<count {
            let start = NIODeadline.now()
            try sync(size, at: number * size)
            times.add(UInt64((NIODeadline.now() - start).nanoseconds))
        }
        return Double(times.percentile(0.5)) / 1e6
    }
}
