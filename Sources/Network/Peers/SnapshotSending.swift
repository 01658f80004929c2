import DequeModule
import Logging
import MartletPrimitives
import MartletRaftCore
import MartletTransport
import NIOCore
import NIOPosix

/// Sends one snapshot to one member, over as many connections as it takes.
///
/// The chunk thread opens the image and produces one chunk at a time, while fewer than `PeerLimits.snapshotWindowBytes`
/// are unacknowledged. Unacknowledged chunks are kept, so that a new connection can continue where the receiver
/// stopped. `FrameCompression` decides for each chunk whether it is compressed. Owner: the link's event loop; `source`
/// belongs to the chunk thread.
final class SnapshotSending: @unchecked Sendable {
    // `@unchecked`: see the owner above. Callbacks on other threads switch to the event loop.

    private enum Phase {
        /// The image is being opened.
        case opening
        /// There is no connection: an attempt is pending or scheduled.
        case dialling
        /// Connected. The receiver has not yet said from which offset to continue.
        case greeting
        case streaming
        /// Everything is sent. The receiver verifies the snapshot.
        case finishing
        case done
    }

    private struct Chunk {
        var offset: UInt64
        var bytes: Bytes
        var end: UInt64 { offset + UInt64(bytes.count) }
    }

    private let link: PeerLink
    private let core: PeerCore
    private let id: UInt64
    private let request: Message
    private let completion: (Bool) -> Void
    /// The source of the chunks, used on the chunk thread only.
    private let source = SourceBox()

    private var message = Bytes()
    private var phase = Phase.opening
    /// The number of the current connection. Callbacks of earlier ones are ignored.
    private var attempt = 0
    private var connection: PeerConnection?
    private var stream: ClientCall?
    private var urlIndex = 0
    private var failedAttempts = 0
    private var timer: Scheduled<Void>?
    private var watchdog: RepeatedTask?

    /// Chunks that are produced and not yet acknowledged, in order.
    private var chunks: Deque<Chunk> = []
    /// The offsets up to which the snapshot's bytes are acknowledged, produced and sent.
    private var acknowledged: UInt64 = 0
    private var produced: UInt64 = 0
    private var sent: UInt64 = 0
    private var isProducing = false
    /// True if the last chunk has been produced. `produced` is then the snapshot's length.
    private var isFullyProduced = false
    private var endSent = false
    /// True if the receiver has said that it does not need the snapshot.
    private var isNotNeeded = false
    private var progressAt = NIODeadline.now()
    private var compression: FrameCompression
    /// The numbers of chunks produced with and without compression.
    private var compressedChunks = 0
    private var storedChunks = 0
    /// When the first connection failed since the receiver last responded; nil if none has failed since.
    private var brokenSince: NIODeadline?
    /// The earliest time at which the bandwidth limit allows the next part.
    private var nextPartAt = NIODeadline.uptimeNanoseconds(0)
    /// True while a timer waits for `nextPartAt`.
    private var isPaced = false

    /// `completion` is called once, on the link's event loop, with true if the receiver has the snapshot.
    init(link: PeerLink, request: Message, id: UInt64, completion: @escaping (Bool) -> Void) {
        self.link = link
        core = link.core
        compression = FrameCompression(windowBytes: link.core.limits.snapshotWindowBytes)
        self.request = request
        self.id = id
        self.completion = completion
    }

    private var limits: PeerLimits { core.limits }
    private var eventLoop: any EventLoop { link.eventLoop }
    private var isFullyAcknowledged: Bool { isFullyProduced && acknowledged == produced }

    // MARK: Opening

    func start() {
        watchdog = eventLoop.scheduleRepeatedTask(initialDelay: .seconds(1), delay: .seconds(1)) { _ in
            self.checkProgress()
        }

        let eventLoop = eventLoop
        core.chunkThread.submit { state in
            let result: Result<Message, any Error>
            do {
                guard state == .active, let delegate = self.core.delegate else { throw PeerProtocol.stopping }
                let snapshot = try delegate.openSnapshot(for: self.request)
                self.source.value = snapshot.source
                result = .success(snapshot.message)
            } catch { result = .failure(error) }
            eventLoop.execute { self.opened(result) }
        }
    }

    private func opened(_ result: Result<Message, any Error>) {
        guard case .opening = phase else { return releaseSource() }
        switch result {
        case .failure(let error): fail("opening an image: \(error)")
        case .success(var message):
            // As in all messages, the receiver is not encoded.
            message.to = .none
            self.message = core.configuration.encode(message)
            progressAt = .now()
            dial()
            produce()
        }
    }

    // MARK: Connections

    private func dial() {
        phase = .dialling
        attempt += 1
        let attempt = attempt
        link.dial(link.urls[urlIndex % link.urls.count]) { result in
            guard attempt == self.attempt, case .dialling = self.phase else {
                if case .success(let connection) = result { connection.close() }
                return
            }
            switch result {
            case .success(let connection): self.greet(connection)
            case .failure(let status): self.broken(status.message)
            }
        }
    }

