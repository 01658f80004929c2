import CMartletPlatform
import NIOConcurrencyHelpers
import Synchronization

/// The bounded inbox of one owner thread: any thread puts items in, and each turn of the owner takes all of them.
///
/// A sender wakes the owner only when the owner sleeps, so under load a batch costs one wake-up. At light load a
/// wake-up costs more than the turn itself. Therefore a sender may run the turn of a sleeping owner on its own thread,
/// as a *guest*. Turns never overlap, and each turn sees the writes of the turn before.
///
/// The owner sleeps on a futex. A condition variable would need a third system call for each wake-up. Times are
/// nanoseconds of the monotonic clock.
package final class Mailbox<Item: Sendable>: @unchecked Sendable {
    /// Handles a batch, which may be empty. Returns the latest time for the next turn.
    package typealias Turn = ([Item]) -> UInt64

    private enum Runner { case owner, guest, nobody }

    /// The most items that a guest handles. For more, waking the owner pays off, because both threads then work in
    /// parallel.
    private static var guestItemsMax: Int { 16 }
    private static var awake: UInt32 { 0 }
    private static var asleep: UInt32 { 1 }

    private let itemsMax: Int
    private let isOpenToGuests = Atomic<Bool>(false)

    // The lock protects these variables. The kernel reads `word` without it.
    private let lock = NIOLock()
    private let word: UnsafeMutablePointer<UInt32>
    private var items: [Item] = []
    private var isClosed = false
    private var runner = Runner.owner
    /// The latest time for the next turn; 0 for at once.
    private var due = UInt64.max
    /// The time at which the sleeping owner wakes by itself.
    private var sleepEnd: UInt64 = 0

    // Only the thread that runs the current turn uses these variables.
    private var turn: Turn?
    private var guestBatch: [Item] = []

    package init(itemsMax: Int) {
        self.itemsMax = itemsMax
        word = .allocate(capacity: 1)
        word.initialize(to: Self.awake)
    }

    deinit { word.deallocate() }

    // MARK: Senders

    /// Adds an item. Returns false if the inbox is full or closed.
    ///
    /// - Parameters:
    ///   - wakesOwner: false if the item may wait for the next turn, or if the sender calls `runTurnOrWake` next.
    ///   - bypassesLimit: true for work or a result that the member must not lose, such as committed entries. Such
    ///     items are accepted until the inbox holds twice its limit.
    @discardableResult
    package func push(_ item: Item, wakesOwner: Bool = true, bypassesLimit: Bool = false) -> Bool {
        lock.lock()
        defer { unlockAndWakeIfDue() }

        guard items.count < (bypassesLimit ? 2 * itemsMax : itemsMax), !isClosed else { return false }
        items.append(item)
        if wakesOwner { due = 0 }
        return true
    }

    /// Asks for a turn that begins at `time` at the latest.
    package func wake(by time: UInt64 = 0) {
        lock.lock()
        due = min(due, time)
        unlockAndWakeIfDue()
    }

    package var admitsGuests: Bool { isOpenToGuests.load(ordering: .relaxed) }

    /// Makes sure that the queued items are handled now. Runs one turn on the calling thread if the owner sleeps,
    /// guests are admitted and the items are few. Otherwise wakes the owner.
    package func runTurnOrWake() {
        lock.lock()
        defer { unlockAndWakeIfDue() }

        if items.isEmpty { return }
        guard admitsGuests, runner == .nobody, due > 0, items.count <= Self.guestItemsMax, let turn else {
            due = 0
            return
        }

        begin(.guest, &guestBatch)
        lock.unlock()
        let next = turn(guestBatch)
        guestBatch.removeAll(keepingCapacity: true)

        lock.lock()
        runner = .nobody
        due = min(due, next)
    }

    /// Refuses further items. The owner still takes those in the inbox.
    package func close() {
        lock.lock()
        isClosed = true
        due = 0
        unlockAndWakeIfDue()
    }

    // MARK: The owner

    /// Runs turns, the first one at once, until the inbox is closed and empty.
    package func serve(_ turn: @escaping Turn) {
        self.turn = turn
        defer { self.turn = nil }
        var batch: [Item] = []
        var next: UInt64
        repeat { next = turn(batch) } while takeAll(into: &batch, until: next)
    }

    /// Lets guests run the turn of `serve` from now on.
    package func admitGuests() { isOpenToGuests.store(true, ordering: .relaxed) }

    /// Replaces `batch` by all items, after waiting up to `nanoseconds` for a wake-up. Returns false once the inbox is
    /// closed and empty.
    package func takeAll(into batch: inout [Item], waiting nanoseconds: UInt64) -> Bool {
        let (time, isEndless) = martlet_monotonic_nanoseconds().addingReportingOverflow(nanoseconds)
        return takeAll(into: &batch, until: isEndless ? .max : time)
    }

    private func takeAll(into batch: inout [Item], until time: UInt64) -> Bool {
        batch.removeAll(keepingCapacity: true)
        lock.lock()
        defer { lock.unlock() }

        runner = .nobody
        due = isClosed ? 0 : min(due, time)
        while runner == .guest || due > 0 {
            let now = martlet_monotonic_nanoseconds()
            if runner == .nobody, now >= due { break }

            // No timeout is needed during a guest's turn. The guest wakes the owner if another turn is scheduled.
            sleepEnd = runner == .guest ? .max : due
            let nanoseconds = sleepEnd == .max ? .max : sleepEnd - now
            martlet_store_release(word, Self.asleep)
            lock.unlock()
            martlet_futex_wait(word, Self.asleep, nanoseconds)
            lock.lock()
            martlet_store_release(word, Self.awake)
        }

        begin(.owner, &batch)
        return !(isClosed && batch.isEmpty)
    }

    // MARK: With the lock held

    private func begin(_ runner: Runner, _ batch: inout [Item]) {
        self.runner = runner
        due = .max
        swap(&items, &batch)
    }

    private func unlockAndWakeIfDue() {
        let wakes = runner == .nobody && due < sleepEnd && martlet_load_acquire(word) == Self.asleep
        if wakes { martlet_store_release(word, Self.awake) }
        lock.unlock()
        if wakes { martlet_futex_wake(word) }
    }
}

/// A flag that one thread waits for and other threads raise. Several raises before the waiter wakes count as one.
package final class Signal: Sendable {
    private let mailbox = Mailbox<Void>(itemsMax: 0)

    package init() {}

    /// Ends the current or the next wait at `time` at the latest, in monotonic nanoseconds.
    package func raise(by time: UInt64 = 0) { mailbox.wake(by: time) }

    /// Waits until the flag is raised or the timeout expires. Nil means no timeout.
    package func wait(milliseconds: Int? = nil) {
        var batch: [Void] = []
        _ = mailbox.takeAll(into: &batch, waiting: milliseconds.map { UInt64($0) * 1_000_000 } ?? .max)
    }
}
