import MartletClient
import MartletPrimitives
import MartletToolSupport
import MartletTransport
import MartletWire
import NIOConcurrencyHelpers
import NIOCore

/// Puts keys under a prefix that many watchers watch. Each value begins with its sending time, which gives the delay of
/// each event. Every watcher must receive all events in order.
struct WatchWorkload: Sendable {
    var watchers: Int
    /// Number of streams that share the watchers.
    var streams: Int
    var withPrevious: Bool
    var valueBytes: Int
    /// If set, the number of keys. Each watcher then watches one key instead of the whole prefix. Must divide
    /// `watchers`.
    var keys: Int?

    private var eventsPerPut: Int { watchers / (keys ?? 1) }

    private static let prefix = KeySpace.root + Array("watch/".utf8)

    /// Counts the events of the watchers of one stream. Owner: the stream's event loop.
    private final class Counter {
        private(set) var events = 0
        private(set) var created = 0
        private(set) var violations: [String] = []
        private(set) var lag = Histogram()
        /// The last revision that each watcher received.
        private var delivered: [Int64: Int64] = [:]
        var isMeasuring = false

        func receive(_ message: UnsafeRawBufferPointer) {
            let now = NIODeadline.now().uptimeNanoseconds
            var first: Int64 = .max
            var last: Int64 = 0
            let reply = ReplyReader.watch(message) { event in
                if event.modRevision <= last { note("events of one response are out of order") }
                first = min(first, event.modRevision)
                last = event.modRevision
                guard isMeasuring, event.value.count >= 8 else { return }
                events += 1
                let sent = event.value.loadUnaligned(as: UInt64.self)
                lag.add(now > sent ? now - sent : 0)
            }

            guard let reply else { return note("malformed watch response") }
            if reply.isCreated { created += 1 }
            if reply.isCanceled { note("a watch \(reply.cancellation)") }

            guard reply.events > 0 else { return }
            if let before = delivered[reply.watchID], first <= before { note("an event came twice or out of order") }
            delivered[reply.watchID] = last
        }

        func note(_ text: String) {
            if violations.count < 5 { violations.append(text) }
        }

        func begin() {
            isMeasuring = true
            events = 0
            lag = Histogram()
        }
    }

    /// Puts whose values begin with the sending time.
    private final class StampedSource: LoadSource {
        let operations = ["put"]
        private let valueBytes: Int
        private let keys: Int
        private var number: Int

        init(valueBytes: Int, keys: Int, loop: Int) {
            self.keys = keys
            self.valueBytes = valueBytes
            number = loop
        }

        func next() -> LoadCall? {
            var value = [UInt8](repeating: 0x78, count: valueBytes)
            value.withUnsafeMutableBytes {
                $0.storeBytes(of: NIODeadline.now().uptimeNanoseconds, as: UInt64.self)
            }

            number = (number + 1) % keys
            let key = FillSource.key(WatchWorkload.prefix, number)
            return LoadCall(path: RPCPath(.put), message: RequestBytes.put(key: key, value: value), operation: 0)
        }

        func completed(_ call: LoadCall, reply: UnsafeRawBufferPointer) -> String? {
            ReplyReader.header(reply) == nil ? "malformed put response" : nil
        }
    }

    func run(_ target: BenchTarget, _ settings: LoadSettings) async throws(CommandError) -> BenchReport {
        try await SimpleWorkloads.withHarness(target) { (harness) throws(CommandError) in
            let progress = harness.target.progress
            progress.begin("creating \(watchers) watches")
            defer { progress.end() }
            let unwatched = target.serverUsage()
            let counters = try await open(harness)
            let watched = target.serverUsage()
            progress.end()

            var measured = settings
            measured.warmUp = .zero
            var warmUp = settings.warmUpPlan
            warmUp.clientsPerConnection = 1
            let makeSource: @Sendable (Int) -> any LoadSource = { [valueBytes, keys] in
                StampedSource(valueBytes: valueBytes, keys: keys ?? 1000, loop: $0)
            }
            if settings.warmUp > .zero { _ = try await harness.run(warmUp, title: "warm-up", makeSource) }
            _ = await settle(counters, expected: nil)

            for counter in counters { _ = await counter.onLoop { $0.begin() } }
            var report = try await SimpleWorkloads.measure(
                harness, measured, workload: "watch", operations: ["put"],
                parameters: [
                    ("watchers", "\(watchers)"), ("streams", "\(streams)"), ("val-size", "\(valueBytes)"),
                    ("prev-kv", "\(withPrevious)"),
                ], makeSource)

            let puts = Int(report.result.calls)
            progress.begin("waiting for the last events")
            let seen = await settle(counters, expected: puts * eventsPerPut)
            if let use = report.server, let after = target.serverUsage() {
                // The server still sends events after it has acknowledged the last put, so its usage is read again.
                report.server = ServerUse(before: use.before, after: after)
            }

            if keys != nil, let unwatched, let watched {
                let bytes = watched.anonymousBytes - unwatched.anonymousBytes
                report.figures.append(("server_bytes_per_watch", Double(bytes) / Double(watchers)))
            }

            try await conclude(&report, counters, puts: puts, seen: seen)
            return report
        }
    }

