import Glibc
import MartletPrimitives
import Synchronization

/// The store's only lock. It is held for one change or one step of a read, about a microsecond. It is never held during
/// disk access. The lock is a pthread mutex: under contention, glibc's mutex wakes and spins less than the
/// priority-inheriting futex behind `Synchronization.Mutex`, and `perf` shows it by name.
final class StoreLock: @unchecked Sendable {
    // The mutex makes the object safe to share. A mutex must not move in memory, hence the pointer.
    private let mutex: UnsafeMutablePointer<pthread_mutex_t>

    init() {
        mutex = .allocate(capacity: 1)
        mutex.initialize(to: pthread_mutex_t())
        let result = pthread_mutex_init(mutex, nil)
        invariant(result == 0, "pthread_mutex_init failed with \(result)")
    }

    deinit {
        pthread_mutex_destroy(mutex)
        mutex.deallocate()
    }

    @inline(__always)
    func lock() {
        let result = pthread_mutex_lock(mutex)
        invariant(result == 0, "pthread_mutex_lock failed with \(result)")
    }

    @inline(__always)
    func unlock() {
        let result = pthread_mutex_unlock(mutex)
        invariant(result == 0, "pthread_mutex_unlock failed with \(result)")
    }
}

/// Asserts that an object is used by one thread only: the first one that used it, or the last one that called `claim`.
struct ThreadOwner: ~Copyable {
    private let owner = Atomic<UInt>(0)

    /// Makes the calling thread the owner.
    func claim() { owner.store(Self.current, ordering: .relaxed) }

    @inline(__always)
    func check(_ what: @autoclosure () -> String) {
        let known = owner.load(ordering: .relaxed)
        if _fastPath(known == Self.current) { return }

        invariant(known == 0, "\(what()) is used by a thread that does not own it")
        claim()
    }

    private static var current: UInt { UInt(pthread_self()) }
}

/// The oldest revision that a reader needs. Only the reader's thread changes it. It lowers the value only under the
/// store's lock. A sweep reads it under the same lock, so it cannot miss the change.
final class PinSlot: Sendable {
    /// The oldest revision that the reader needs; `Int64.max` if it needs none.
    let oldest = Atomic<Int64>(.max)
}

/// A small set of pinned revisions, with the number of plans that need each.
struct PinSet {
    private var pins: [(revision: Int64, plans: Int)] = []

    /// The oldest pinned revision; `Int64.max` if none is pinned.
    var oldest: Int64 { pins.first?.revision ?? .max }

    mutating func add(_ revision: Int64) {
        // New plans usually read the newest revision, so search from the end.
        var index = pins.count
        while index > 0, pins[index - 1].revision > revision { index -= 1 }

        if index > 0, pins[index - 1].revision == revision {
            pins[index - 1].plans += 1
        } else {
            pins.insert((revision, 1), at: index)
        }
    }

    mutating func remove(_ revision: Int64) {
        guard let index = pins.lastIndex(where: { $0.revision == revision }) else {
            invariantFailed("revision \(revision) is not pinned")
        }
        pins[index].plans -= 1
        if pins[index].plans == 0 { pins.remove(at: index) }
    }
}
