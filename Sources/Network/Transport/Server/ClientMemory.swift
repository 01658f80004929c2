import Synchronization

/// The memory that a server holds for all its clients: incomplete requests, responses that wait for their client, and
/// the data of open calls.
///
/// Each event loop counts for itself and adds its changes here in steps, so that calls do not touch shared memory. Any
/// thread may use it.
package final class ClientMemoryTotal: Sendable {
    private let bytes = Atomic<Int>(0)

    init() {}

    /// Adds the change of one event loop. Returns the total of all loops.
    func add(_ change: Int) -> Int { bytes.add(change, ordering: .relaxed).newValue }
    package var current: Int { bytes.load(ordering: .relaxed) }
}

/// The part of `ClientMemoryTotal` that belongs to one event loop, and the limits that follow from the total. Owner:
/// the loop.
///
/// The more memory clients hold, the fewer bytes may wait on each stream. A watch that is not read then gets no more
/// events, and only its position in the history is kept. So many slow watches can share the memory without being
/// closed. Other holders of memory (incomplete requests, complete responses) are ended by `ServerLoop.endSlowClients`,
/// the slowest first.
final class ClientMemory {
    private let total: ClientMemoryTotal
    /// See `ServerConfiguration.clientBytesMax`.
    let bytesMax: Int
    private let highWaterBytes: Int
    /// The number of bytes held for this loop's clients.
    private(set) var heldBytes = 0
    private var unpublishedBytes = 0
    /// The total of all loops, as this loop last saw it.
    private(set) var seenTotalBytes = 0
    /// The number of bytes that may wait on one stream before its application must pause.
    private(set) var streamRoomBytes: Int
    /// The number of checks so far (`ServerLoop.memoryTick`). It serves as a clock to measure how long memory is held.
    private(set) var age: UInt32 = 1

    /// A loop updates the total when its own part has changed by this much.
    static let stepBytes = 256 << 10
    /// Each stream may have at least this many bytes waiting, so that every client makes progress.
    private static let streamRoomBytesMin = 16 << 10
    /// One stream may buffer 1/`streamShare` of the free memory.
    private static let streamShare = 64

    init(total: ClientMemoryTotal, bytesMax: Int, highWaterBytes: Int) {
        self.total = total
        self.bytesMax = bytesMax
        self.highWaterBytes = highWaterBytes
        streamRoomBytes = highWaterBytes
    }

    /// True if clients hold over half of the limit. Streams that have held memory for a long time are then ended.
    var isTight: Bool { seenTotalBytes > bytesMax / 2 }
    /// True if clients hold more than the limit. Any stream that holds memory may then be ended, and connections that
    /// hold much memory get no new streams.
    var isExhausted: Bool { seenTotalBytes > bytesMax }

    /// Records a change of the memory held for this loop's clients. Returns true if the total was updated, so that the
    /// limits must be checked.
    @inline(__always)
    func note(_ change: Int) -> Bool {
        heldBytes += change
        unpublishedBytes += change
        guard unpublishedBytes.magnitude >= Self.stepBytes else { return false }
        publish()
        return true
    }

    /// Adds this loop's changes to the total, and derives the limits from the new total.
    func publish() {
        seenTotalBytes = total.add(unpublishedBytes)
        unpublishedBytes = 0
        let free = bytesMax / 2 - seenTotalBytes
        streamRoomBytes = min(highWaterBytes, max(Self.streamRoomBytesMin, free / Self.streamShare))
    }

    func grow(older ticks: UInt32 = 1) { age &+= ticks }

    /// The number of bytes that this loop's clients must release to bring the total well below its limit: their share
    /// of the excess.
    var excessBytes: Int {
        let goal = bytesMax / 2 - bytesMax / 8
        guard seenTotalBytes > goal, heldBytes > 0 else { return 0 }
        return Int(Double(seenTotalBytes - goal) * min(1, Double(heldBytes) / Double(seenTotalBytes)))
    }
}

/// A call or a connection that holds memory for a client and can be ended.
struct MemoryHolder {
    enum Kind {
        case call(RPCCall)
        /// An HTTP/1.1 connection, or an HTTP/2 connection whose socket is blocked.
        case connection(HTTPConnectionHandler)
    }

    let kind: Kind
    let bytes: Int
    /// The value of `ClientMemory.age` when the holder began to hold memory.
    let since: UInt32

    /// Chooses holders to end, oldest first, until they add up to `bytes`. Spares holders with less than half of the
    /// average size, because ending them frees little. Also spares holders whose `since` is later than `youngest`.
    static func choose(from holders: [MemoryHolder], bytes: Int, youngest: UInt32) -> [MemoryHolder] {
        guard !holders.isEmpty, bytes > 0 else { return [] }

        let fair = holders.reduce(0) { $0 + $1.bytes } / holders.count / 2
        var freed = 0
        var chosen: [MemoryHolder] = []
        let candidates = holders.filter { $0.bytes >= fair && $0.since <= youngest }

        // Among holders of the same age, the largest comes first.
        for holder in candidates.sorted(by: { ($0.since, $1.bytes) < ($1.since, $0.bytes) }) {
            if freed >= bytes { break }
            freed += holder.bytes
            chosen.append(holder)
        }
        return chosen
    }
}
