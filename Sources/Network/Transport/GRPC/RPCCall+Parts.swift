import NIOCore

/// Bytes that several streams of one event loop send. They are in memory once, however many streams wait for their
/// clients. Owner: the event loop.
package protocol SharedBytes: AnyObject {
    /// The bytes. They never change, and are valid as long as the object exists.
    var bytes: UnsafeRawBufferPointer { get }
    /// The number of streams that still have to send a part of the bytes. It begins at 0, and the transport updates it.
    var holderCount: Int { get set }
}

/// A part of a response that follows the bytes in the `outbound` buffer of the stream.
enum OutgoingPart {
    /// Bytes of this stream alone.
    case own(RawBuffer)
    /// The rest of a message whose bytes other streams send, too.
    case shared(any SharedBytes, Range<Int>)

    /// The number of bytes that still have to be sent.
    var count: Int {
        switch self {
        case .own(let buffer): buffer.count
        case .shared(_, let range): range.count
        }
    }
}

// Messages whose bytes are shared with other streams.
extension RPCCall {
    /// Sends one message: `prefixSize` bytes that `fill` writes, then the bytes of `shared` in `range`.
    ///
    /// The shared bytes are copied in slices, as the client reads them. The message is not compressed, even if the
    /// client accepts gzip: gRPC leaves that choice to the sender of each message.
    package func send(
        prefixSize: Int, _ fill: (UnsafeMutableRawBufferPointer) -> Void, shared: any SharedBytes, _ range: Range<Int>
    ) {
        assert(eventLoop.inEventLoop)
        guard server != nil else {
            // A `LocalCall` takes whole messages.
            return send(size: prefixSize + range.count) { message in
                fill(UnsafeMutableRawBufferPointer(rebasing: message[..<prefixSize]))
                UnsafeMutableRawBufferPointer(rebasing: message[prefixSize...])
                    .copyMemory(from: UnsafeRawBufferPointer(rebasing: shared.bytes[range]))
            }
        }

        beginMessage(size: prefixSize + range.count, prefixSize: prefixSize, fill)
        continueMessage(shared, range, isLast: true)
    }

    /// Begins a message of `size` bytes with the `prefixSize` bytes that `fill` writes. `continueMessage` sends the
    /// rest, and must follow at once with its first part. No other message may be sent until this one is complete. If
    /// the call fails before, the client gets the status after an incomplete message.
    package func beginMessage(size: Int, prefixSize: Int, _ fill: (UnsafeMutableRawBufferPointer) -> Void) {
        guard isLive, checkSize(size) else { return }
        guard let server else {
            local?.append(size: prefixSize, isLast: false, fill)
            return
        }

        noteHolding(server)
        appendToParts(size: prefixSize, messageBytes: size, fill)
        server.loop.counters.messagesSent[method.index] += 1
    }

    /// Sends the bytes of `shared` in `range` as the next part of the message that was begun.
    package func continueMessage(_ shared: any SharedBytes, _ range: Range<Int>, isLast: Bool) {
        guard isLive else { return }
        guard let server else {
            local?.append(size: range.count, isLast: isLast) {
                $0.copyMemory(from: UnsafeRawBufferPointer(rebasing: shared.bytes[range]))
            }
            return
        }

        noteHolding(server)
        parts.append(.shared(shared, range))
        partsBytes += range.count
        shared.holderCount += 1
        if shared.holderCount == 1 { server.loop.noteHeld(shared.bytes.count) }

        if bufferedBytes >= server.limits.streamHighWaterBytes { isFull = true }
        messageAppended()
    }

    /// Appends the gRPC prefix for a message of `messageBytes` bytes, followed by the message's first `size` bytes.
    func appendToParts(size: Int, messageBytes: Int, _ fill: (UnsafeMutableRawBufferPointer) -> Void) {
        let buffer: RawBuffer
        if case .own(let last) = parts.last {
            buffer = last
        } else {
            buffer = RawBuffer(meter: server?.buffers)
            parts.append(.own(buffer))
        }

        let framedBytes = MessageFraming.prefixBytes + size
        let room = buffer.reserve(framedBytes)
        MessageFraming.writePrefix(room, length: messageBytes, compressed: false)
        if size > 0 { fill(UnsafeMutableRawBufferPointer(rebasing: room[MessageFraming.prefixBytes...])) }
        buffer.commit(framedBytes)
        partsBytes += framedBytes
    }

    /// Moves the next slice of the parts into `outbound`.
    func refillFromParts(_ server: ServerConnection) {
        var room = server.limits.sliceBytes
        while room > 0, let part = parts.first {
            let count = min(room, part.count)
            let isLastSlice = count == part.count

            switch part {
            case .own(let buffer):
                outbound.append(UnsafeRawBufferPointer(rebasing: buffer.readable[..<count]))
                buffer.consume(count)
            case .shared(let shared, let range):
                let end = range.lowerBound + count
                outbound.append(UnsafeRawBufferPointer(rebasing: shared.bytes[range.lowerBound..<end]))
                parts[0] = .shared(shared, end..<range.upperBound)
            }

            room -= count
            partsBytes -= count
            server.outboundBufferedBytes += count
            if isLastSlice { release(parts.removeFirst()) }
        }

        if parts.isEmpty, isFinished { outboundClosed = true }
    }

    /// Drops the parts that have not been moved to `outbound`.
    func dropParts() {
        for part in parts { release(part) }
        parts = []
        partsBytes = 0
    }

    private func release(_ part: OutgoingPart) {
        guard case .shared(let shared, _) = part else { return }
        shared.holderCount -= 1
        if shared.holderCount == 0 { server?.loop.noteHeld(-shared.bytes.count) }
    }

    /// This stream's portion of the shared memory that waits for clients.
    var sharedMemoryBytes: Int {
        parts.reduce(0) { sum, part in
            guard case .shared(let shared, _) = part else { return sum }
            return sum + shared.bytes.count / shared.holderCount
        }
    }
}
