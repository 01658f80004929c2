import Glibc
import Synchronization

/// An event that happens once. One thread can wait for it, with a time limit. Any thread may call `open`.
final class Latch: Sendable {
    private let isOpen = Atomic<Bool>(false)
    private let signal = Signal()

    func open() {
        isOpen.store(true, ordering: .releasing)
        signal.raise()
    }

    /// Waits until the latch is open or the timeout expires. Returns whether the latch is open.
    @discardableResult
    func wait(milliseconds: Int) -> Bool {
        let deadline = Self.now() + milliseconds
        // A signal can have spurious wake-ups.
        while !isOpen.load(ordering: .acquiring) {
            let remaining = deadline - Self.now()
            guard remaining > 0 else { return false }
            signal.wait(milliseconds: remaining)
        }
        return true
    }

    private static func now() -> Int {
        var time = timespec()
        clock_gettime(CLOCK_MONOTONIC, &time)
        return time.tv_sec * 1000 + time.tv_nsec / 1_000_000
    }
}
