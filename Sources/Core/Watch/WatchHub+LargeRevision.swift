import MartletMVCC
import MartletPrimitives
import MartletWire

/// A revision that no compaction removes while this value exists, so that each pass over it finds the same events.
struct PinnedRevision: Sendable {
    let main: Int64
    /// False if the previous values had already been compacted.
    let hasPrevious: Bool
    private let pin: any Sendable

    /// Returns nil if the revision has been compacted.
    init?(_ main: Int64, in source: any WatchSource) {
        let earlier = source.pin(main - 1)
        guard let pin = earlier ?? source.pin(main) else { return nil }

        self.main = main
        self.pin = pin
        hasPrevious = earlier != nil
    }
}

/// The size and the position of a variant's events in a large revision.
struct ResponseExtent {
    /// The size of the encoded events.
    var bytes = 0
    /// No earlier sub revision has one of the events.
    var firstSub: UInt32 = 0
    /// The number of the revision's events from the first of these events to the last.
    var span = 0
}

/// A large revision whose responses are being measured.
struct LargeRevision {
    let revision: PinnedRevision
    let watchers: [Watcher]
    /// Keeps the watchers' groups alive, because watchers can be canceled between turns.
    let groups: [WatcherGroup]
    /// The sub revision at which the next slice begins.
    var nextSub: UInt32 = 0
    /// The read of the next slice from the disk.
    var read: DiskRead<EventSlice>?
}

/// One request can delete a million keys, or a gigabyte of values. Such a revision fits neither into a turn nor into
/// memory, and a gRPC message begins with its length. So a first pass measures the responses of all watchers, one slice
/// in each turn, with the sizes of previous values from the key index. `WatchHub+Transfer.swift` then sends them.
extension WatchHub {
    func isLarge(_ revision: RevisionEvents) -> Bool {
        let count = revision.count
        guard count > 1 else { return false }
        return count > configuration.revisionEventsMax || revision.memoryBytes > configuration.revisionBytesMax
    }

    /// Begins to measure a revision for the queued watchers that need it next.
    func beginLargeRevision(_ main: Int64) {
        // If the revision was compacted meanwhile, its watchers stay in the queue and are canceled there.
        guard let revision = PinnedRevision(main, in: source) else { return noteCompaction(to: main + 1) }

        var watchers: [Watcher] = []
        for watcher in lagging.takeAll(at: main) {
            if watcher.stream.isWritable {
                watcher.variant.extent = ResponseExtent()
                watchers.append(watcher)
            } else {
                watcher.stream.park(watcher)
            }
        }

        guard !watchers.isEmpty else { return }
        largeRevision = LargeRevision(revision: revision, watchers: watchers, groups: watchers.map { $0.variant.group })
    }

    /// Measures the next slice, and begins the transfers after the last one. Returns nil when no work is left.
    func measure(_ large: consuming LargeRevision) throws(StoreError) -> LargeRevision? {
        let revision = large.revision
        let sub = large.nextSub
        let eventsMax = configuration.sliceEventsMax
        let bytesMax = diskBatchBytesMax

        let slice = try readNowOrLater(&large.read) { (source) throws(StoreError) -> EventSlice in
            try source.slice(ofPinned: revision.main, from: sub, maxEvents: eventsMax, maxBytes: bytesMax)
        }
        guard let slice else { return large }

        batch.fill([RevisionEvents(main: revision.main, events: slice.events)], through: revision.main)
        match { group in group.variants.contains { $0.extent != nil } }
        for group in touchedGroups {
            for variant in group.variants { extend(variant, by: group.pending, from: sub, of: revision) }
            group.pending.removeAll(keepingCapacity: true)
        }
        endDistribution()

        guard let next = slice.nextSub else {
            finish(large)
            return nil
        }
        large.nextSub = next
        return large
    }

    /// Adds events of `batch`, which begins at the sub revision `sub`, to a variant's extent.
    private func extend(_ variant: WatcherVariant, by indexes: [Int], from sub: UInt32, of revision: PinnedRevision) {
        guard var extent = variant.extent else { return }
        let wantsPrevious = revision.hasPrevious && variant.options.contains(.previous)

        for index in indexes where !variant.options.excludes(isDelete: batch.events[index].isDelete) {
            let event = batch.events[index]
            var previousCount = 0
            if wantsPrevious, !event.isCreation { previousCount = source.previousBytes(of: event, at: revision.main) }

            if extent.bytes == 0 { extent.firstSub = sub + UInt32(index) }
            extent.span = Int(sub) + index + 1 - Int(extent.firstSub)
            extent.bytes += EventCodec.fieldSize(
                isDelete: event.isDelete, recordCount: event.recordCount, previousCount: previousCount)
        }
        variant.extent = extent
    }

    private func finish(_ large: LargeRevision) {
        let main = large.revision.main
        var begun: [LargeTransfer] = []

        for watcher in large.watchers where watcher.state == .taken {
            guard let extent = watcher.variant.extent, extent.bytes > 0 else {
                putBack(watcher, next: main + 1)
                continue
            }
            guard watcher.isFragmented || extent.bytes <= configuration.responseBytesMax else {
                // No message can carry these events. A client that hears of a compaction lists again.
                watcher.stream.cancelCompacted(watcher, compactRevision: main + 1)
                continue
            }

            if watcher.stream.transfer == nil {
                let transfer = LargeTransfer(large.revision, on: watcher.stream)
                watcher.stream.transfer = transfer
                begun.append(transfer)
            }
            watcher.stream.transfer?.add(watcher, extent)
        }

        for watcher in large.watchers { watcher.variant.extent = nil }
        for transfer in begun {
            transfer.stream?.sink?.transferBegan(transfer)
            enqueue(transfer)
        }
    }
}