    private func conclude(
        _ report: inout BenchReport, _ counters: [NIOLoopBound<Counter>], puts: Int, seen: Int
    ) async throws(CommandError) {
        var lag = Histogram()
        for counter in counters {
            let part = await counter.onLoop { ($0.lag, $0.violations) }
            guard let part else { throw .failure("an event loop has stopped") }
            lag.merge(part.0)
            report.failures += part.1
        }

        report.figures.append(("events", Double(seen)))
        report.figures.append(("events_per_second", Double(seen) / report.seconds))
        if let server = report.server, server.cpuMicroseconds > 0 {
            report.figures.append(("events_per_server_cpu_second", Double(seen) / server.cpuMicroseconds * 1e6))
        }
        for (name, fraction) in [("p50", 0.5), ("p99", 0.99), ("p999", 0.999)] {
            report.figures.append(("event_lag_\(name)_ms", Double(lag.percentile(fraction)) / 1e6))
        }

        if seen != puts * eventsPerPut {
            report.failures.append("watchers got \(seen) events of \(puts * eventsPerPut)")
        }
    }

    /// Returns the request that creates a watch. If `keys` is set, consecutive watchers watch the same key.
    private func request(_ watcher: Int) -> [UInt8] {
        RequestBytes.watch(
            key: keys == nil ? Self.prefix : FillSource.key(Self.prefix, watcher / eventsPerPut),
            end: keys == nil ? KeyRange.prefixEnd(Self.prefix) : [], startRevision: 0, withPrevious: withPrevious,
            progressNotify: false)
    }

    /// Opens the streams and returns when all watches are created.
    private func open(_ harness: LoadHarness) async throws(CommandError) -> [NIOLoopBound<Counter>] {
        var counters: [NIOLoopBound<Counter>] = []
        for index in 0..<streams {
            let connection = harness.connection(forStream: index)
            let counter = try? await connection.eventLoop.submit {
                let counter = Counter()
                let stream = connection.openStream(
                    RPCPath(.watch), onMessage: { counter.receive($0) },
                    onEnd: { counter.note("a watch stream ended: \($0)") })
                for watcher in stride(from: index, to: watchers, by: streams) { stream.send(request(watcher)) }
                return NIOLoopBound(counter, eventLoop: connection.eventLoop)
            }.get()
            guard let counter else { throw .failure("cannot open a watch stream") }
            counters.append(counter)
        }

        let deadline = NIODeadline.now() + .seconds(30)
        while NIODeadline.now() < deadline {
            var created = 0
            for counter in counters { created += await counter.onLoop { $0.created } ?? 0 }
            if created == watchers { return counters }
            try? await Task.sleep(for: .milliseconds(20))
        }
        throw .failure("not all watches were created within 30 s")
    }

    /// Waits until `expected` events have arrived, or until no event has arrived for 3 s (1 s without `expected`).
    /// Returns their number.
    private func settle(_ counters: [NIOLoopBound<Counter>], expected: Int?) async -> Int {
        var last = -1
        var lastChange = NIODeadline.now()
        while true {
            var seen = 0
            for counter in counters { seen += await counter.onLoop { $0.events } ?? 0 }
            if let expected, seen >= expected { return seen }

            if seen != last {
                last = seen
                lastChange = .now()
            } else if NIODeadline.now() - lastChange > .seconds(expected == nil ? 1 : 3) {
                return seen
            }
            try? await Task.sleep(for: .milliseconds(20))
        }
    }
}
