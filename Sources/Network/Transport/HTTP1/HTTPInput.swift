package import NIOCore

/// The bytes of a request that the responder has not read yet: the messages of a WebSocket, or a body that is still
/// arriving. Owner: the connection's event loop.
package final class HTTPInput {
    private var bytes: ByteBuffer
    private let bytesMax: Int
    private let onCount: (Int) -> Void
    /// True if no more bytes will arrive.
    package private(set) var isEnded = false
    /// True if bytes were lost, because too many were unread. The responder should send an error at once.
    package private(set) var hasOverflowed = false
    /// Called when bytes have arrived or were lost, and at the end.
    package var onArrival: (() -> Void)?

    /// Makes the input of a body that has arrived as a whole.
    package init(whole body: ByteBuffer) {
        bytes = body
        bytesMax = body.readableBytes
        isEnded = true
        onCount = { _ in }
    }

    /// - Parameter onCount: gets the number of unread bytes when it changes.
    init(bytesMax: Int, onCount: @escaping (Int) -> Void) {
        bytes = ByteBuffer()
        self.bytesMax = bytesMax
        self.onCount = onCount
    }

    /// The number of unread bytes.
    package var count: Int { bytes.readableBytes }

    package func withUnreadBytes<Result>(_ body: (UnsafeRawBufferPointer) -> Result) -> Result {
        bytes.withUnsafeReadableBytes(body)
    }

    /// Removes the first `length` unread bytes, and returns them.
    package func take(_ length: Int) -> [UInt8] {
        let taken = bytes.readBytes(length: length) ?? []
        // An idle stream keeps no memory, and a busy one moves each byte at most once.
        if count == 0 {
            bytes = ByteBuffer()
        } else if bytes.readerIndex > count {
            bytes.discardReadBytes()
        }

        onCount(count)
        return taken
    }

    /// Adds bytes from the client. Returns false if too many would be unread.
    func append(_ more: UnsafeRawBufferPointer) -> Bool {
        if count + more.count > bytesMax { hasOverflowed = true }
        if !hasOverflowed { bytes.writeBytes(more) }
        onCount(count)
        onArrival?()
        return !hasOverflowed
    }

    func end() {
        isEnded = true
        onArrival?()
    }
}
