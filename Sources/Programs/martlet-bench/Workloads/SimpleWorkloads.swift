import MartletClient
import MartletPrimitives
import MartletToolSupport
import MartletTransport
import MartletWire
import NIOCore

/// The workloads without watches.
enum SimpleWorkloads {
    /// Runs a source for the warm-up, and again for the measurement.
    static func measure(
        _ harness: LoadHarness, _ settings: LoadSettings, workload: String, operations: [String],
        parameters: [(name: String, value: String)], samplesMemory: Bool = false,
        _ makeSource: @escaping @Sendable (_ loop: Int) -> any LoadSource
    ) async throws(CommandError) -> BenchReport {
        if settings.warmUp > .zero { _ = try await harness.run(settings.warmUpPlan, title: "warm-up", makeSource) }

        let sampler = samplesMemory ? MemorySampler(pids: harness.target.serverPIDs) : nil
        let before = harness.target.serverUsage()
        let ownBefore = ProcessUsage.ownMicroseconds()
        let start = NIODeadline.now()
        let result = try await harness.run(settings.plan, title: workload, makeSource)
        let seconds = Double((NIODeadline.now() - start).nanoseconds) / 1e9
        let after = harness.target.serverUsage()

        var report = BenchReport(
            workload: workload, parameters: harness.parameters(settings) + parameters, operations: operations,
            seconds: seconds, result: result)
        if let before, let after {
            var use = ServerUse(before: before, after: after)
            if let peak = await sampler?.stop() {
                use.residentPeakBytes = max(use.residentPeakBytes, peak.residentBytes)
                use.anonymousPeakBytes = max(use.anonymousPeakBytes, peak.anonymousBytes)
            }
            report.server = use
        }

        // The load generator's own CPU time matters if the server runs on the same machine.
        let own = ProcessUsage.ownMicroseconds() - ownBefore
        report.figures.append(("client_cpu_us_per_call", own / Double(max(1, result.calls))))

        if result.errors > 0, let first = result.errorTexts.first {
            report.failures.append("\(result.errors) calls failed: \(first)")
        }
        return report
    }

    /// Runs `body` with connections to the target.
    static func withHarness<Result: Sendable>(
        _ target: BenchTarget, _ body: (LoadHarness) async throws(CommandError) -> Result
    ) async throws(CommandError) -> Result {
        let harness = try await LoadHarness(target)
        do throws(CommandError) {
            let result = try await body(harness)
            await harness.close()
            return result
        } catch {
            await harness.close()
            throw error
        }
    }

    static func put(_ target: BenchTarget, _ settings: LoadSettings) async throws(CommandError) -> BenchReport {
        try await withHarness(target) { (harness) throws(CommandError) in
            let loops = harness.loopCount
            return try await measure(
                harness, settings, workload: "put", operations: ["put"], parameters: settings.keyParameters
            ) { loop in
                PutSource(
                    keys: settings.keys(loop: loop, of: loops), valueBytes: settings.valueBytes,
                    seed: settings.seed &+ UInt64(loop))
            }
        }
    }

    static func range(
        _ target: BenchTarget, _ settings: LoadSettings, fills: Bool
    ) async throws(CommandError) -> BenchReport {
        try await withHarness(target) { (harness) throws(CommandError) in
            let loops = harness.loopCount
            if fills {
                // Every loop gets the same number of calls, and the last one must also put the remaining keys.
                let putsPerLoop = settings.keyCount / loops + settings.keyCount % loops
                let plan = LoadPlan(clientsPerConnection: 100, total: putsPerLoop * loops, duration: nil)
                let filled = try await harness.run(plan, title: "putting keys") { loop in
                    PutSource(
                        keys: settings.keys(loop: loop, of: loops, isSequential: true),
                        valueBytes: settings.valueBytes, seed: settings.seed)
                }
                if let text = filled.errorTexts.first { throw .failure("cannot fill the store: \(text)") }
            }

            return try await measure(
                harness, settings, workload: "range", operations: ["range"],
                parameters: settings.keyParameters + [settings.consistencyParameter]
            ) { loop in
                RangeSource(
                    keys: settings.keys(loop: loop, of: loops), isSerializable: settings.isSerializable)
            }
        }
    }

