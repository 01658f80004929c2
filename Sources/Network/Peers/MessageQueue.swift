import DequeModule
import MartletPrimitives
import MartletRaftCore

/// The encoded messages waiting for one member, in order and limited in bytes. The owner must hold a lock.
struct MessageQueue {
    /// The memory in bytes that a message takes beside its encoding: the queue's element and the array's header.
    static let overheadBytes = 64

    private struct Item {
        var bytes: Bytes
        var isBulk: Bool
    }

    private var items: Deque<Item> = []
    /// Bytes of all waiting messages, including `overheadBytes` for each.
    private(set) var queuedBytes = 0

    var isEmpty: Bool { items.isEmpty }
    var count: Int { items.count }

    /// Returns whether a message carries entries. Such messages are dropped before votes, heartbeats and responses.
    static func isBulk(_ message: Message) -> Bool {
        message.type == .append || message.type == .propose && !message.entries.isEmpty
    }

    /// Returns the approximate encoded size of a message in bytes.
    static func estimate(_ message: Message) -> Int {
        message.entries.reduce(Self.overheadBytes * 2 + message.context.count) { $0 + $1.sizeBytes }
    }

    /// Returns whether the queue has room for a message of `bytes` bytes. An empty queue takes a message of any size.
    func admits(bytes: Int, isBulk: Bool, _ limits: PeerLimits) -> Bool {
        if items.isEmpty { return true }
        return queuedBytes + bytes <= limits.queuedBytesMax + (isBulk ? 0 : limits.controlBytesMax)
    }

    mutating func append(_ bytes: Bytes, isBulk: Bool) {
        items.append(Item(bytes: bytes, isBulk: isBulk))
        queuedBytes += bytes.count + Self.overheadBytes
    }

    /// Removes and returns messages from the front: as many as fit into `bytesMax` bytes, but at least one if any
    /// waits.
    mutating func takeBatch(bytesMax: Int) -> [Bytes] {
        var batch: [Bytes] = []
        var bytes = 0
        while let item = items.first, batch.isEmpty || bytes + item.bytes.count <= bytesMax {
            items.removeFirst()
            batch.append(item.bytes)
            bytes += item.bytes.count
            queuedBytes -= item.bytes.count + Self.overheadBytes
        }
        return batch
    }

    /// Drops messages for an unreachable member: all bulk messages, and all but the newest `controlMax` others. Returns
    /// the number of dropped messages.
    mutating func shed(controlMax: Int) -> Int {
        let before = items.count
        items.removeAll { $0.isBulk }
        if items.count > controlMax { items.removeFirst(items.count - controlMax) }
        queuedBytes = items.reduce(0) { $0 + $1.bytes.count + Self.overheadBytes }
        return before - items.count
    }

    mutating func removeAll() -> Int {
        defer {
            items = []
            queuedBytes = 0
        }
        return items.count
    }
}
