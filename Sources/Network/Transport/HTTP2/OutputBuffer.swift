import NIOCore

/// The bytes of one flush. The connections of an event loop share one buffer, because it is filled and passed to the
/// socket within one call. The memory is reused if the socket takes all bytes at once, which is usual. Owner: one event
/// loop.
package final class OutputBuffer {
    /// Exclusivity is not checked, because each frame accesses the bytes several times. Accesses cannot overlap,
    /// because each one only copies bytes.
    @exclusivity(unchecked) var bytes: ByteBuffer

    /// Passes the bytes to `write`. The buffer is empty when `write` is called, so `write` may use it again.
    func flush(_ write: (ByteBuffer) -> Void) {
        var taken = bytes
        bytes = ByteBuffer()
        write(taken)

        // The old memory is reused, unless `write` has already allocated a new buffer.
        guard bytes.capacity == 0 else { return }
        swap(&taken, &bytes)
        bytes.clear()
    }

    init(allocator: ByteBufferAllocator) { bytes = allocator.buffer(capacity: 64 * 1024) }
}