    static func txnMixed(
        _ target: BenchTarget, _ settings: LoadSettings, readsPerWrite: Double, limit: Int
    ) async throws(CommandError) -> BenchReport {
        try await withHarness(target) { (harness) throws(CommandError) in
            let loops = harness.loopCount
            return try await measure(
                harness, settings, workload: "txn-mixed", operations: ["txn-range", "txn-put"],
                parameters: settings.keyParameters + [
                    ("rw-ratio", fixedPoint(readsPerWrite, 3)), ("limit", "\(limit)"),
                    settings.consistencyParameter,
                ]
            ) { loop in
                MixedSource(
                    keys: settings.keys(loop: loop, of: loops), valueBytes: settings.valueBytes, limit: limit,
                    readsPerWrite: readsPerWrite, isSerializable: settings.isSerializable,
                    seed: settings.seed &+ UInt64(loop))
            }
        }
    }

    /// The prefix of the keys that the list workload reads.
    static let listPrefix = KeySpace.root + Array("list/".utf8)

    static func list(
        _ target: BenchTarget, _ settings: LoadSettings, fills: Bool
    ) async throws(CommandError) -> BenchReport {
        try await withHarness(target) { (harness) throws(CommandError) in
            if fills { try await fill(harness, listPrefix, keys: settings.keyCount, valueBytes: settings.valueBytes) }
            var report = try await measure(
                harness, settings, workload: "list", operations: ["list"],
                parameters: [
                    ("keys", "\(settings.keyCount)"), ("val-size", "\(settings.valueBytes)"),
                    settings.consistencyParameter,
                ], samplesMemory: true
            ) { _ in
                ListSource(
                    prefix: listPrefix, end: KeyRange.prefixEnd(listPrefix), rowsExpected: settings.keyCount,
                    isSerializable: settings.isSerializable)
            }

            let bytes = report.throughput * Double(settings.keyCount * (settings.valueBytes + listPrefix.count + 8))
            report.figures.append(("MB_per_second", bytes / 1e6))
            return report
        }
    }

    /// Deletes every key under `KeySpace.root`.
    static func removeKeys(_ target: BenchTarget) async throws(CommandError) {
        try await withHarness(target) { (harness) throws(CommandError) in
            harness.target.progress.begin("removing the workload's keys")
            defer { harness.target.progress.end() }
            _ = try await harness.connection(forStream: 0).callOnce(
                RPCPath(.deleteRange),
                RequestBytes.delete(key: KeySpace.root, end: KeyRange.prefixEnd(KeySpace.root)))
        }
    }

    /// Fills the store with `keys` keys under `prefix`.
    static func fill(
        _ harness: LoadHarness, _ prefix: [UInt8], keys: Int, valueBytes: Int, lease: Int64 = 0
    ) async throws(CommandError) {
        let loops = harness.loopCount
        let filled = try await harness.run(
            LoadPlan(clientsPerConnection: 100, total: keys, duration: nil), title: "putting keys"
        ) { loop in
            let (share, rest) = keys.quotientAndRemainder(dividingBy: loops)
            let first = share * loop + min(loop, rest)
            return FillSource(
                prefix: prefix, numbers: first..<(first + share + (loop < rest ? 1 : 0)), valueBytes: valueBytes,
                lease: lease, seed: UInt64(loop) + 1)
        }
        if let text = filled.errorTexts.first { throw .failure("cannot fill the store: \(text)") }
    }
}

/// Samples the memory of processes every 20 ms until `stop`.
struct MemorySampler: Sendable {
    private let task: Task<ProcessUsage?, Never>

    init(pids: [Int32]) {
        task = Task {
            guard var peak = ProcessUsage(pids: pids) else { return nil }
            while !Task.isCancelled {
                try? await Task.sleep(for: .milliseconds(20))
                guard let now = ProcessUsage(pids: pids) else { break }
                peak.residentBytes = max(peak.residentBytes, now.residentBytes)
                peak.anonymousBytes = max(peak.anonymousBytes, now.anonymousBytes)
            }
            return peak
        }
    }

    /// The peaks of resident and anonymous memory; nil without processes.
    func stop() async -> ProcessUsage? {
        task.cancel()
        return await task.value
    }
}
