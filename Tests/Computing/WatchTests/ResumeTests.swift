import MartletPrimitives
import MartletWatch
import MartletWire
import Testing

/// Watchers that start at an old revision.
@Suite struct ResumeTests {
    @Test("watchers that resume at different revisions cost about two passes over the history") func apart() throws {
        let store = FakeStore()
        let keys = (1000..<3000).map { Bytes(utf8: "w\($0)/") }
        for _ in 0..<1000 { store.put("other") }
        store.write(keys.map { Change(key: $0, value: "v") })
        store.shortenTail()

        var configuration = WatchConfiguration()
        configuration.historyRevisionsMax = 20
        let test = TestHub(store, configuration)
        let stream = TestStream(test.hub)
        var random = PRNG(seed: 1)
        for key in keys { stream.create(key, end: key.successor, start: Int64(random.next(in: 2..<1000))) }
        try test.settle()

        #expect(stream.readEvents().map(\.key).sorted() == keys)
        #expect(store.historyReads <= 2 * 51)
        #expect(stream.sink.roomChecks < 5 * keys.count, "a scan visits watchers for which it has no events")
    }

    @Test("watchers that resume one after another share their reads, and a single one does not wait")
    func oneAfterAnother() throws {
        let store = FakeStore()
        for _ in 0..<200 { store.put("other") }
        store.put("a")
        store.shortenTail()
        let test = TestHub(store)
        let stream = TestStream(test.hub)
        var intervals = 0
        test.hub.gatherArrivals { intervals += 1 }

        for _ in 0..<50 {
            stream.create("a", start: 2)
            try test.settle()
        }
        stream.create("a", start: 200)
        try test.settle()
        #expect(stream.read().filter { !$0.created }.map(\.watchID) == [0, 1, 2, 3, 50])

        _ = stream.stream.cancel(watchID: 10)
        test.hub.endArrivalInterval()
        try test.settle()
        #expect(stream.readEvents().count == 45)
        #expect(store.historyReads == 6)

        test.hub.endArrivalInterval()
        #expect(intervals == 2)
        stream.create("a", start: 2)
        try test.settle()
        #expect(stream.readEvents().count == 1)
    }

    @Test("a history is read with its previous values only while the watchers need many of them")
    func previousValuesOfOtherKeys() throws {
        let store = FakeStore()
        for round in 0..<10 {
            for _ in 0..<19 { store.put("other") }
            store.put("rare", Bytes(utf8: "\(round)"))
        }
        store.shortenTail()

        var configuration = WatchConfiguration()
        configuration.historyRevisionsMax = 20
        let test = TestHub(store, configuration)
        let stream = TestStream(test.hub)

        stream.create("rare", start: 2) { $0.prevKv = true }
        try test.settle()
        #expect(stream.readEvents().dropFirst().map(\.previousValue) == (0..<9).map { Bytes(utf8: "\($0)") })
        #expect(store.historyReadsWithPrevious == 2)

        stream.create("other", start: 2) { $0.prevKv = true }
        try test.settle()
        #expect(store.historyReadsWithPrevious == 2 + 9)
    }

    @Test("a watcher catches up while older ones keep arriving") func noStarvation() throws {
        let store = FakeStore()
        for _ in 0..<500 { store.put("other") }
        store.put("a")
        store.shortenTail()

        var configuration = WatchConfiguration()
        configuration.historyRevisionsMax = 10
        configuration.turnScansMax = 1
        let test = TestHub(store, configuration)
        let stream = TestStream(test.hub)
        stream.create("a", start: 480)
        for _ in 0..<60 {
            stream.create("b", start: 2)
            try test.turn()
        }

        #expect(stream.readEvents().map(\.key) == ["a"])
    }

    @Test("only a new watch at the compacted revision lacks its previous value", arguments: [false, true])
    func atCompactedRevision(isDistributed: Bool) throws {
        let store = FakeStore()
        store.put("a", "1")
        let test = TestHub(store)
        let live = TestStream(test.hub)
        live.create("a") { $0.prevKv = true }
        live.sink.highMark = 0

        store.put("a", "2")
        store.put("a", "3")
        store.compact(to: 3)
        if isDistributed { try test.publish(store) }

        let new = TestStream(test.hub)
        new.create("a", start: 3) { $0.prevKv = true }
        live.sink.highMark = .max
        live.stream.becameWritable()
        try test.publish(store)

        #expect(new.read().flatMap(\.hasPrevious) == [false, true])
        #expect(live.readEvents().map(\.previousValue) == ["1", "2"])
    }
}
