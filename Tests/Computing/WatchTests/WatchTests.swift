import MartletPrimitives
import MartletWatch
import MartletWire
import Testing

/// Runs random operations and compares with a model. See `WatchSimulation`.
@Suite struct WatchTests {
    @Test(arguments: Array(1...60) as [UInt64]) func keepsItsGuarantees(seed: UInt64) throws {
        let store = FakeStore()
        store.keepsPrevious = seed % 3 > 0
        var simulation = WatchSimulation(seed: seed, store: store)
        try simulation.run(steps: 1500)
        #expect(simulation.delivered > 0)
    }

    /// The same test with the real store in memory, including its tail, persistence, compaction and sweeps.
    @Test(arguments: Array(1...40) as [UInt64]) func keepsItsGuaranteesOverTheStore(seed: UInt64) throws {
        var simulation = WatchSimulation(seed: seed, store: try RealStore(seed: seed))
        try simulation.run(steps: 1500)
        #expect(simulation.delivered > 0)
    }

    /// The same test with a hub that must wait for every read from the disk, while writes and compactions go on.
    @Test(arguments: Array(1...40) as [UInt64]) func keepsItsGuaranteesWithASlowDisk(seed: UInt64) throws {
        let store = try RealStore(seed: seed, tailBytesMax: Int(seed % 4) * 1000 + 1, readsLater: true)
        var simulation = WatchSimulation(seed: seed, store: store)
        try simulation.run(steps: 1500)
        #expect(simulation.delivered > 0)
    }

    /// A watcher that waits for the disk gets nothing, not even progress. It delays no other, on the same keys or not.
    @Test func onlyWatchersThatNeedTheDiskWait() throws {
        let store = try RealStore(seed: 1, tailBytesMax: 1, readsLater: true)
        try store.write([Change(key: "a", value: "old")])
        try store.shortenTail()

        let test = TestHub(store.source)
        let history = TestStream(test.hub)
        let previous = TestStream(test.hub)
        let plain = TestStream(test.hub)
        history.create("a", start: 2)
        previous.create("a") { $0.prevKv = true }
        try store.write([Change(key: "a", value: "new")])
        try test.publish(store)

        plain.create("a", start: 3)
        #expect(previous.stream.requestProgress() == .accepted)
        try test.settle()
        #expect(plain.readEvents().map(\.value) == ["new"])
        #expect(history.read().allSatisfy { $0.created })
        #expect(previous.read().allSatisfy { $0.created })

        while try store.advanceReads() { try test.settle() }
        #expect(history.readEvents().map(\.value) == ["old", "new"])
        let responses = previous.read()
        #expect(responses.map(\.isProgress) == [false, true])
        #expect(responses.first?.events.first?.previousValue == "old")
    }

    /// The simulation really causes the intended situations.
    @Test func simulationIsNotIdle() throws {
        var compacted = 0
        var progress = 0
        var fragments = 0
        var history = 0
        for seed in 1001...1010 as ClosedRange<UInt64> {
            let store = FakeStore()
            var simulation = WatchSimulation(seed: seed, store: store)
            try simulation.run(steps: 1500)
            compacted += simulation.compactedWatches
            progress += simulation.progressSeen
            fragments += simulation.fragmentsSeen
            history += store.historyReads
        }

        #expect(compacted > 20)
        #expect(progress > 100)
        #expect(fragments > 100)
        #expect(history > 100)
    }

    /// The same seed gives the same run, including the number of bytes.
    @Test func isDeterministic() throws {
        let counters = try (0..<2).map { _ in
            var simulation = WatchSimulation(seed: 77, store: FakeStore())
            try simulation.run(steps: 2000)
            return simulation.test.hub.counters
        }
        #expect(counters[0] == counters[1])
    }

