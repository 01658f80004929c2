import MartletClient
import MartletToolSupport
import MartletTransport
import MartletWire
import NIOCore

/// The heartbeats of Kubernetes nodes. Each node updates its Lease object by a transaction on the mod revision, and
/// one watch receives all updates with their previous values.
struct NodeLeaseWorkload {
    var nodes: Int

    private static let prefix = KeySpace.root + Array("leases/kube-node-lease/node-".utf8)
    /// The size of a stored Lease object.
    private static let valueBytes = 500

    /// Needs an empty store, and a target with one event loop.
    func run(_ target: BenchTarget, _ settings: LoadSettings) async throws(CommandError) -> BenchReport {
        try await SimpleWorkloads.withHarness(target) { (harness) throws(CommandError) in
            let source = try await harness.makeOnLoops { _ in watchedSource(harness.connection(forStream: 0)) }[0]
            let plan = LoadPlan(clientsPerConnection: settings.clients, total: nodes, duration: nil)
            let made = try await harness.run(plan, title: "creating objects") { _ in source.value }
            if let text = made.errorTexts.first { throw .failure("cannot create objects: \(text)") }

            var report = try await SimpleWorkloads.measure(
                harness, settings, workload: "node-leases", operations: ["update"], parameters: [("nodes", "\(nodes)")]
            ) { _ in source.value }

            let end = NIODeadline.now()
            while await source.onLoop({ $0.missingEvents }) != 0 {
                guard NIODeadline.now() < end + .minutes(5) else { throw .failure("the watch has lost events") }
                try? await Task.sleep(for: .milliseconds(10))
            }

            // An update is complete only when the watch has delivered it, so the wait counts as run time.
            report.seconds += Double((NIODeadline.now() - end).nanoseconds) / 1e9
            return report
        }
    }

    private func watchedSource(_ connection: LoadConnection) -> SwapSource {
        let source = SwapSource(prefix: Self.prefix, keys: nodes, valueBytes: Self.valueBytes)
        connection.openStream(
            RPCPath(.watch), onMessage: { source.missingEvents -= ReplyReader.watch($0) { _ in }?.events ?? 0 },
            onEnd: { _ in }
        ).send(
            RequestBytes.watch(
                key: Self.prefix, end: KeyRange.prefixEnd(Self.prefix), startRevision: 2, withPrevious: true,
                progressNotify: false))
        return source
    }
}
