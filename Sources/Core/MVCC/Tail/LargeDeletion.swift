import MartletPrimitives
import Synchronization

/// The keys of one delete operation with many keys. All writes wait for such an operation, and making its events would
/// take most of that time. So the threads that need events make them, a slice at a time. The events have no previous
/// records: watchers look those up.
///
/// At first the keys point into the index. The backend thread calls `copyKeys` before it persists the revision, and no
/// sweep frees a key before that.
final class LargeDeletion: @unchecked Sendable {
    // The mutex protects the references. Only `copyKeys` uses `copies`.
    /// The sub revisions of the events.
    let subs: Range<Int>
    /// The size of the stored records.
    let storedBytes: Int
    private let keys: Mutex<[KeyReference]>
    private var copies: [UnsafeMutableRawPointer] = []

    init(_ tombstones: Tombstones) {
        subs = Int(tombstones.first.sub)..<Int(tombstones.first.sub) + tombstones.keys.count
        storedBytes = tombstones.storedBytes
        keys = Mutex(tombstones.keys)
    }

    deinit { for copy in copies { copy.deallocate() } }

    /// The approximate memory use.
    var footprintBytes: Int { storedBytes + subs.count * MemoryLayout<KeyReference>.stride }

    /// Passes the keys to `body`. They are valid only during the call.
    func withKeys<R: Sendable>(_ body: ([KeyReference]) -> R) -> R { keys.withLock { body($0) } }

    /// Makes the events of some sub revisions.
    func events(_ range: Range<Int>, main: Int64) -> [Event] {
        withKeys { keys in
            let some = keys[range.lowerBound - subs.lowerBound..<range.upperBound - subs.lowerBound]
            return Event.deletes(some, from: Revision(main: main, sub: UInt32(range.lowerBound)))
        }
    }

    /// Makes the deletion independent of the index. Backend thread, or the thread that frees the store.
    func copyKeys() {
        guard copies.isEmpty else { return }

        // The mutex is released after each group, so that readers of the keys do not wait for the whole copy.
        for start in stride(from: 0, to: subs.count, by: Event.groupMax) {
            let group = start..<min(start + Event.groupMax, subs.count)
            keys.withLock { keys in
                for index in group { keys[index].prefetch() }
                let bytes = group.reduce(0) { $0 + keys[$1].blockBytes }
                var next = UnsafeMutableRawPointer.allocate(byteCount: bytes, alignment: 8)
                copies.append(next)

                for index in group {
                    keys[index] = KeyReference(copying: keys[index].bytes, to: next)
                    next += keys[index].blockBytes
                }
            }
        }
    }
}
