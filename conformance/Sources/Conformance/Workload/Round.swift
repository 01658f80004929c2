import FoundationEssentials
import MartletPrimitives

/// Records one history under a new prefix. It fills the store, runs the random mix, and empties the store again.
/// Watches run throughout. Each wait is limited by the time without progress, so a slow store only takes longer.
struct Round: Sendable {
    typealias Restart = @Sendable () async throws -> Void

    private static let resources = ["configmaps/", "events/", "leases/", "pods/", "secrets/"]
    /// All clients begin their operations at multiples of this time, so that their requests overlap.
    private static let beat = Duration.milliseconds(15)

    let recorder: Recorder
    private let seed: UInt64
    private let duration: Duration
    private let isPrivate: Bool
    private let restart: Restart?
    private let writers: [RecordingClient]
    private let watchers: [RecordingClient]

    /// On a slow store, the mix goes on until this many writes have succeeded.
    private var writesMin: Int { max(200, Int(duration / .milliseconds(25))) }

    init(_ context: CaseContext, seed: UInt64, duration: Duration, restart: Restart?) {
        let recorder = Recorder(prefix: context.prefix + "\(seed)/")
        self.recorder = recorder
        self.seed = seed
        self.duration = duration
        self.restart = restart
        isPrivate = context.target.requestGuard.access != .shared
        writers = (0..<8).map { RecordingClient($0, recorder, like: context.target) }
        watchers = (8..<12).map { RecordingClient($0, recorder, like: context.target) }
    }

    /// Throws a `Violation` if the store makes no progress. The history up to then can still be checked.
    func run() async throws {
        recorder.with { $0.history.mayHaveForeignCompactions = !isPrivate }
        let before = try await writers[0].readPatiently(.init(form: .get, keys: .only("marker"))).page?.revision ?? 0
        let first = try await put("marker", label: "first", by: writers[0])

        let last = try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask { try await watchThroughout("", from: min(before, first) + 1, by: watchers[0]) }
            for (number, resource) in Self.resources.enumerated() {
                group.addTask { try await watchThroughout(resource, from: first + 1, by: writers[number]) }
            }
            try await fill()

            for client in watchers {
                group.addTask { try await watchAtRandom(client) }
                group.addTask { try await watchInCrowd(client) }
            }
            try await mix()
            try await floodWithEvents()
            try await readEverything()
            try await awaitExpiry()
            try await empty()

            let last = try await put("marker", label: "last", by: writers[0])
            recorder.with { $0.isOver = true }
            try await group.waitForAll()
            return last
        }
        recorder.with { if !$0.hasWitnessGap { $0.history.witnessedRevision = last } }

