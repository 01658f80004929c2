import DequeModule
import MartletMVCC

/// Visits the changes since the last compaction, going back until a limit of events or bytes is reached. The store is
/// read forwards, so the walk takes blocks of revisions, the newest block first.
struct HistoryWalk {
    /// The walk starts no new block once it has visited this many events or bytes.
    private static let eventsMax = 500_000
    private static let bytesMax = 256 << 20
    private static let blockRevisions: Int64 = 256

    /// All revisions after this one have been visited.
    private(set) var floor: Int64
    /// True if the walk has reached the last compaction.
    private(set) var isComplete = false
    /// The current block has the revisions after `start` through `floor`. It was read through `position`.
    private var block: (start: Int64, position: Int64)?
    /// The revisions that have been read, each with the index of its first event that has not been visited.
    private var unvisited = Deque<(revision: RevisionEvents, sub: UInt32)>()
    /// The rest of a stored revision that is too large for one step.
    private var largeRevision: (revision: Int64, sub: UInt32)?
    private var spent = (events: 0, bytes: 0)

    init(from revision: Int64) { floor = revision }

    var isBetweenBlocks: Bool { block == nil }

    /// Visits some events. Returns false at the end.
    mutating func step(_ source: ScannedStore, _ visit: (Int64, Event) -> Void) throws(StoreError) -> Bool {
        if block == nil {
            let oldest = max(1, source.store.compactRevision)
            isComplete = floor <= oldest
            guard !isComplete, spent.events < Self.eventsMax, spent.bytes < Self.bytesMax else { return false }
            let start = max(oldest, floor - Self.blockRevisions)
            block = (start, start)
            // Each block counts against the limit, because a restore can leave a billion revisions without events.
            spent.events += 1
        }

        var eventsLeft = ScannedStore.stepRows
        if unvisited.isEmpty { try read(source) }
        while eventsLeft > 0, let (revision, sub) = unvisited.popFirst() {
            let slice = revision.slice(from: sub, maxEvents: eventsLeft)
            for event in slice.events {
                visit(revision.main, event)
                spent.events += 1
                spent.bytes += event.recordCount
            }
            if let next = slice.nextSub { unvisited.prepend((revision, next)) }
            eventsLeft -= slice.events.count
        }

        if let block, block.position >= floor, unvisited.isEmpty, largeRevision == nil {
            floor = block.start
            self.block = nil
        }
        return true
    }

    /// Reads the next part of the current block into `unvisited`, from memory if possible and otherwise from the file.
    private mutating func read(_ source: ScannedStore) throws(StoreError) {
        let rows = ScannedStore.stepRows
        let bytes = ScannedStore.stepBytes

        if let (revision, sub) = largeRevision {
            let slice = try source.reader.historySlice(of: revision, from: sub, maxEvents: rows)
            unvisited.append((RevisionEvents(main: revision, events: slice?.events ?? []), 0))
            largeRevision = slice?.nextSub.map { (revision, $0) }
            return
        }

        guard let after = block?.position else { return }
        if let found = source.store.tailEvents(after: after, through: floor, maxBytes: bytes) {
            for revision in found { unvisited.append((revision, 0)) }
            block?.position = found.last?.main ?? floor
            return
        }

        do {
            let (found, through) = try source.reader.historyEvents(
                after: after, maxRevisions: Int(floor - after), maxBytes: bytes, maxEvents: rows, wantPrevious: false)
            for revision in found where revision.main <= floor {
                if revision.events.count > rows {
                    largeRevision = (revision.main, 0)
                } else {
                    unvisited.append((revision, 0))
                }
            }
            block?.position = through
        } catch {
            // If a compaction has overtaken the walk, the block continues after the compacted revision.
            guard case .compacted(let revision) = error else { throw error }
            block?.position = revision
        }
    }
}
