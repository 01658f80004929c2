import MartletMVCC
import MartletPrimitives
import MartletWatch
import MartletWire
import Testing

/// Tests for bugs that etcd once had (docs/internals/kubernetes-contract.md, section 10).
@Suite struct WatchBugTests {
    let store = FakeStore()

    @Test("etcd#15220: progress is not announced while a watcher lags") func issue15220() throws {
        let test = TestHub(store)
        let stream = TestStream(test.hub)
        stream.create("a")
        stream.sink.highMark = 40
        _ = stream.read()

        for _ in 0..<20 {
            store.put("a", "0123456789")
            try test.publish(store)
            _ = stream.stream.requestProgress()
        }

        var delivered: Int64 = 1
        var progress = 0
        for _ in 0..<100 {
            for response in stream.read() {
                if let last = response.events.last { delivered = last.modRevision }
                if response.isProgress {
                    #expect(response.header.revision == delivered)
                    progress += 1
                }
            }
            stream.stream.becameWritable()
            try test.settle()
        }

        #expect(delivered == 21)
        #expect(progress > 0)
    }

    @Test("a revision with many events takes many turns, and arrives in one response", arguments: [false, true])
    func largeRevision(leavesTail: Bool) throws {
        var configuration = WatchConfiguration()
        configuration.revisionEventsMax = 20
        configuration.sliceEventsMax = 10
        let keys = (100..<200).map { Bytes(utf8: "k\($0)") }
        store.write(keys.map { Change(key: $0, value: $0) })

        let test = TestHub(store, configuration)
        let all = TestStream(test.hub)
        let one = TestStream(test.hub)
        let closed = TestStream(test.hub)
        all.create("k", end: "l") { $0.prevKv = true }
        one.create("k150")
        closed.create("k1", end: "k2")

        store.write(keys.map { Change(key: $0, value: nil) })
        if leavesTail { store.shortenTail() }
        test.hub.newRevisions(upTo: store.currentRevision)
        for _ in 0..<8 { try test.turn() }
        #expect(all.readEvents().isEmpty)

        closed.stream.close()
        try test.settle()
        #expect(all.read().map { $0.events.map(\.previousValue) } == [keys])
        #expect(one.readEvents().map(\.key) == ["k150"])
        #expect(test.hub.counters.slowWatchers == 0)
    }

    @Test("the responses for a large revision are not all in memory at once") func largeResponses() throws {
        var configuration = WatchConfiguration()
        configuration.revisionEventsMax = 20
        configuration.sliceEventsMax = 100
        let test = TestHub(store, configuration)
        let stream = TestStream(test.hub)
        for end: Bytes in ["l", "m", "n"] { stream.create("k", end: end) }

        store.write((100..<200).map { Change(key: Bytes(utf8: "k\($0)"), value: "v") })
        test.hub.newRevisions(upTo: store.currentRevision)
        let counts = try (0..<20).map { _ in
            try test.turn()
            return stream.readEvents().count
        }
        #expect(counts.filter { $0 > 0 } == [100, 100, 100])
    }

    @Test("etcd#17247: no event twice when a watcher falls behind and catches up") func issue17247() throws {
        var configuration = WatchConfiguration()
        configuration.historyRevisionsMax = 3
        configuration.turnResponsesMax = 2
        let test = TestHub(store, configuration)
        let streams = (0..<7).map { _ in TestStream(test.hub) }
        for stream in streams { stream.create("a", end: "b") }

        var received = Array(repeating: [Int64](), count: streams.count)
        for round in 0..<200 {
            store.put("a", Bytes(utf8: "\(round)"))
            if round % 3 == 0 { store.shortenTail() }
            test.hub.newRevisions(upTo: store.currentRevision)
            for (index, stream) in streams.enumerated() {
                stream.sink.highMark = (round + index) % 4 == 0 ? 0 : Int.max
                stream.stream.becameWritable()
                received[index] += stream.readEvents().map(\.modRevision)
            }
            if round % 2 == 0 { try test.turn() }
        }

        for (index, stream) in streams.enumerated() {
            stream.sink.highMark = Int.max
            stream.stream.becameWritable()
            try test.settle()
            received[index] += stream.readEvents().map(\.modRevision)
            #expect(received[index] == Array(2...201))
        }
    }

    @Test("etcd#17529: under load every slow watcher catches up, and none loses events") func issue17529() throws {
        var configuration = WatchConfiguration()
        configuration.historyRevisionsMax = 64
        configuration.batchBytesMax = 4096
        configuration.turnResponsesMax = 64
        configuration.turnBytesMax = 64 << 10
        let test = TestHub(store, configuration)
        for _ in 0..<2000 { store.put("a") }
        store.shortenTail()
        try test.publish(store)

        let streams = (0..<300).map { _ in TestStream(test.hub) }
        for (index, stream) in streams.enumerated() { stream.create("a", start: Int64(2 + index * 6)) }

        var next = streams.indices.map { Int64(2 + $0 * 6) }
        var turns = 0
        var isOrdered = true
        var writing = true
        while writing || test.isScheduled {
            if writing {
                store.put("a")
                if turns % 10 == 0 { store.shortenTail() }
                test.hub.newRevisions(upTo: store.currentRevision)
            }
            try test.turn()

            for (index, stream) in streams.enumerated() {
                for event in stream.readEvents() {
                    isOrdered = isOrdered && event.modRevision == next[index]
                    next[index] += 1
                }
            }

            turns += 1
            // There are more events than one turn may send, so all watchers stay a few revisions behind.
            writing = writing && test.hub.counters.pendingRevisions > 300 * 10
            #expect(turns < 3000, "they do not catch up")
            if turns >= 3000 { break }
        }

        #expect(isOrdered)
        #expect(next.allSatisfy { $0 == store.currentRevision + 1 })
        #expect(test.hub.counters.slowWatchers == 0)
        #expect(test.hub.counters.historyScans < 3000, "watchers share scans")
    }

