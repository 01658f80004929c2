import FoundationEssentials
import MartletPrimitives

/// The random requests of one client. Each resource has its own role:
///
/// - `leases/` has two keys, over which all clients race.
/// - `pods/` has a few dozen keys with similar names, which clients write from their outdated caches.
/// - `events/` has keys that share leases.
/// - `configmaps/` has many keys and `secrets/` has large ones. Neither changes during the mix.
///
/// Owner: one task.
struct RequestMix {
    static let shortTTL: Int64 = 4
    private static let longTTL: Int64 = 3660
    private static let namespaces = ["pods/kube/", "pods/kube-system/", "pods/kube0/"]
    private static let busyPrefixes = ["leases/", "pods/", "pods/", "events/"] + namespaces
    private static let allBytes = Data(0...255)

    private let client: RecordingClient
    private let recorder: Recorder
    private var random: PRNG
    /// The mod revisions that this client has last seen.
    private var cache: [String: Int64] = [:]
    private var writeCount = 0

    init(_ client: RecordingClient, seed: UInt64) {
        self.client = client
        recorder = client.recorder
        random = PRNG(seed: seed &* 100 &+ UInt64(client.number))
    }

    /// A binary value that begins with its label.
    static func value(_ label: String, bytes: Int) -> Data {
        var value = Data((label + "\0").utf8)
        while value.count < bytes { value.append(allBytes.prefix(bytes - value.count)) }
        return value
    }

    /// Makes one operation, which may take several calls.
    mutating func step() async throws {
        switch random.next(in: 0..<200) {
        case 0..<50:
            let key = contendedKey()
            await refresh(key)
            await change(key, deletesOneIn: 3)
        case 50..<90: await change(podKey(), deletesOneIn: 6)
        case 90..<110: await changeEvent()
        case 110..<125: await refresh(podKey())
        case 125..<145: await client.read(.init(form: .get, keys: .only(anyKey()), revision: pastRevision()))
        case 145..<160: await client.read(.init(form: pick([.count, .keys]), keys: .under(pick(Self.busyPrefixes))))
        case 160..<199: try await list(pick(Self.busyPrefixes), limits: [0, 1, 2, 5, 10, 500])
        default: try await list("configmaps/", limits: [0, 100, 500, 1000, 10_000])
        }
    }

    /// Follows a few watches on one stream for a moment. In between, it cancels one or resumes all.
    mutating func watch() async throws {
        let isCache = random.chance(oneIn: 2)
        var watches: [(keys: History.Keys, start: Int64)] = []
        for _ in 0..<random.next(in: 1..<4) {
            var keys = History.Keys.under(pick(Self.busyPrefixes))
            if !isCache, random.chance(oneIn: 3) { keys = .only(anyKey()) }
            watches.append((keys, pastRevision() + 1))
        }

        let session = WatchSession(client, watches, isCache: isCache)
        defer { session.disconnect() }
        for _ in 0..<2 {
            try await session.follow(for: .milliseconds(random.next(in: 10..<400)))
            if random.chance(oneIn: 2) { session.disconnect() } else { await session.cancelOne() }
        }
        try await session.follow(for: .milliseconds(50))
        try await session.catchUp()
    }

    private mutating func refresh(_ key: String) async {
        guard let page = await client.read(.init(form: .get, keys: .only(key))).page else { return }
        cache[key] = page.rows.first?.revision
    }

    private mutating func changeEvent() async {
        let key = "events/default/e\(random.next(in: 0..<200))"
        var lease: History.Lease?
        if !random.chance(oneIn: 10) {
            lease = await client.sharedLease(ttl: pick([Self.shortTTL, Self.shortTTL, Self.shortTTL, Self.longTTL]))
        }
        await change(key, deletesOneIn: 8, lease: lease)
    }

    /// Writes on the cached revision, and after a conflict once more on the current one.
    private mutating func change(_ key: String, deletesOneIn: Int, lease: History.Lease? = nil) async {
        let isDeletion = random.chance(oneIn: deletesOneIn)
        for _ in 0..<2 {
            let expected = cache[key] ?? 0
            var value: Data?
            if expected == 0 || !isDeletion { value = nextValue() }

            switch await client.write(key, value, ifAt: expected, lease: lease).outcome {
            case .succeeded(let revision):
                cache[key] = value.map { _ in revision }
                return
            case .conflict where expected == 0: await refresh(key)
            case .conflict(let row): cache[key] = row?.revision
            case .leaseNotFound, .unknown: return
            }
        }
    }

    private mutating func list(_ prefix: String, limits: [Int]) async throws {
        var query = History.Query(form: pick([.list, .stream]), keys: .under(prefix), limit: pick(limits))
        if random.chance(oneIn: 3) { query.revision = pastRevision() }
        if random.chance(oneIn: 100) { query.revision = RecordingClient.futureRevision }
        try await client.readPages(query, atMost: 4)
    }

    /// A revision of the round: a recent one, any one, or one at the edge of the last compaction.
    private mutating func pastRevision() -> Int64 {
        let offset = Int64(random.next(in: -2..<2))
        if random.chance(oneIn: 5), let compacted = recorder.with({ $0.history.compactions.last?.revision }) {
            return min(compacted + offset, recorder.with { $0.newestRevision })
        }

        let ageMax = pick([1, 10, 100, 1000, 1_000_000])
        let age = random.next(in: 0..<ageMax)
        return recorder.with { $0.revisions.dropLast(age % max(1, $0.revisions.count)).last ?? 0 }
    }

    private mutating func nextValue() -> Data {
        var bytes = random.next(in: 20..<300)
        if random.chance(oneIn: 50) { bytes *= 30 }
        if random.chance(oneIn: 500) { bytes = 70_000 }

        writeCount += 1
        return Self.value("v\(client.number).\(writeCount)", bytes: bytes)
    }

    private mutating func anyKey() -> String { pick([contendedKey(), podKey()]) }

    private mutating func contendedKey() -> String { "leases/kube-system/" + pick(["scheduler", "controllers"]) }

    private mutating func podKey() -> String { pick(Self.namespaces) + "web-\(random.next(in: 1..<13))" }

    private mutating func pick<Element>(_ choices: [Element]) -> Element { choices[random.next(in: choices.indices)] }
}
