import MartletMVCC
import MartletPrimitives
import MartletWatch
import MartletWire
import Testing

/// Revision 102 deletes 100 values of 1 kB that are on the disk. The limits make that a large revision.
@Suite struct LargeRevisionTests {
    private static let keys = (100..<200).map { Bytes(utf8: "k\($0)") }
    private static let value = Bytes(Array(repeating: 7, count: 1000))
    private let store: RealStore
    private var configuration = WatchConfiguration()

    init() throws {
        store = try RealStore(seed: 1, tailBytesMax: 1, readsLater: true)
        for key in Self.keys { try store.write([Change(key: key, value: Self.value)]) }
        try store.shortenTail()

        configuration.batchBytesMax = 1000
        configuration.previousBytesMax = 5000
        configuration.revisionBytesMax = 50_000
        configuration.fragmentBytesMax = 3000
    }

    /// Opens a stream that takes one part at a time.
    private func watch(_ test: TestHub, from start: Int64 = 0, fragments: Bool = false) -> TestStream {
        let stream = TestStream(test.hub)
        stream.sink.highMark = 1
        stream.create("k", end: "l", start: start) {
            $0.prevKv = true
            $0.fragment = fragments
        }
        _ = stream.read()
        stream.stream.becameWritable()
        return stream
    }

    private func deleteAll(_ test: TestHub) throws {
        try store.write(Self.keys.map { Change(key: $0, value: nil) })
        try test.publish(store, readsDisk: true)
    }

    private func readAll(_ stream: TestStream, _ test: TestHub) throws -> [Response] {
        var responses: [Response] = []
        for _ in 0..<200 {
            responses += stream.read()
            stream.stream.becameWritable()
            try test.publish(store, readsDisk: true)
        }
        return responses
    }

    @Test("one message is produced as the client reads it", arguments: [false, true])
    func oneMessage(resumes: Bool) throws {
        let test = TestHub(store.source, configuration)
        var stream = watch(test)
        try deleteAll(test)
        if resumes {
            try store.shortenTail()
            stream = watch(test, from: 102)
        }
        try store.write([Change(key: "k-next", value: "v")])
        try test.publish(store, readsDisk: true)
        #expect((1..<6000).contains(stream.sink.incomplete.count))

        let responses = try readAll(stream, test)
        #expect(responses.map { $0.events.map(\.key) } == [Self.keys, ["k-next"]])
        #expect(responses.first?.events.allSatisfy { $0.previousValue == Self.value } == true)
    }

    @Test("fragments are produced as the client reads them") func fragments() throws {
        let test = TestHub(store.source, configuration)
        let stream = watch(test, fragments: true)
        try deleteAll(test)

        let responses = try readAll(stream, test)
        #expect(responses.flatMap(\.events).map(\.key) == Self.keys)
        #expect(responses.firstIndex { !$0.fragment } == responses.count - 1)
        #expect(stream.sink.bufferedBytesMax < 6000)
    }

    @Test("a client that does not read delays no other") func stalledClient() throws {
        let test = TestHub(store.source, configuration)
        let stalled = watch(test)
        let other = watch(test)
        try deleteAll(test)

        #expect(try readAll(other, test).map(\.events.count) == [100])
        #expect(stalled.sink.incomplete.count < 6000)
    }

    @Test("a compaction waits until the message is read or its stream is closed", arguments: [false, true])
    func compaction(closes: Bool) throws {
        let test = TestHub(store.source, configuration)
        let stream = watch(test)
        try deleteAll(test)
        try store.write([Change(key: "other", value: "v")])
        try store.compact(to: 103)
        try store.sweep()
        #expect(store.store.numbers().sweptRevision == 101)

        if closes {
            stream.stream.close()
        } else {
            let events = try readAll(stream, test).flatMap(\.events)
            #expect(events.count { $0.previousValue == Self.value } == 100)
        }

        try store.sweep()
        #expect(store.store.numbers().sweptRevision == 103)
    }

    @Test("replies follow the message, even if they cancel its watcher") func replies() throws {
        let test = TestHub(store.source, configuration)
        let stream = watch(test)
        try deleteAll(test)
        #expect(stream.stream.cancel(watchID: 0) == .accepted)
        stream.create("other")

        let responses = try readAll(stream, test)
        #expect(responses.map(\.events.count) == [100, 0, 0])
        #expect(responses.map(\.canceled) == [false, true, false])
        #expect(responses.map(\.created) == [false, false, true])
    }

    @Test("a revision that fits into no message ends the watch as compacted, unless it allows fragments")
    mutating func tooLarge() throws {
        configuration.responseBytesMax = 100_000
        let test = TestHub(store.source, configuration)
        let whole = watch(test)
        let fragmented = watch(test, fragments: true)
        try deleteAll(test)

        #expect(try readAll(whole, test).map(\.compactRevision) == [103])
        #expect(try readAll(fragmented, test).flatMap(\.events).count == 100)
    }

    @Test("the previous values of many small deletions are not read at once", arguments: [false, true])
    mutating func manyDeletions(leavesTail: Bool) throws {
        configuration.batchBytesMax = 1 << 20
        for key in Self.keys { try store.write([Change(key: key, value: nil)]) }
        if leavesTail { try store.shortenTail() }
        let test = TestHub(store.source, configuration)
        let stream = watch(test, from: 102)

        let events = try readAll(stream, test).flatMap(\.events)
        #expect(events.count { $0.previousValue == Self.value } == 100)
        #expect(stream.sink.bufferedBytesMax < 7000)
    }
}
