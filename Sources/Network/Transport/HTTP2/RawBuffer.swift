/// A growable buffer with a read position, which one stream owns. It holds received bytes of an incomplete message, or
/// bytes that wait for the peer's flow-control window.
///
/// The type is not a `ByteBuffer`, because it is never shared and needs no copy-on-write check on each append. It is a
/// class, because each access to a struct inside another object would be checked for exclusivity at run time. Owner:
/// the event loop of the stream.
final class RawBuffer {
    /// The largest capacity that an empty buffer keeps, in bytes.
    static let idleCapacityMax = 16 * 1024

    private var base: UnsafeMutableRawPointer?
    private(set) var capacity = 0
    private var start = 0
    private var end = 0
    private let meter: BufferMeter?

    /// - Parameter meter: measures the capacity.
    init(meter: BufferMeter? = nil) { self.meter = meter }

    deinit { replace(nil, capacity: 0) }

    /// The number of unread bytes.
    var count: Int { end - start }
    var isEmpty: Bool { start == end }

    /// The unread bytes; valid until the next mutation.
    var readable: UnsafeRawBufferPointer {
        guard let base else { return UnsafeRawBufferPointer(start: nil, count: 0) }
        return UnsafeRawBufferPointer(start: base + start, count: end - start)
    }

    /// Returns space for `count` more bytes at the end. Call `commit` when they are written. Valid until the next
    /// mutation.
    func reserve(_ count: Int) -> UnsafeMutableRawBufferPointer {
        if capacity - end < count { makeRoom(for: count) }
        return UnsafeMutableRawBufferPointer(start: base.map { $0 + end }, count: count)
    }

    /// Makes the first `count` bytes of the last `reserve` readable.
    func commit(_ count: Int) {
        assert(end + count <= capacity)
        end += count
    }

    func append(_ bytes: UnsafeRawBufferPointer) {
        guard bytes.count > 0 else { return }
        reserve(bytes.count).copyMemory(from: bytes)
        end += bytes.count
    }

    /// Removes `count` bytes from the front.
    func consume(_ count: Int) {
        assert(count <= self.count)
        start += count
        if start == end { clear(capacityKept: Self.idleCapacityMax) }
    }

    /// Removes all bytes. Frees the memory if it has more than `capacityKept` bytes.
    func clear(capacityKept: Int) {
        start = 0
        end = 0
        if capacity > capacityKept { replace(nil, capacity: 0) }
    }

    /// Removes all but the first `count` bytes, and frees their memory. Returns the number of removed bytes.
    func truncate(to count: Int) -> Int {
        let removed = self.count - count
        guard removed > 0, let base else { return 0 }

        let fresh = UnsafeMutableRawPointer.allocate(byteCount: count, alignment: 16)
        fresh.copyMemory(from: base + start, byteCount: count)
        replace(fresh, capacity: count)
        start = 0
        end = count
        return removed
    }

    @inline(never)
    private func makeRoom(for count: Int) {
        let used = end - start
        let fitsAfterMoving = start > 0 && capacity - used >= count && used <= capacity / 2
        if let base, fitsAfterMoving {
            base.copyMemory(from: base + start, byteCount: used)
        } else {
            let grown = max(capacity * 2, max(used + count, 256))
            let fresh = UnsafeMutableRawPointer.allocate(byteCount: grown, alignment: 16)
            if let base { fresh.copyMemory(from: base + start, byteCount: used) }
            replace(fresh, capacity: grown)
        }

        start = 0
        end = used
    }

    private func replace(_ memory: UnsafeMutableRawPointer?, capacity count: Int) {
        base?.deallocate()
        base = memory
        meter?.bytes += count - capacity
        capacity = count
    }
}

/// The sum of the capacities of a connection's buffers, in bytes. Owner: the connection's event loop.
final class BufferMeter {
    var bytes = 0
}