    @Test("etcd#18089, #19179: a delete at the compact revision is delivered") func issue18089() throws {
        let test = TestHub(store)
        store.put("a")
        store.put("a")
        store.delete("a")
        store.compact(to: 4)
        store.shortenTail()
        try test.publish(store)

        let stream = TestStream(test.hub)
        stream.create("a", start: 4) { $0.prevKv = true }
        stream.create("a", start: 3)
        try test.settle()

        let responses = stream.read()
        #expect(responses.first { $0.watchID == 0 && !$0.created }?.events.map(\.isDelete) == [true])
        #expect(responses.first { $0.watchID == 1 && $0.canceled }?.compactRevision == 4)
    }

    @Test("etcd#20221: a watch from a future revision gets no earlier events") func issue20221() throws {
        var configuration = WatchConfiguration()
        configuration.progressIntervalNanoseconds = 1000
        let test = TestHub(store, configuration)
        let stream = TestStream(test.hub)
        stream.create("a", start: 10) { $0.progressNotify = true }
        #expect(stream.read().map(\.created) == [true])

        _ = stream.stream.requestProgress()
        for now in 1...8 {
            store.put("a")
            if now == 4 { stream.sink.highMark = 0 }
            if now == 6 { stream.sink.highMark = Int.max }
            try test.publish(store)
            stream.stream.becameWritable()
            test.hub.tick(now: UInt64(now) * 2000)
            #expect(stream.read().isEmpty)
        }

        store.put("a")
        try test.publish(store)
        test.hub.tick(now: 100_000)
        let responses = stream.read()
        #expect(responses.flatMap(\.events).map(\.modRevision) == [10])
        #expect(responses.filter(\.isProgress).map(\.header.revision) == [10], "the request from before is answered")
    }

    @Test("k8s#76675: prev_kv is there even when compaction overtakes delivery") func issue76675() throws {
        let test = TestHub(store)
        let stream = TestStream(test.hub)
        stream.create("a") { $0.prevKv = true }
        _ = stream.read()

        store.put("a", "1")
        store.put("a", "2")
        store.delete("a")
        store.compact(to: 4)
        try test.publish(store)

        let response = try #require(stream.read().first)
        #expect(response.events.map(\.previousValue) == ["", "1", "2"])
        #expect(response.hasPrevious == [false, true, true])
    }

    @Test("k8s#76675: prev_kv is present for writes from before the first watch") func previousFromBefore() throws {
        store.keepsPrevious = false
        store.put("a", "1")
        let test = TestHub(store)
        let stream = TestStream(test.hub)
        stream.create("a", start: 2) { $0.prevKv = true }
        stream.create("a")
        try test.settle()
        #expect(store.isPreviousWanted)

        store.put("a", "2")
        store.delete("a")
        store.put("a", "3")
        try test.publish(store)
        let responses = stream.read().filter { $0.watchID == 0 && !$0.created }
        #expect(responses.flatMap(\.events).map(\.previousValue) == ["", "1", "2", ""])
        #expect(responses.flatMap(\.hasPrevious) == [false, true, true, false])

        store.put("a", "4")
        store.historyError = .closed
        #expect(throws: StoreError.closed) { try test.publish(store) }

        store.historyError = nil
        // In production the process would stop here. This test continues, to prove that no event is lost.
        test.hub.newRevisions(upTo: store.currentRevision)
        try test.settle()
        #expect(stream.read().flatMap(\.events).map(\.value) == ["4", "4"])
    }

    @Test("a compaction cancels the lagging watchers that need it, and no others")
    func compactionWhileLagging() throws {
        let test = TestHub(store)
        let stalled = TestStream(test.hub)
        let open = TestStream(test.hub)
        stalled.create("a")
        stalled.create("b")
        open.create("a")
        _ = stalled.read()
        stalled.sink.highMark = 0

        for _ in 0..<10 { store.put("a") }
        try test.publish(store)
        store.put("b")
        try test.publish(store)
        store.compact(to: 8)
        try test.publish(store)
        #expect(stalled.read().isEmpty, "nothing is sent where there is no room")

        stalled.sink.highMark = Int.max
        stalled.stream.becameWritable()
        try test.settle()
        let responses = stalled.read()
        #expect(responses.filter(\.canceled).map { [$0.watchID, $0.compactRevision] } == [[0, 8]])
        #expect(responses.filter { $0.watchID == 1 }.flatMap(\.events).map(\.modRevision) == [12])
        #expect(open.readEvents().count == 10)
    }

    @Test("unreadable history is an error, and no watcher gets events") func brokenHistory() throws {
        for _ in 0..<10 { store.put("a") }
        store.shortenTail()
        let test = TestHub(store)
        let stream = TestStream(test.hub)
        stream.create("a", start: 2)

        store.historyError = .closed
        #expect(throws: StoreError.closed) { try test.turn() }
        #expect(stream.read().map(\.created) == [true])
    }
}
