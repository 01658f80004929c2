package import MartletPrimitives
package import Synchronization

/// The hash of the state after one log entry.
package struct StateHashMark: Sendable, Hashable {
    package let index: LogIndex
    package let hash: UInt32

    package init(index: LogIndex, hash: UInt32) {
        self.index = index
        self.hash = hash
    }
}

/// The newest hashes of the state at log indexes that all members share, so that members can compare their states. The
/// hash (`Store.stateHash`) is stored with the applied index and is part of snapshots, so restarts and installed images
/// do not change it.
///
/// There is a hash for each of the last few entries, some for earlier entries at a wider distance, and more at the
/// distance `stride`. So members that are close to each other compare their newest entries, even soon after a restart,
/// and a member that lags still shares an index with the others.
///
/// Threads: the apply thread adds hashes, any thread reads them.
package final class StateHashes: Sendable {
    /// The default for the widest distance between two hashes, in log entries.
    package static let strideDefault: UInt64 = 256
    /// The maximum number of hashes. The oldest ones are dropped.
    package static let marksMax = 64

    /// Hashes at one distance, oldest first.
    private struct Ring {
        let stride: UInt64
        let countMax: Int
        var marks: [StateHashMark] = []
    }

    private let rings: Mutex<[Ring]>
    /// True while the store is a copy of another member's store, and has not been seen to agree with all voters. Its
    /// hashes then repeat any fault of its source, and prove nothing. The owner of the store's directory sets it.
    package let areOfCopy = Atomic<Bool>(false)

    /// - Parameter stride: The widest distance between two hashes, in log entries. It must be the same on all members.
    package init(stride: UInt64 = StateHashes.strideDefault) {
        rings = Mutex([
            Ring(stride: 1, countMax: Self.marksMax / 4),
            Ring(stride: max(1, stride / 16), countMax: Self.marksMax / 4),
            Ring(stride: stride, countMax: Self.marksMax / 2),
        ])
    }

    /// Adds the hash of the state after the entry at `index`.
    package func note(index: LogIndex, hash: UInt32) {
        rings.withLock { rings in
            for ring in rings.indices where index.rawValue % rings[ring].stride == 0 {
                if rings[ring].marks.count == rings[ring].countMax {
                    rings[ring].marks.removeFirst()
                }
                rings[ring].marks.append(StateHashMark(index: index, hash: hash))
            }
        }
    }

    /// The current hashes, in ascending order of index.
    package var marks: [StateHashMark] {
        var all: [StateHashMark] = []
        all.reserveCapacity(Self.marksMax)

        rings.withLock { rings in
            // The widest ring has the oldest hashes, so in this order nearly every hash belongs at the end.
            for ring in rings.reversed() {
                for mark in ring.marks {
                    let previous = all.lastIndex { $0.index <= mark.index }
                    // An index can be in several rings, but is returned once.
                    if let previous, all[previous].index == mark.index { continue }
                    all.insert(mark, at: previous.map { $0 + 1 } ?? 0)
                }
            }
        }
        return all
    }
}
