import MartletClient
import MartletToolSupport
import MartletTransport
import MartletWire
import NIOConcurrencyHelpers
import NIOCore

/// The calls of `KubeSource` with a watch on each prefix, like the caches of an API server.
struct KubeWorkload: Sendable {
    /// Objects to make before measuring.
    var objects: Int
    /// The stored objects; nil for random bytes.
    var samples: SampleObjects?
    /// True to delete existing keys under the prefix.
    var overwrites = false
    /// True to send the writes of a resource on the connection of its watch, as an API server does.
    var hasConnectionPerResource = false

    /// The prefix of all keys.
    private static let prefix = Array("/registry/".utf8)
    /// Half of etcd's default limit for the operations of a transaction.
    private static let deletesPerTxn = 64

    /// The watches of one run, one stream each, spread over the connections.
    private struct Watches: Sendable {
        var checkers: [NIOLoopBound<WatchChecker>] = []
        var streams: [NIOLoopBound<LoadStream>] = []
    }

    func run(_ target: BenchTarget, _ settings: LoadSettings) async throws(CommandError) -> BenchReport {
        try await SimpleWorkloads.withHarness(target) { (harness) throws(CommandError) in
            try await run(harness, settings)
        }
    }

    private func run(_ harness: LoadHarness, _ settings: LoadSettings) async throws(CommandError) -> BenchReport {
        // Everything after this revision belongs to this run.
        let revision = try await claim(harness)
        let collector = NIOLockedValueBox(KubeSource.Acknowledged())
        // Each event loop has one source for the whole run.
        let sources = try await harness.makeOnLoops { loop in
            let source = KubeSource(
                loop: loop, preload: objects / harness.loopCount, seed: settings.seed, samples: samples,
                collector: collector)
            source.hasConnectionPerResource = hasConnectionPerResource
            return source
        }

        var report: BenchReport
        do throws(CommandError) {
            report = try await measure(harness, settings, sources, collector, after: revision)
        } catch {
            try? await removeKeys(of: sources, harness)
            throw error
        }

        do throws(CommandError) {
            try await removeKeys(of: sources, harness)
        } catch {
            report.addFailedCleanUp(error)
        }
        return report
    }

    private func measure(
        _ harness: LoadHarness, _ settings: LoadSettings, _ sources: [NIOLoopBound<KubeSource>],
        _ collector: NIOLockedValueBox<KubeSource.Acknowledged>, after revision: Int64
    ) async throws(CommandError) -> BenchReport {
        let watches = try await openWatches(harness, from: revision + 1)

        let preload = LoadPlan(
            clientsPerConnection: settings.clients, total: objects / harness.loopCount * harness.loopCount,
            duration: nil)
        let made = try await harness.run(preload, title: "creating objects") { sources[$0].value }
        if let text = made.errorTexts.first { throw .failure("cannot create objects: \(text)") }

        var report = try await SimpleWorkloads.measure(
            harness, settings, workload: "kube", operations: KubeSource.Operation.allCases.map(\.name),
            parameters: [
                ("objects", "\(objects)"), ("prefixes", "\(KubeSource.prefixes.count)"),
                ("values", SampleObjects.describe(samples)),
            ]
        ) { sources[$0].value }

        // A source remembers the writes of the preload and the warm-up too, so each source reports only once.
        for source in sources { await source.onLoop { $0.report() } }
        let acknowledged = collector.withLockedValue { $0 }

        harness.target.progress.begin("checking the events of the watches")
        defer { harness.target.progress.end() }
        report.failures += try await verify(watches, acknowledged)
        let events = acknowledged.revisions.reduce(0) { $0 + $1.count }
        report.figures.append(("events_checked", Double(events)))
        return report
    }

    /// Deletes the workload's keys by name, because an API server may have started meanwhile and uses the same prefix.
    private func removeKeys(of sources: [NIOLoopBound<KubeSource>], _ harness: LoadHarness) async throws(CommandError) {
        for source in sources {
            let keys = await source.onLoop { $0.writtenKeys } ?? []
            for start in stride(from: 0, to: keys.count, by: Self.deletesPerTxn) {
                let message = RequestBytes.txn(deleting: keys[start...].prefix(Self.deletesPerTxn))
                _ = try await harness.connection(forStream: 0).callOnce(RPCPath(.txn), message)
            }
        }
    }

