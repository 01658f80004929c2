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

    /// Creates all objects in turn, and then updates them in turn.
    private final class Source: LoadSource {
        let operations = ["update"]
        /// The mod revision of each node's Lease: 0 before its creation, and -1 until a write is acknowledged.
        private var revisions: [Int64]
        private var values = ValuePool(sizeMax: valueBytes, seed: 1)
        private var node = 0
        /// Acknowledged writes whose event has not arrived.
        var missingEvents = 0

        init(nodes: Int) { revisions = Array(repeating: 0, count: nodes) }

        func next() -> LoadCall? {
            let expected = revisions[node]
            // The last update of this node is still in flight.
            if expected < 0 { return nil }

            revisions[node] = -1
            defer { node = (node + 1) % revisions.count }
            let message = RequestBytes.optimisticPut(
                key: FillSource.key(prefix, node), value: values.next(size: valueBytes), expected: expected)
            return LoadCall(path: RPCPath(.txn), message: message, operation: 0, token: node)
        }

        func completed(_ call: LoadCall, reply: UnsafeRawBufferPointer) -> String? {
            guard let txn = ReplyReader.txn(reply), txn.succeeded else { return "a current update has failed" }
            revisions[call.token] = txn.revision
            missingEvents += 1
            return nil
        }
    }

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

    private func watchedSource(_ connection: LoadConnection) -> Source {
        let source = Source(nodes: nodes)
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