    /// Thousands of different ranges are added and removed, some of them nested. Each event must find exactly its
    /// watchers.
    @Test(arguments: Array(1...4) as [UInt64]) func matchesManyRanges(seed: UInt64) throws {
        var random = PRNG(seed: seed)
        let store = FakeStore()
        let test = TestHub(store)
        let stream = TestStream(test.hub)
        func randomKey() -> Bytes {
            Bytes((0..<random.next(in: 1..<4)).map { _ in UInt8(0x61 + random.next(in: 0..<6)) })
        }

        var open: [(id: Int64, key: Bytes, end: Bytes)] = []
        var nextID: Int64 = 0
        for _ in 0..<60 {
            for _ in 0..<random.next(in: 0..<60) {
                let key = randomKey()
                let end = [Bytes(), Bytes([0]), randomKey(), key.successor][random.next(in: 0..<4)]
                if end.count > 0, end != Bytes([0]), key >= end { continue }
                stream.create(key, end: end)
                open.append((nextID, key, end))
                nextID += 1
            }

            for _ in 0..<random.next(in: 0..<40) where !open.isEmpty {
                let index = random.next(in: 0..<open.count)
                _ = stream.stream.cancel(watchID: open[index].id)
                open.swapAt(index, open.count - 1)
                open.removeLast()
            }
            _ = stream.read()

            let key = randomKey()
            store.put(key)
            try test.publish(store)
            let expected = open.filter { watch in
                if watch.end.isEmpty { return watch.key == key }
                return watch.key <= key && (watch.end == Bytes([0]) || key < watch.end)
            }
            #expect(stream.read().map(\.watchID).sorted() == expected.map(\.id).sorted())
        }

        #expect(nextID > 1000)
    }

    /// A stream that is not read costs very little memory: its sink exceeds the limit by at most one response, and
    /// nothing else grows with the missed events.
    @Test func stalledStreamHoldsNothing() throws {
        var configuration = WatchConfiguration()
        configuration.batchBytesMax = 64 << 10
        let store = FakeStore()
        let test = TestHub(store, configuration)
        let stalled = TestStream(test.hub)
        let open = TestStream(test.hub)
        stalled.sink.highMark = 16 << 10
        for _ in 0..<50 { stalled.create("k", end: "l") { $0.prevKv = true } }
        open.create("k", end: "l")

        let value = Bytes(Array(repeating: 1, count: 1000))
        var received = 0
        for index in 0..<20_000 {
            store.put(Bytes(utf8: "k\(index % 10)"), value)
            if index % 7 == 0 { try test.publish(store) }
            if index % 1000 == 0 { store.shortenTail() }
            _ = stalled.stream.requestProgress()
            test.hub.tick(now: UInt64(index) << 40)
            received += open.readEvents().count
        }
        try test.publish(store)
        received += open.readEvents().count

        #expect(received == 20_000, "others do not wait for it")
        #expect(stalled.sink.bufferedBytesMax < (16 << 10) + (64 << 10) + 4096)
        #expect(test.hub.counters.slowWatchers == 50)
        #expect(test.hub.counters.pendingRevisions > 900_000)
        #expect(!test.isScheduled, "nothing to do until it reads")

        // When the client reads again, it gets all events in parts of limited size.
        var events = 0
        while stalled.sink.bufferedBytes > 0 {
            events += stalled.readEvents().count
            stalled.stream.becameWritable()
            try test.settle()
        }
        #expect(events == 50 * 20_000)
        #expect(stalled.sink.bufferedBytesMax < (16 << 10) + (64 << 10) + 4096)
        #expect(test.hub.counters.slowWatchers == 0)
    }

    /// A thousand watchers of one prefix, each with its own stream, all get every event. Each event is encoded once.
    @Test func manyWatchersOfOnePrefix() throws {
        let store = FakeStore()
        let test = TestHub(store)
        let streams = (0..<1000).map { _ in TestStream(test.hub) }
        for stream in streams { stream.create("/registry/pods/", end: "/registry/pods0") }

        for index in 0..<30 {
            store.put(Bytes(utf8: "/registry/pods/\(index)"))
            store.put(Bytes(utf8: "/registry/nodes/\(index)"))
            if index % 3 == 0 { try test.publish(store) }
        }
        try test.publish(store)

        for stream in streams { #expect(stream.readEvents().count == 30) }
        #expect(test.hub.counters.eventsSent == 30_000)
    }
}

extension Bytes {
    /// The end of the range of all keys that begin with these bytes.
    var successor: Bytes {
        var copy = array
        copy[copy.count - 1] += 1
        return Bytes(copy)
    }
}