    private func greet(_ connection: PeerConnection) {
        self.connection = connection
        let handler = SnapshotSendingStream(sending: self, attempt: attempt)
        phase = .greeting
        progressAt = .now()

        let stream = connection.channel.connection.stream(
            PeerProtocol.snapshotPath, metadata: link.metadata, handler: handler)
        guard stream.isLive else {
            return broken(
                connection.reason(RPCStatus(.unavailable, "the connection closed right after it opened")))
        }
        self.stream = stream

        var part = SnapshotPart()
        part.id = id
        part.offset = acknowledged
        part.message = message
        send(part)
    }

    /// Closes a broken connection and schedules the next attempt. Fails the snapshot after
    /// `PeerLimits.snapshotResumeTime`.
    private func broken(_ reason: String) {
        closeConnection()
        let now = NIODeadline.now()
        let since = brokenSince ?? now
        brokenSince = since
        guard now - since < limits.snapshotResumeTime else { return fail(reason) }

        phase = .dialling
        urlIndex += 1
        failedAttempts += 1
        let delay = min(
            limits.backoffMin.nanoseconds << Int64(min(failedAttempts - 1, 4)), limits.backoffMax.nanoseconds)
        timer = eventLoop.scheduleTask(in: .nanoseconds(delay)) { self.dial() }
    }

    private func closeConnection() {
        attempt += 1
        timer?.cancel()
        timer = nil
        let last = connection
        connection = nil
        stream = nil
        last?.close()
    }

    // MARK: Responses of the receiver

    fileprivate func received(_ bytes: UnsafeRawBufferPointer, attempt: Int) {
        guard attempt == self.attempt, let response = try? SnapshotAcknowledgement(decoding: bytes) else { return }

        switch phase {
        case .greeting where response.isDone && response.consumed == acknowledged && !isFullyAcknowledged:
            // The receiver already has this state. Nothing more is sent, and the receiver ends the stream.
            isNotNeeded = true
            phase = .finishing
            return
        case .greeting:
            guard response.consumed >= acknowledged,
                response.consumed <= produced || (response.isDone && isFullyProduced)
            else {
                return fail("the receiver wants to continue at byte \(response.consumed), which is not available")
            }
            sent = response.consumed
            endSent = false
            phase = response.isDone ? .finishing : .streaming
        case .streaming, .finishing:
            guard response.consumed >= acknowledged, response.consumed <= sent else {
                return fail("the receiver acknowledged bytes that were not sent")
            }
        case .opening, .dialling, .done: return
        }

        brokenSince = nil
        failedAttempts = 0
        release(through: response.consumed)
        pump()
        produce()
    }

    fileprivate func ended(_ status: RPCStatus, attempt: Int) {
        guard attempt == self.attempt else { return }
        if status.isOK {
            guard case .finishing = phase, isNotNeeded || isFullyAcknowledged else {
                return fail("the receiver ended the stream too early")
            }
            return end(succeeded: true)
        }

        let reason = connection?.reason(status) ?? status.message
        if PeerProtocol.saysRemoved(status) { link.heardRemoval(over: connection) }
        if status.code == .unavailable { broken(reason) } else { fail(reason) }
    }

    private func release(through offset: UInt64) {
        guard offset > acknowledged else { return }
        acknowledged = offset
        progressAt = .now()
        while let first = chunks.first, first.end <= offset { chunks.removeFirst() }
        link.note { $0.snapshotBytesConsumed = offset }
    }

    // MARK: Sending

    /// Sends as many produced bytes as the stream and the bandwidth limit allow, and finally the end of the snapshot.
    fileprivate func pump() {
        guard case .streaming = phase, let stream else { return }

        while sent < produced, stream.isLive, stream.isWritable {
            if isPaced || mustPace() { return }
            guard let part = nextPart() else { return }
            send(part)
            pace(after: part.data.count)
            sent += UInt64(part.data.count)
            progressAt = .now()
            link.note { $0.bytesSent += UInt64(part.data.count) }
        }

        guard isFullyProduced, sent == produced, !endSent, stream.isLive else { return }
        endSent = true
        var part = SnapshotPart()
        part.offset = produced
        part.isEnd = true
        send(part)
        stream.halfClose()
        phase = .finishing
    }

    /// Returns the part that begins at offset `sent`.
    private func nextPart() -> SnapshotPart? {
        guard let chunk = chunks.first(where: { $0.end > sent }) else { return nil }
        let start = Int(sent - chunk.offset)
        let count = min(PeerProtocol.snapshotDataBytesMax, chunk.bytes.count - start)

        var part = SnapshotPart()
        part.offset = sent
        if count == chunk.bytes.count {
            // The usual case: the bytes are shared, not copied.
            part.data = chunk.bytes
        } else {
            part.data = chunk.bytes.withUnsafeBytes { Bytes(copying: .init(rebasing: $0[start..<start + count])) }
        }
        return part
    }