        // If the revision before the round can still be read, nobody has compacted a later one.
        let probe = try await writers[0].readPatiently(.init(form: .list, keys: .under("pods/"), revision: before))
        if probe.page != nil { recorder.with { $0.history.mayHaveForeignCompactions = false } }
    }

    func close() async {
        for client in writers + watchers { await client.target.close() }
    }

    // MARK: Phases

    /// Creates lists of more than 4 MB and of more than 1,000 rows. A slow store gets just over 500 rows.
    private func fill() async throws {
        let end = recorder.now + duration / 4
        try await onEachWriter { client in
            try await put("secrets/default/s\(client.number)", label: "s\(client.number)", bytes: 550_000, by: client)

            for number in stride(from: client.number, to: 1100, by: writers.count) {
                if number >= 520, recorder.now > end { break }
                try await put("configmaps/n\(number % 3)/c\(number)", label: "c\(number)", by: client)
            }
        }
    }

    private func mix() async throws {
        try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask { try await onEachWriter { try await sendRequests($0) } }
            group.addTask { try await direct() }
            if isPrivate { group.addTask { try await compactAtRandom() } }
            for try await _ in group {}
        }
    }

    /// Lets the mix run for its time in three parts, and restarts the store between them.
    private func direct() async throws {
        for part in 0..<3 {
            let outageCount = recorder.with { $0.outageCount }
            if part > 0 { try await restartStore() }

            let goal = recorder.with { $0.revisions.count } + writesMin / 3
            let end = recorder.now + duration / 3
            while recorder.now < end || recorder.with({ $0.revisions.count }) < goal {
                try await Task.sleep(for: .milliseconds(47))
                try recorder.checkProgress(of: "write", since: recorder.with { $0.lastSuccess })
            }

            if part > 0, restart != nil, recorder.with({ $0.outageCount }) == outageCount {
                throw SuiteError("--restart-command interrupted no call, so it has not restarted this store")
            }
        }
        recorder.with { $0.isMixOver = true }
    }

    private func restartStore() async throws {
        guard let restart else { return }

        let start = recorder.now
        recorder.with { $0.isRestarting = true }
        try await restart()

        let remark = History.Remark(span: recorder.span(since: start), request: "restart the store", response: "done")
        recorder.with { state in
            state.history.restarts.append(remark)
            state.isRestarting = false
        }
    }

    private func sendRequests(_ client: RecordingClient) async throws {
        var mix = RequestMix(client, seed: seed)
        while !recorder.with({ $0.isMixOver }) {
            let now = recorder.now
            try await Task.sleep(for: Self.beat * (Int(now / Self.beat) + 1) - now)
            try await mix.step()
        }
    }

    /// The first compaction waits, so that some watches and reads reach far back. None overtakes the witness.
    private func compactAtRandom() async throws {
        var random = PRNG(seed: seed)
        try await Task.sleep(for: duration / 2)

        while !recorder.with({ $0.isMixOver }) {
            let age = [0, 5, 200][random.next(in: 0..<3)]
            await writers[0].compact(recorder.with { min($0.witnessReach, $0.revisions.dropLast(age).last ?? 0) })
            try await Task.sleep(for: duration / random.next(in: 10..<40))
        }
    }

    /// Attaches nearly as many keys to one lease as an API server does, unless the store is too slow for that.
    private func floodWithEvents() async throws {
        guard let lease = await writers[0].sharedLease(ttl: RequestMix.shortTTL) else { return }

        let end = recorder.now + duration / 10
        try await onEachWriter { client in
            for number in stride(from: client.number, to: 900, by: writers.count) where recorder.now < end {
                let value = RequestMix.value("f\(number)", bytes: 30)
                _ = await client.write("events/flood/f\(number)", value, ifAt: 0, lease: lease)
            }
        }
    }

    private func readEverything() async throws {
        for (resource, client) in zip(Self.resources, writers) {
            for form in [History.Query.Form.list, .stream, .count, .keys] {
                try await client.readPatiently(.init(form: form, keys: .under(resource)))
            }
            for form in [History.Query.Form.list, .stream] {
                try await client.readPages(.init(form: form, keys: .under(resource), limit: 500), atMost: 20)
            }
        }
    }

    private func awaitExpiry() async throws {
        var expiring: [History.Content?: History.Write] = [:]
        for write in recorder.with({ $0.history.writes }) where write.lease?.ttl == RequestMix.shortTTL {
            expiring[write.content] = write
        }

        let due = recorder.now + .seconds(RequestMix.shortTTL)
        while true {
            let isOverdue = recorder.isOverdue(since: due)
            let rows = try await writers[0].readPatiently(.init(form: .list, keys: .under("events/"))).page?.rows ?? []
            guard let write = rows.compactMap({ expiring[$0.content] }).first else { return }

            if isOverdue {
                let problem = "\(write.key) still exists \(Recorder.waitMax) after its lease's TTL"
                return recorder.report(Violation(.leases, problem, [write, recorder.with { $0.history.reads.last }]))
            }
            try await Task.sleep(for: .milliseconds(200))
        }
    }

    /// Deletes all objects, as the deletion of a namespace does. None may return after a compaction.
    private func empty() async throws {
        for resource in Self.resources {
            // Each watch has to deliver this write, however long it has been idle.
            try await put(resource + "default/last", label: resource, by: writers[0])

            let rows = try await writers[0].readPatiently(.init(form: .list, keys: .under(resource))).page?.rows ?? []
            try await onEachWriter { client in
                for index in stride(from: client.number, to: rows.count, by: writers.count) {
                    let start = recorder.now
                    while await client.write(rows[index].key, nil, ifAt: rows[index].revision).isUnknown {
                        try recorder.checkProgress(of: "deletion", since: start)
                    }
                }
            }
        }

        if isPrivate { await writers[0].compact(recorder.with { $0.witnessReach }) }
        try await readEverything()
    }

    // MARK: Watches

    /// Follows a prefix until the round is over. After a compaction has overtaken it, it starts again at the present.
    private func watchThroughout(_ prefix: String, from first: Int64, by client: RecordingClient) async throws {
        let isWitness = prefix.isEmpty
        var start = first
        while true {
            // The stream of the Secrets stays silent during the mix.
            let session = WatchSession(client, [(.under(prefix), start)], isCache: !isWitness && prefix != "secrets/")
            defer { session.disconnect() }

            do {
                while !recorder.with({ $0.isOver }) { try await session.follow(for: .milliseconds(50)) }
                return try await session.catchUp()
            } catch let end as WatchSession.End {
                if isWitness { recorder.with { $0.hasWitnessGap = true } }
                if end == .failed { return }
                start = recorder.with { $0.newestRevision } + 1
            }
        }
    }

    private func watchAtRandom(_ client: RecordingClient) async throws {
        var mix = RequestMix(client, seed: seed)
        while !recorder.with({ $0.isMixOver }) {
            do {
                try await mix.watch()
            } catch let end as WatchSession.End {
                if end == .failed { return }
            }
        }
    }

    /// Starts fifty watches in the past at once, as the clients of a restarted API server do.
    private func watchInCrowd(_ client: RecordingClient) async throws {
        let start = recorder.with { $0.newestRevision } + 1
        try await Task.sleep(for: duration / 8)

        let watches = Array(repeating: (keys: History.Keys.under("pods/kube/"), start: start), count: 50)
        let session = WatchSession(client, watches, isCache: false)
        defer { session.disconnect() }
        do {
            try await session.catchUp()
        } catch is WatchSession.End {
            // The session has recorded the reason.
        }
    }

    // MARK: Helpers

    private func onEachWriter(_ body: @escaping @Sendable (RecordingClient) async throws -> Void) async throws {
        try await withThrowingTaskGroup(of: Void.self) { group in
            for client in writers { group.addTask { try await body(client) } }
            for try await _ in group {}
        }
    }

    /// Writes a key until the store acknowledges that, and returns the revision.
    @discardableResult
    private func put(_ key: String, label: String, bytes: Int = 30, by client: RecordingClient) async throws -> Int64 {
        let start = recorder.now
        var expected: Int64 = 0
        var attempt = 0
        while true {
            attempt += 1
            let value = RequestMix.value("\(label).\(attempt)", bytes: bytes)
            if let revision = await client.write(key, value, ifAt: expected).revision { return revision }

            try recorder.checkProgress(of: "write of \(key)", since: start)
            try await Task.sleep(for: .milliseconds(10 * attempt))
            let current = try await client.readPatiently(.init(form: .get, keys: .only(key))).page
            expected = current?.rows.first?.revision ?? 0
        }
    }
}
