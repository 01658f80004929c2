import DequeModule
import MartletPrimitives

/// The size of the committed entries that wait for the state machine. While it waits for a disk, they would otherwise
/// fill the memory. Owner: `Replica`.
struct ApplyBacklog {
    /// The approximate memory that an entry takes beside its payload. This also bounds the number of entries.
    private static let entryBytes = 256

    private var batches = Deque<(last: LogIndex, bytes: Int)>()
    private(set) var bytes = 0

    mutating func add(_ entries: [Entry]) {
        guard let last = entries.last else { return }
        let size = entries.reduce(0) { $0 + $1.payload.count + Self.entryBytes }
        batches.append((last.index, size))
        bytes += size
    }

    mutating func applied(through index: LogIndex) {
        while let first = batches.first, first.last <= index { bytes -= batches.removeFirst().bytes }
    }
}
