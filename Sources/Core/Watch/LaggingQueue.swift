import DequeModule
import MartletPrimitives

/// The queued watchers that need the same revision next. They advance together, so a watcher costs no time while the
/// hub reads revisions without events for it.
final class Cohort {
    fileprivate(set) var next: Int64
    fileprivate(set) var members: [Watcher] = []

    fileprivate init(next: Int64) { self.next = next }

    fileprivate func add(_ watcher: Watcher) {
        watcher.cohort = self
        watcher.cohortIndex = members.count
        members.append(watcher)
    }
}

/// The lagging watchers that wait for a scan, ordered by the revision that they need. Owner: the hub.
struct LaggingQueue {
    /// Ascending by `next`. None is empty.
    private(set) var cohorts = Deque<Cohort>()

    var isEmpty: Bool { cohorts.isEmpty }

    mutating func add(_ watcher: Watcher) {
        let index = firstIndex(from: watcher.next)
        if index == cohorts.count || cohorts[index].next != watcher.next {
            cohorts.insert(Cohort(next: watcher.next), at: index)
        }

        cohorts[index].add(watcher)
        watcher.variant.addQueued(watcher)
        watcher.state = .queued
    }

    /// Takes a watcher out of the queue, and brings its `next` up to date.
    mutating func take(_ watcher: Watcher) {
        guard let cohort = watcher.cohort.take() else { invariantFailed("a watcher is not in the queue") }
        watcher.next = cohort.next
        watcher.variant.removeQueued(watcher)
        watcher.state = .taken

        let last = cohort.members.removeLast()
        if last !== watcher {
            cohort.members[watcher.cohortIndex] = last
            last.cohortIndex = watcher.cohortIndex
        }
        if cohort.members.isEmpty { cohorts.remove(at: firstIndex(from: cohort.next)) }
    }

    /// Takes all watchers that need `revision` next out of the queue.
    mutating func takeAll(at revision: Int64) -> [Watcher] {
        let watchers = oldest(in: revision..<revision + 1)?.members ?? []
        for watcher in watchers { take(watcher) }
        return watchers
    }

    /// Moves the watchers whose next revision is in `scanned` to the revision after it. Returns the number of
    /// revisions that they have advanced in sum.
    ///
    /// The largest cohort absorbs the others, so that a watcher changes its cohort O(log watchers) times.
    mutating func advance(over scanned: ClosedRange<Int64>) -> Int64 {
        let next = scanned.upperBound + 1
        let indexes = firstIndex(from: scanned.lowerBound)..<firstIndex(from: next + 1)
        let merged = Array(cohorts[indexes])
        guard let largest = merged.max(by: { $0.members.count < $1.members.count }) else { return 0 }

        let distance: Int64 = merged.reduce(0) { $0 + Int64($1.members.count) * (next - $1.next) }
        for cohort in merged where cohort !== largest {
            for watcher in cohort.members { largest.add(watcher) }
        }

        largest.next = next
        cohorts.replaceSubrange(indexes, with: CollectionOfOne(largest))
        return distance
    }

    func oldest(in revisions: Range<Int64>) -> Cohort? {
        cohort(at: firstIndex(from: revisions.lowerBound), in: revisions)
    }

    func newest(in revisions: Range<Int64>) -> Cohort? {
        cohort(at: firstIndex(from: revisions.upperBound) - 1, in: revisions)
    }

    private func cohort(at index: Int, in revisions: Range<Int64>) -> Cohort? {
        guard cohorts.indices.contains(index), revisions.contains(cohorts[index].next) else { return nil }
        return cohorts[index]
    }

    /// Returns the index of the first cohort that needs `revision` or a later one.
    private func firstIndex(from revision: Int64) -> Int {
        var low = 0
        var high = cohorts.count
        while low < high {
            let middle = (low + high) / 2
            if cohorts[middle].next < revision {
                low = middle + 1
            } else {
                high = middle
            }
        }
        return low
    }
}

/// Chooses the cohort at which the next scan begins.
///
/// Every other scan begins at the oldest cohort. That one thus overtakes and absorbs the others, and watchers that
/// resume at any number of revisions cost about two passes over the history. The remaining scans visit all cohorts in
/// turn, so that none starves while older ones keep arriving.
struct ScanOrder {
    private var isOldestNext = true
    /// The visits go downwards from here, because a cohort that was served moves upwards.
    private var visited = Int64.max

    func choose(from queue: LaggingQueue, in revisions: Range<Int64>) -> Cohort? {
        if isOldestNext { return queue.oldest(in: revisions) }
        return queue.newest(in: revisions.clamped(to: 0..<visited)) ?? queue.newest(in: revisions)
    }

    mutating func noteScan(from revision: Int64) {
        if !isOldestNext { visited = revision }
        isOldestNext.toggle()
    }
}