    /// Makes sure that the prefix has no keys, and returns the store's revision. The keys of a killed run are not
    /// exempt, because a real cluster may have been created among them since.
    private func claim(_ harness: LoadHarness) async throws(CommandError) -> Int64 {
        let connection = harness.connection(forStream: 0)
        let end = KeyRange.prefixEnd(Self.prefix)
        if overwrites {
            _ = try await connection.callOnce(RPCPath(.deleteRange), RequestBytes.delete(key: Self.prefix, end: end))
        }

        let reply = try await connection.callOnce(
            RPCPath(.range), RequestBytes.range(key: Self.prefix, end: end, limit: 1))
        guard let range = reply.withUnsafeBytes({ ReplyReader.range($0) }) else {
            throw .failure("malformed range response")
        }
        guard range.rows == 0 else {
            throw .failure(
                "/registry has \(range.count) keys, which may belong to a Kubernetes cluster: choose another store. "
                    + "If they are only from a run that was killed, --overwrite deletes them all")
        }
        return range.revision
    }

    private func openWatches(_ harness: LoadHarness, from revision: Int64) async throws(CommandError) -> Watches {
        var watches = Watches()
        for (index, prefix) in KubeSource.prefixes.enumerated() {
            let connection = harness.connection(forStream: index)
            let message = RequestBytes.watch(
                key: prefix, end: KubeSource.end(index), startRevision: revision, withPrevious: true,
                progressNotify: true)
            let name = String(decoding: prefix, as: UTF8.self)

            let opened = try? await connection.eventLoop.submit {
                let checker = WatchChecker(name: name)
                let stream = connection.openStream(
                    RPCPath(.watch), onMessage: { checker.receive($0) }, onEnd: { checker.ended($0) })
                stream.send(message)
                return (
                    NIOLoopBound(checker, eventLoop: connection.eventLoop),
                    NIOLoopBound(stream, eventLoop: connection.eventLoop)
                )
            }.get()
            guard let opened else { throw .failure("cannot open a watch") }
            watches.checkers.append(opened.0)
            watches.streams.append(opened.1)
        }
        return watches
    }

    /// Waits until every watch has delivered all acknowledged revisions (at most 20 s), then compares the events.
    private func verify(
        _ watches: Watches, _ acknowledged: KubeSource.Acknowledged
    ) async throws(CommandError) -> [String] {
        let last = acknowledged.revisions.compactMap { $0.max() }.max() ?? 0
        let deadline = NIODeadline.now() + .seconds(20)
        var pending = Array(watches.checkers.indices)

        while !pending.isEmpty, NIODeadline.now() < deadline {
            var behind: [Int] = []
            for index in pending {
                let stream = watches.streams[index]
                let delivered = await watches.checkers[index].onLoop { checker in
                    if checker.deliveredRevision < last, !checker.isEnded {
                        stream.value.send(RequestBytes.watchProgress())
                    }
                    return checker.isEnded ? .max : checker.deliveredRevision
                }
                if (delivered ?? .max) < last { behind.append(index) }
            }
            pending = behind
            try? await Task.sleep(for: .milliseconds(100))
        }

        var failures: [String] = []
        if !pending.isEmpty {
            failures.append("\(pending.count) watches were not notified of revision \(last) within 20 s")
        }
        for (index, checker) in watches.checkers.enumerated() {
            let expected = acknowledged.revisions[index]
            failures += await checker.onLoop { $0.verify(acknowledged: expected, unknown: acknowledged.unknown) } ?? []
        }
        return failures
    }
}

extension NIOLoopBound {
    /// Runs `body` with the value on its loop; nil when the loop has stopped.
    func onLoop<Result: Sendable>(_ body: @escaping @Sendable (Value) -> Result) async -> Result? {
        try? await eventLoop.submit { body(self.value) }.get()
    }
}
