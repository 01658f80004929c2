import MartletFakes
import MartletMVCC
import MartletPrimitives
import MartletWatch

/// The real store with a backend in memory. The test's thread applies entries, persists and sweeps.
final class RealStore: TestStore {
    private let backend = MemoryBackend()
    let store: Store
    let source: any WatchSource
    private var index: UInt64 = 0
    private var random: PRNG

    private let disk = Disk()

    /// The reads that a hub has asked for, and the finished ones that it has yet to hear of.
    private final class Disk {
        var reads: [(read: @Sendable (StoreReader) -> Void, then: () -> Void)] = []
        var finished: [() -> Void] = []
    }

    /// - Parameter readsLater: True if the hub must leave the disk to `advanceReads`, as in production.
    init(seed: UInt64, tailBytesMax: Int? = nil, readsLater: Bool = false) throws {
        random = PRNG(seed: seed ^ 0x5707e)
        var options = StoreOptions()
        options.tailBytesMax = random.next(in: 1..<20_000)
        if let tailBytesMax { options.tailBytesMax = tailBytesMax }
        options.markBytesMin = random.next(in: 1..<2000)
        store = try Store.open(backend: backend, options: options)

        let disk = self.disk
        let reader = if readsLater { store.makeMemoryReader(isBrief: true) } else { try store.makeReader() }
        source = StoreWatchSource(store: store, reader: reader, later: { disk.reads.append(($0, $1)) }) {
            WatchIdentity(clusterID: 1, memberID: 2, raftTerm: 3)
        }
    }

    var currentRevision: Int64 { store.currentRevision }
    var compactRevision: Int64 { store.compactRevision }

    func write(_ changes: [Change]) throws {
        let none = UnsafeRawBufferPointer(start: nil, count: 0)
        try store.write { (transaction) throws(StoreError) in
            for change in changes {
                try change.key.withUnsafeBytes { (key) throws(StoreError) in
                    guard let value = change.value else {
                        _ = try transaction.deleteRange(key: key, end: none)
                        return
                    }
                    try value.withUnsafeBytes { (value) throws(StoreError) in
                        _ = try transaction.put(key: key, value: value, lease: .none)
                    }
                }
            }
        }

        apply()
        if random.chance(oneIn: 10) { try persist(batches: 1) }
    }

    func compact(to revision: Int64) throws {
        try store.compact(to: revision)
        apply()
        try persist(batches: random.next(in: 0..<3))
    }

    func shortenTail() throws { try persist(batches: Int.max) }

    /// Removes all that the compactions and the pins allow.
    func sweep() throws {
        try shortenTail()
        for _ in 0..<3 {
            _ = store.sweepStep(maxKeys: .max)
            try shortenTail()
        }
    }

    func advanceReads() throws -> Bool {
        let reads = disk.reads
        let finished = disk.finished
        disk.reads = []
        disk.finished = reads.map(\.then)

        for (read, _) in reads { read(try store.makeReader()) }
        for then in finished { then() }
        return !reads.isEmpty || !finished.isEmpty
    }

    private func apply() {
        index += 1
        store.entryApplied(index: LogIndex(index), term: Term(1))
        if random.chance(oneIn: 4) { _ = store.sweepStep(maxKeys: 5) }
    }

    private func persist(batches: Int) throws {
        var left = batches
        while left > 0, let batch = store.nextBatch(maxBytes: 2000) {
            try backend.commit(batch)
            store.persisted(batch)
            left -= 1
        }
    }
}
