import MartletPrimitives
import NIOCore

/// An object with a deadline: a call, or a connection with its timers. Owner: the event loop of the `DeadlineWheel`.
/// The wheel does not retain the entry, so cancel it before the last reference is released.
package class DeadlineEntry {
    fileprivate final var nextEntry: Unmanaged<DeadlineEntry>?
    fileprivate final var previousEntry: Unmanaged<DeadlineEntry>?
    fileprivate final var slot = -1
    fileprivate final var due = NIODeadline.distantFuture

    init() {}

    deinit { invariant(slot < 0, "a deadline entry was freed inside its wheel") }

    /// Called once on the wheel's event loop, at most one tick after the deadline. The entry is no longer in the wheel.
    func expired(now: NIODeadline) {}
}

/// A hashed timing wheel. It handles thousands of deadlines a second without an allocation or a heap operation for
/// each, because almost all of them are cancelled before they are due. Insertion and removal take O(1).
///
/// Owner: one event loop. The wheel uses one NIO timer, for the earliest deadline, and none while it is empty.
final class DeadlineWheel {
    static let tickNanoseconds: UInt64 = 8_000_000
    private static let slotCount = 1024

    private let loop: any EventLoop
    private var slots: [Unmanaged<DeadlineEntry>?]
    /// For each slot, a lower bound for the ticks at which its entries are due; `UInt64.max` for an empty slot.
    private var earliest: [UInt64]
    /// The last tick whose slot was checked.
    private var cursor: UInt64
    private var timer: Scheduled<Void>?
    private var timerTick = UInt64.max

    init(loop: any EventLoop) {
        self.loop = loop
        slots = Array(repeating: nil, count: Self.slotCount)
        earliest = Array(repeating: .max, count: Self.slotCount)
        cursor = loop.now.uptimeNanoseconds / Self.tickNanoseconds
    }

    /// Sets the deadline of `entry`. Replaces an earlier deadline.
    func schedule(_ entry: DeadlineEntry, due: NIODeadline) {
        if entry.slot >= 0 { cancel(entry) }

        let tick = max(Self.tick(atOrAfter: due), cursor + 1)
        let slot = Int(tick % UInt64(Self.slotCount))

        let reference = Unmanaged.passUnretained(entry)
        entry.due = due
        entry.slot = slot
        entry.nextEntry = slots[slot]
        entry.previousEntry = nil
        slots[slot]?._withUnsafeGuaranteedRef { $0.previousEntry = reference }
        slots[slot] = reference

        earliest[slot] = min(earliest[slot], tick)
        if tick < timerTick { startTimer(at: tick) }
    }

    /// Removes `entry` if it is in the wheel.
    func cancel(_ entry: DeadlineEntry) {
        let slot = entry.slot
        guard slot >= 0 else { return }

        if let previous = entry.previousEntry {
            previous._withUnsafeGuaranteedRef { $0.nextEntry = entry.nextEntry }
        } else {
            slots[slot] = entry.nextEntry
            if entry.nextEntry == nil { earliest[slot] = .max }
        }
        entry.nextEntry?._withUnsafeGuaranteedRef { $0.previousEntry = entry.previousEntry }

        entry.nextEntry = nil
        entry.previousEntry = nil
        entry.slot = -1
    }

    /// Stops the timer. The remaining entries never expire.
    func stop() {
        timer?.cancel()
        timer = nil
        timerTick = 0
    }

    private static func tick(atOrAfter time: NIODeadline) -> UInt64 {
        let ticks = time.uptimeNanoseconds / tickNanoseconds
        return ticks == UInt64.max / tickNanoseconds ? ticks : ticks + 1
    }

    private func startTimer(at tick: UInt64) {
        timer?.cancel()
        timerTick = tick
        // The task runs on the wheel's own event loop, like all its methods.
        let wheel = NIOLoopBound(self, eventLoop: loop)
        timer = loop.scheduleTask(deadline: .uptimeNanoseconds(tick * Self.tickNanoseconds)) {
            wheel.value.timerFired()
        }
    }

    private func timerFired() {
        timer = nil
        timerTick = UInt64.max

        // The slots of all ticks since the last run are checked, but each slot only once.
        let now = loop.now
        let nowTick = now.uptimeNanoseconds / Self.tickNanoseconds
        let span = min(nowTick - min(cursor, nowTick), UInt64(Self.slotCount))
        let first = nowTick - span + 1
        cursor = max(cursor, nowTick)
        if span > 0 {
            for tick in first...nowTick { expireEntries(slot: Int(tick % UInt64(Self.slotCount)), now: now) }
        }

        // An entry that was added meanwhile may have set the timer, and older entries may be due before it.
        if let next = earliest.min(), next < timerTick { startTimer(at: next) }
    }

    /// Expires the entries of `slot` that are due. Removes all of them first, because an expiry can add and remove
    /// entries.
    private func expireEntries(slot: Int, now: NIODeadline) {
        guard earliest[slot] <= cursor else { return }

        earliest[slot] = .max
        var due: [DeadlineEntry] = []
        var position = slots[slot]
        while let current = position {
            let entry = current.takeUnretainedValue()
            position = entry.nextEntry
            if entry.due <= now {
                due.append(entry)
            } else {
                earliest[slot] = min(earliest[slot], Self.tick(atOrAfter: entry.due))
            }
        }

        for entry in due { cancel(entry) }
        for entry in due { entry.expired(now: now) }
    }
}