    /// Returns whether the bandwidth limit requires a pause. If so, `pump` is scheduled for its end.
    private func mustPace() -> Bool {
        guard core.configuration.snapshotBytesPerSecondMax > 0, nextPartAt > .now() else { return false }
        isPaced = true
        eventLoop.scheduleTask(deadline: nextPartAt) {
            self.isPaced = false
            self.pump()
        }
        return true
    }

    /// Delays the next part by the time that this one takes under the bandwidth limit.
    private func pace(after bytes: Int) {
        let bytesPerSecond = core.configuration.snapshotBytesPerSecondMax
        guard bytesPerSecond > 0 else { return }
        nextPartAt = .now() + .nanoseconds(Int64(Double(bytes) / Double(bytesPerSecond) * 1e9))
    }

    private func send(_ part: SnapshotPart) {
        stream?.send(size: part.encodedSize) { PeerProtocol.write(part, to: $0) }
    }

    // MARK: Making chunks

    private func produce() {
        guard !isProducing, !isFullyProduced, produced - acknowledged < UInt64(limits.snapshotWindowBytes) else {
            return
        }
        switch phase {
        case .done, .opening: return
        case .dialling, .greeting, .streaming, .finishing: break
        }

        isProducing = true
        let compressing = compression.decide(waitingBytes: Int(produced - sent) + (stream?.bufferedBytes ?? 0))
        let eventLoop = eventLoop
        let source = source
        core.chunkThread.submit { state in
            let result: Result<Bytes?, any Error>
            do {
                guard state == .active else { throw PeerProtocol.stopping }
                result = .success(try source.value?.nextChunk(compressing: compressing))
            } catch { result = .failure(error) }
            eventLoop.execute { self.produced(result, compressing) }
        }
    }

    private func produced(_ result: Result<Bytes?, any Error>, _ compressing: Bool) {
        isProducing = false
        if case .done = phase { return releaseSource() }

        switch result {
        case .failure(let error): return fail("reading the image: \(error)")
        case .success(nil):
            isFullyProduced = true
            releaseSource()
        case .success(let bytes?):
            countChunk(isCompressed: compressing)
            chunks.append(Chunk(offset: produced, bytes: bytes))
            produced += UInt64(bytes.count)
        }

        pump()
        produce()
    }

    private func countChunk(isCompressed: Bool) {
        if isCompressed { compressedChunks += 1 } else { storedChunks += 1 }
        link.note { status in
            if isCompressed {
                status.snapshotChunksCompressed += 1
            } else {
                status.snapshotChunksStored += 1
            }
        }
    }

    private func releaseSource() {
        let source = source
        core.chunkThread.submit { _ in source.value = nil }
    }

    // MARK: Ending

    private func checkProgress() {
        let now = NIODeadline.now()
        switch phase {
        case .streaming, .greeting:
            if now - progressAt > limits.snapshotStallTime { fail("the snapshot makes no progress") }
        case .finishing:
            if now - progressAt > limits.snapshotFinishTime { fail("the receiver took too long to finish") }
        case .dialling:
            if let brokenSince, now - brokenSince > limits.snapshotResumeTime { fail("the receiver cannot be reached") }
        case .opening, .done: break
        }
    }

    func fail(_ reason: String) {
        if case .done = phase { return }
        if !core.isStopping {
            core.logger.warning(
                "failed to send database snapshot",
                metadata: [
                    "peer": "\(link.name)", "index": "\(request.snapshot?.index.rawValue ?? 0)",
                    "consumed-bytes": "\(acknowledged)", "reason": "\(reason)",
                ])
        }
        end(succeeded: false)
    }

    private func end(succeeded: Bool) {
        // While the chunk thread opens or reads the source, the callback of that work releases it.
        if case .opening = phase {} else if !isProducing { releaseSource() }

        phase = .done
        watchdog?.cancel()
        watchdog = nil
        chunks = []
        closeConnection()

        if succeeded {
            core.logger.info(
                isNotNeeded ? "a snapshot is not needed" : "sent database snapshot",
                metadata: [
                    "peer": "\(link.name)", "bytes": "\(produced)", "compressed-chunks": "\(compressedChunks)",
                    "stored-chunks": "\(storedChunks)",
                ])
        }
        completion(succeeded)
    }
}

/// Holds the source of a snapshot for the chunk thread.
private final class SourceBox: @unchecked Sendable {
    // Used on the chunk thread only.
    var value: (any SnapshotSource)?
}

/// Handles the snapshot's stream on one connection. Owner: the link's event loop.
private final class SnapshotSendingStream: RPCClientStreamHandler {
    private let sending: SnapshotSending
    private let attempt: Int

    init(sending: SnapshotSending, attempt: Int) {
        self.sending = sending
        self.attempt = attempt
    }

    func received(message: UnsafeRawBufferPointer) { sending.received(message, attempt: attempt) }
    func ended(status: RPCStatus) { sending.ended(status, attempt: attempt) }
    func writable() { sending.pump() }
}
