import MVCC
import Primitives
import Testing
import Watch

@Suite struct RevisionNewsTests {
    private let fixture: RealStore
    private let interest = WatchInterest()
    private let hub: WatchHub
    private var news: RevisionNews

    init() throws {
        fixture = try RealStore(seed: 1, tailBytesMax: 1 << 20)
        hub = WatchHub(source: fixture.source, random: PRNG(seed: 1), interest: interest) {}
        news = RevisionNews(store: fixture.store, skippedBytesMax: 100_000)
    }

    private mutating func isTold(_ key: Bytes, valueBytes: Int = 1) throws -> Bool {
        try fixture.write([Change(key: key, value: Bytes([UInt8](repeating: 1, count: valueBytes)))])
        news.update()
        return news.concerns(interest)
    }

    @Test("A hub is told of its own resources only, and of nothing after its watchers have gone")
    mutating func ownResources() throws {
        let stream = TestStream(hub)
        stream.create("/registry/pods/", end: "/registry/pods0")
        stream.create("/registry/secrets/a")
        let keys: [Bytes] = ["/registry/pods/a", "/registry/secrets/a", "/registry/podtemplates/a", "/registry/", "a"]
        let told = try keys.map { try isTold($0) }
        #expect(told == [true, true, false, false, false])
        stream.stream.close()
        let toldAfter = try keys.filter { try isTold($0) }
        #expect(toldAfter.isEmpty)
    }

    @Test("A hub is told after many skipped bytes, and of a compaction")
    mutating func staysNearTheStore() throws {
        TestStream(hub).create("a")
        let told = try (0..<4).map { _ in try isTold("b", valueBytes: 40_000) }
        #expect(told == [false, false, true, false])
        try fixture.compact(to: fixture.currentRevision)
        news.update()
        let isToldOfCompaction = news.concerns(interest)
        #expect(isToldOfCompaction)
    }

    @Test("A watcher survives the compaction of skipped revisions before a large one")
    mutating func compactionBeforeLargeRevision() throws {
        var configuration = WatchConfiguration()
        configuration.revisionEventsMax = 2
        let small = WatchHub(source: fixture.source, configuration: configuration, random: PRNG(seed: 1)) {}
        let stream = TestStream(small)
        stream.create("a")
        for _ in 0..<3 { _ = try isTold("b") }
        try fixture.compact(to: fixture.currentRevision)
        try fixture.write(["a", "b", "c"].map { Change(key: $0, value: "1") })
        small.newRevisions(upTo: fixture.currentRevision)
        for _ in 0..<10 { try small.turn() }
        #expect(stream.readEvents().count == 1)
    }

    @Test("A hub that is not told has missed no event", arguments: 0..<10 as Range<UInt64>)
    mutating func missesNothing(seed: UInt64) throws {
        var random = PRNG(seed: seed)
        // With half of the seeds, key lengths are near the filter's maximum prefix length.
        let stem = [UInt8](repeating: 7, count: seed % 2 == 0 ? 0 : 61)
        func key() -> Bytes {
            Bytes(stem + (0...random.next(in: 0..<4)).map { _ in [0, 1, 2, 254, 255][random.next(in: 0..<5)] })
        }
        var streams: [TestStream] = []
        var skipped = 0
        for _ in 0..<200 {
            if streams.count == 2 { streams.removeFirst().stream.close() }
            streams.append(TestStream(hub))
            streams.last?.create(key(), end: [Bytes(), key(), key(), Bytes([0])][random.next(in: 0..<4)])
            for _ in 0..<5 {
                let told = try isTold(key())
                hub.newRevisions(upTo: news.revision)
                let events = streams.flatMap { $0.readEvents() }
                #expect(told || events.isEmpty)
                if !told { skipped += 1 }
            }
        }
        #expect(skipped > 50)
    }
}
