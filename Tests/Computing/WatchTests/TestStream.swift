import MartletPrimitives
import MartletWatch
import MartletWire
import Testing

/// A response as the client sees it.
struct Response {
    var size: Int
    var header: ResponseHeader
    var watchID: Int64
    var created: Bool
    var canceled: Bool
    var compactRevision: Int64
    var reason: String
    var fragment: Bool
    var events: [ExpectedEvent]
    /// True for each event that has its previous record.
    var hasPrevious: [Bool]

    var isProgress: Bool { !created && !canceled && events.isEmpty }

    init(_ bytes: UnsafeRawBufferPointer) throws(WireError) {
        let view = try WatchResponseView(decoding: bytes)
        size = bytes.count
        header = view.header
        watchID = view.watchID
        created = view.created
        canceled = view.canceled
        compactRevision = view.compactRevision
        reason = view.cancelReason
        fragment = view.fragment

        events = []
        hasPrevious = []
        for event in view.events {
            guard let keyValue = event.keyValue else { continue }
            var copy = ExpectedEvent(key: Bytes(copying: keyValue.key), modRevision: keyValue.modRevision)
            copy.isDelete = event.isDelete
            copy.value = Bytes(copying: keyValue.value)
            copy.createRevision = keyValue.createRevision
            copy.version = keyValue.version
            copy.previousModRevision = event.previous?.modRevision ?? 0
            copy.previousValue = event.previous.map { Bytes(copying: $0.value) } ?? Bytes()
            if let previous = event.previous { #expect(Bytes(copying: previous.key) == copy.key) }
            events.append(copy)
            hasPrevious.append(event.previous != nil)
        }
    }
}

/// A sink that holds responses until the test reads them. It is writable while it holds less than `highMark` bytes.
final class TestSink: WatchStreamSink {
    var highMark = Int.max
    private(set) var bufferedBytes = 0
    private(set) var bufferedBytesMax = 0
    private var buffered: [Response] = []
    /// The first parts of a response, its announced size, and the bytes of these parts that the client has not read.
    private(set) var incomplete: [UInt8] = []
    private var announcedBytes = 0
    private var unreadPartBytes = 0
    /// The number of times that the hub has asked for room.
    private(set) var roomChecks = 0

    var isWritable: Bool {
        roomChecks += 1
        return bufferedBytes + unreadPartBytes < highMark
    }

    func send(size: Int, _ fill: (UnsafeMutableRawBufferPointer) -> Void) {
        if !incomplete.isEmpty { Issue.record("a response interrupts another") }

        let memory = UnsafeMutableRawBufferPointer.allocate(byteCount: size, alignment: 1)
        defer { memory.deallocate() }
        fill(memory)

        bufferedBytes += size
        bufferedBytesMax = max(bufferedBytesMax, bufferedBytes)
        do {
            buffered.append(try Response(UnsafeRawBufferPointer(memory)))
        } catch {
            Issue.record("a response cannot be decoded: \(error)")
        }
    }

    func beginResponse(size: Int, prefixSize: Int, _ fill: (UnsafeMutableRawBufferPointer) -> Void) {
        incomplete = [UInt8](repeating: 0, count: prefixSize)
        incomplete.withUnsafeMutableBytes { fill($0) }
        announcedBytes = size
    }

    func continueResponse(_ events: EncodedEvents, isLast: Bool) {
        incomplete += events.bytes
        unreadPartBytes += events.count
        guard isLast else { return }

        let whole = exchange(&incomplete, with: [])
        unreadPartBytes = 0
        #expect(whole.count == announcedBytes)
        send(size: whole.count) { $0.copyBytes(from: whole) }
    }

    func transferBegan(_ transfer: LargeTransfer) {}

    func transferEnded(isComplete: Bool) { #expect(isComplete) }

    /// Removes and returns up to `count` responses.
    func read(_ count: Int = Int.max) -> [Response] {
        let taken = Array(buffered.prefix(count))
        buffered.removeFirst(taken.count)
        for response in taken { bufferedBytes -= response.size }
        if buffered.isEmpty { unreadPartBytes = 0 }
        return taken
    }
}

/// A sink that holds large events as the transport does.
final class SharingSink: WatchStreamSink {
    private(set) var events: [EncodedEvents] = []
    private(set) var bytes = 0
    var isWritable: Bool { events.isEmpty }

    func send(size: Int, _ fill: (UnsafeMutableRawBufferPointer) -> Void) {
        withUnsafeTemporaryAllocation(byteCount: size, alignment: 1) { fill($0) }
    }

    func send(
        prefixSize: Int, _ fill: (UnsafeMutableRawBufferPointer) -> Void, events: EncodedEvents, _ range: Range<Int>
    ) {
        send(size: prefixSize, fill)
        self.events.append(events)
        bytes += prefixSize + range.count
    }

    func beginResponse(size: Int, prefixSize: Int, _ fill: (UnsafeMutableRawBufferPointer) -> Void) {
        send(size: prefixSize, fill)
    }

    func continueResponse(_ events: EncodedEvents, isLast: Bool) { self.events.append(events) }

    func transferBegan(_ transfer: LargeTransfer) {}

    func transferEnded(isComplete: Bool) { #expect(isComplete) }
}

/// A watch stream with its sink, and methods for the client's requests.
struct TestStream {
    let sink = TestSink()
    let stream: WatchStream

    init(_ hub: WatchHub) { stream = hub.openStream(sink: sink) }

    /// Wraps a stream that has its own sink. The `sink` property is unused.
    init(_ stream: WatchStream) { self.stream = stream }

    @discardableResult
    func create(
        _ key: Bytes, end: Bytes = Bytes(), start: Int64 = 0,
        _ change: (inout WatchCreateRequestView) -> Void = { _ in }
    ) -> WatchRequestOutcome {
        key.withUnsafeBytes { key in
            end.withUnsafeBytes { end in
                var request = WatchCreateRequestView()
                request.key = key
                request.rangeEnd = end
                request.startRevision = start
                change(&request)
                return stream.handle(.create(request))
            }
        }
    }

    func read() -> [Response] { sink.read() }
    func readEvents() -> [ExpectedEvent] { read().flatMap(\.events) }
}

/// A hub with a store. The test runs its turns.
final class TestHub {
    private(set) var hub: WatchHub!
    private(set) var isScheduled = false

    init(_ source: any WatchSource, _ configuration: WatchConfiguration = WatchConfiguration(), seed: UInt64 = 1) {
        hub = WatchHub(source: source, configuration: configuration, random: PRNG(seed: seed)) { [unowned self] in
            #expect(!isScheduled, "a turn was scheduled twice")
            isScheduled = true
        }
    }

    func turn() throws {
        guard isScheduled else { return }
        isScheduled = false
        try hub.turn()
        hub.checkInvariants()
    }

    /// Runs turns until there is no work. Fails after `turnsMax` turns.
    func settle(turnsMax: Int = 100_000) throws {
        var turns = 0
        while isScheduled {
            try turn()
            turns += 1
            try #require(turns <= turnsMax, "the hub does not come to rest")
        }
    }

    /// Tells the hub about all revisions, and runs its turns.
    func publish(_ store: any TestStore, readsDisk: Bool = false) throws {
        hub.newRevisions(upTo: store.currentRevision)
        repeat { try settle() } while try readsDisk && store.advanceReads()
    }
}
