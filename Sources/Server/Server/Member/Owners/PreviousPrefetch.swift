import MartletMVCC
import MartletPrimitives
import MartletWire
import Synchronization

/// Reads the records that new entries will replace into the store's cache, while the log syncs these entries.
///
/// Their events then include the previous values. Otherwise each such write makes its watchers lag, and costs another
/// wake-up of the event loop and another packet. Nothing waits for this work, and it is dropped if the disk is too
/// slow. Owner: the replica's turn.
final class PreviousPrefetch: Sendable {
    /// The limit for the payloads that wait for the thread.
    private static let waitingBytesMax = 4 << 20
    /// The replica checks this many entries itself, to save a wake-up when all records are in memory.
    private static let checkedEntriesMax = 8
    /// The number of operations of a transaction that are considered.
    private static let operationsMax = 8

    private struct Queue {
        var payloads: [Bytes] = []
        var bytes = 0
        var isRunning = false
    }

    private let store: Store
    private let pool: ReaderPool
    private let memory: StoreReader
    private let queue = Mutex(Queue())

    init(store: Store, pool: ReaderPool) {
        self.store = store
        self.pool = pool
        memory = store.makeMemoryReader(isBrief: true)
    }

    func prefetch(for entries: [Entry]) {
        guard store.keepPrevious, !entries.isEmpty else { return }

        if entries.count <= Self.checkedEntriesMax {
            memory.claim()
            var isCold = false
            for entry in entries { Self.forEachMissing(entry.payload, memory) { _ in isCold = true } }
            guard isCold else { return }
        }

        let needsJob = queue.withLock { queue in
            for entry in entries where queue.bytes < Self.waitingBytesMax {
                queue.payloads.append(entry.payload)
                queue.bytes += entry.payload.count + MemoryLayout<Entry>.size
            }
            return !exchange(&queue.isRunning, with: true)
        }
        if needsJob { pool.submit([ReadJob(id: 0, inbox: nil) { [self] in drain(with: $0) }]) }
    }

    private func drain(with reader: StoreReader) {
        while true {
            let payloads = queue.withLock { queue in
                defer { queue = Queue(isRunning: !queue.payloads.isEmpty) }
                return queue.payloads
            }
            if payloads.isEmpty { return }

            // A damaged record is not cached, so the read that needs it reports the damage.
            for payload in payloads { Self.forEachMissing(payload, reader) { _ = try? reader.fetch($0) } }
        }
    }

    /// Passes the current records of the single keys that a request writes to `body`, unless they are in memory. Of a
    /// transaction, only the branch `success` counts.
    private static func forEachMissing(_ payload: Bytes, _ reader: StoreReader, _ body: (MissingRecords) -> Void) {
        func visit(_ key: UnsafeRawBufferPointer) {
            do throws(StoreError) {
                var plan = try reader.plan(RangeQuery(key: key))
                if let missing = plan.missingRecords() { body(missing) }
                // The plan's pin protects the record until here.
                _ = consume plan
            } catch { return }
        }

        payload.withUnsafeBytes { bytes in
            switch (try? InternalRaftRequestView(decoding: bytes))?.body {
            case .put(let bytes): if let put = try? PutRequestView(decoding: bytes) { visit(put.key) }
            case .deleteRange(let bytes):
                if let delete = try? DeleteRangeRequestView(decoding: bytes), delete.rangeEnd.isEmpty {
                    visit(delete.key)
                }
            case .txn(let bytes):
                guard let txn = try? TxnRequestView(decoding: bytes) else { return }
                for operation in txn.success.prefix(operationsMax) {
                    if case .put(let put) = operation { visit(put.key) }
                    if case .deleteRange(let delete) = operation, delete.rangeEnd.isEmpty { visit(delete.key) }
                }
            default: break
            }
        }
    }
}
