import Logging
import MartletPrimitives
import MartletRaftCore
import MartletTransport
import NIOConcurrencyHelpers
import NIOCore
import NIOPosix

/// Receives one snapshot at a time, over as many connections as its sender needs.
///
/// Owner: a thread of its own, which also calls the sink. The streams' event loops pass their events to it in order.
/// When the connection breaks, an incomplete snapshot is kept for `PeerLimits.snapshotKeepTime`. The result of a
/// complete one is kept as long, in case its sender did not receive it.
final class SnapshotReceiving: @unchecked Sendable {
    // `@unchecked`: `session` is used on `thread` only. All other properties are constants or safe on any thread.

    private struct Session {
        var id: UInt64
        var message: Message
        var sender: MemberID
        /// Nil once the snapshot is finished.
        var sink: (any SnapshotSink)?
        /// The number of bytes that the sink has taken.
        var consumed: UInt64 = 0
        /// The stream on which the snapshot arrives; nil while the sender is disconnected.
        var stream: SnapshotStream?
        /// The number of disconnections, so that only the timer of the last one ends the session.
        var detachments = 0

        var isFinished: Bool { sink == nil }
    }

    private let core: PeerCore
    private let thread = NIOThreadPool(numberOfThreads: 1)
    private let timers: any EventLoop
    private var session: Session?

    init(core: PeerCore, timers: any EventLoop) {
        self.core = core
        self.timers = timers
        thread.start()
    }

    /// Aborts an incomplete snapshot, and returns when the thread has ended.
    func stop() async {
        await withCheckedContinuation { continuation in
            thread.submit { _ in
                self.drop(PeerProtocol.stopping)
                continuation.resume()
            }
        }
        try? await thread.shutdownGracefully()
    }

    // MARK: Called on the streams' event loops

    func begin(_ stream: SnapshotStream, id: UInt64, offset: UInt64, message: Message) {
        submit(stream) { self.accept(stream, id: id, offset: offset, message: message) }
    }

    func data(_ stream: SnapshotStream, offset: UInt64, bytes: Bytes) {
        submit(stream) { self.take(stream, offset: offset, bytes: bytes) }
    }

    func end(_ stream: SnapshotStream, offset: UInt64) {
        submit(stream) { self.finish(stream, offset: offset) }
    }

    func gone(_ stream: SnapshotStream) {
        submit(stream) { self.detach(stream) }
    }

    private func submit(_ stream: SnapshotStream, _ body: @escaping @Sendable () -> Void) {
        thread.submit { state in
            if state == .active { body() } else { stream.fail(PeerProtocol.stopping) }
        }
    }

    // MARK: On the receiving thread

    private func accept(_ stream: SnapshotStream, id: UInt64, offset: UInt64, message: Message) {
        if var current = session, current.id == id, current.sender == stream.member {
            // The sender has reconnected. This member may not have noticed that the earlier stream broke.
            current.stream?.fail(PeerProtocol.replaced)
            guard offset <= current.consumed else {
                session = current
                drop(RPCStatus(.aborted, "the sender no longer has the missing bytes"))
                return stream.fail(RPCStatus(.aborted, "bytes \(current.consumed)..<\(offset) are missing"))
            }

            current.stream = stream
            session = current
            stream.accepted(consumed: current.consumed)
            if current.isFinished { stream.finished(consumed: current.consumed) }
            return
        }

        // Checked first: if the sender missed the final confirmation of a snapshot, it tries to continue that snapshot
        // and must be told that it is not needed.
        if let delegate = core.delegate, !core.isStopping, !delegate.needsSnapshot(message, from: stream.member) {
            log(.info, "an offered snapshot is not needed", stream.member, message, [:])
            return stream.finished(consumed: offset)
        }

        if let current = session, !current.isFinished, !isSuperseded(current, by: stream, message) {
            return stream.fail(
                RPCStatus(
                    .resourceExhausted,
                    "busy: a snapshot from \(current.sender) is being received"))
        }
        guard offset == 0 else {
            return stream.fail(RPCStatus(.aborted, "the snapshot to be continued is unknown"))
        }

        drop(PeerProtocol.replaced)
        do {
            guard let delegate = core.delegate, !core.isStopping else { throw PeerProtocol.stopping }
            let sink = try delegate.beginSnapshot(message, from: stream.member)
            session = Session(id: id, message: message, sender: stream.member, sink: sink, stream: stream)
            log(.info, "receiving database snapshot", stream.member, message, [:])
            stream.accepted(consumed: 0)
        } catch {
            log(.warning, "refused a snapshot", stream.member, message, ["reason": "\(error)"])
            stream.fail((error as? RPCStatus) ?? RPCStatus(.internal, "the snapshot was refused: \(error)"))
        }
    }

    /// Returns whether a new snapshot replaces the unfinished one: it has a later term, or the same sender has
    /// abandoned the old one.
    private func isSuperseded(_ session: Session, by stream: SnapshotStream, _ message: Message) -> Bool {
        if message.term > session.message.term { return true }
        return session.stream == nil && session.sender == stream.member
    }

    private func take(_ stream: SnapshotStream, offset: UInt64, bytes: Bytes) {
        guard let sink = current(stream) else { return }
        guard let session, offset == session.consumed else {
            return failed(RPCStatus(.internal, "received bytes at offset \(offset), which are not the next ones"))
        }

        do {
            try sink.append(bytes)
        } catch { return failed(RPCStatus(.dataLoss, "\(error)")) }

        let consumed = session.consumed + UInt64(bytes.count)
        self.session?.consumed = consumed
        core.link(stream.member)?.note { $0.bytesReceived += UInt64(bytes.count) }
        stream.consumed(consumed, count: bytes.count)
    }

    private func finish(_ stream: SnapshotStream, offset: UInt64) {
        guard let sink = current(stream), let session else { return }
        guard offset == session.consumed else {
            return failed(RPCStatus(.dataLoss, "the snapshot ends at \(offset), but \(session.consumed) bytes came"))
        }

        do { try sink.finish() } catch { return failed(RPCStatus(.dataLoss, "\(error)")) }
        self.session?.sink = nil

        core.link(stream.member)?.note { $0.snapshotsReceived += 1 }
        log(
            .info, "received and saved database snapshot", stream.member, session.message,
            ["bytes": "\(session.consumed)"])
        stream.finished(consumed: session.consumed)
    }

    /// Returns the sink of the unfinished snapshot; nil if `stream` does not belong to it.
    private func current(_ stream: SnapshotStream) -> (any SnapshotSink)? {
        guard let session, session.stream === stream else { return nil }
        return session.sink
    }

    private func detach(_ stream: SnapshotStream) {
        guard session?.stream === stream else { return }
        session?.stream = nil
        session?.detachments += 1

        guard let id = session?.id, let detachments = session?.detachments else { return }
        timers.scheduleTask(in: core.limits.snapshotKeepTime) {
            self.thread.submit { _ in
                guard let session = self.session, session.id == id, session.stream == nil,
                    session.detachments == detachments
                else { return }
                self.drop(PeerProtocol.stopping)
            }
        }
    }

    /// Aborts the session because the received bytes are wrong or the sink has failed.
    private func failed(_ status: RPCStatus) {
        guard let session else { return }
        log(
            .warning, "failed to save incoming database snapshot", session.sender, session.message,
            ["reason": "\(status.message)"])
        drop(status)
    }

    /// Ends the session and aborts its snapshot if that is unfinished. The sender is told last, because it may start
    /// again at once.
    private func drop(_ status: RPCStatus) {
        guard let last = session else { return }
        session = nil
        if let sink = last.sink {
            sink.abort()
            core.link(last.sender)?.note { $0.snapshotsReceiveFailed += 1 }
        }
        last.stream?.fail(status)
    }

    private func log(
        _ level: Logger.Level, _ text: Logger.Message, _ sender: MemberID, _ message: Message,
        _ more: Logger.Metadata
    ) {
        var metadata = more
        metadata["peer"] = "\(sender)"
        metadata["index"] = "\(message.snapshot?.index.rawValue ?? 0)"
        core.logger.log(level: level, text, metadata: metadata)
    }
}

/// A stream on which another member sends a snapshot. Owner: the connection's event loop, to which methods called by
/// the receiving thread switch.
final class SnapshotStream: RPCStreamHandler, @unchecked Sendable {
    // `@unchecked`: all variables are used on the event loop only.

    private enum Phase {
        /// The first part, which carries the raft message, has not arrived yet.
        case awaitingOffer
        case receivingData
        /// The last part has arrived.
        case ended
    }

    let member: MemberID
    private let call: RPCCall
    private let core: PeerCore
    private let receiving: SnapshotReceiving
    private var phase = Phase.awaitingOffer
    /// Bytes passed to the receiving thread and not yet processed.
    private var pendingBytes = 0
    private var isPaused = false

    init(call: RPCCall, member: MemberID, core: PeerCore, receiving: SnapshotReceiving) {
        self.call = call
        self.member = member
        self.core = core
        self.receiving = receiving
    }

    // MARK: On the event loop

    func received(message: UnsafeRawBufferPointer) {
        do {
            let part = try SnapshotPart(decoding: message)
            switch phase {
            case .awaitingOffer:
                phase = .receivingData
                var message = try part.message.withUnsafeBytes { try core.configuration.decode($0) }
                message.to = core.configuration.memberID
                guard message.type == .snapshot, part.id != 0 else { throw PeerProtocol.Malformed() }

                // Nothing more is read until the receiving thread has accepted the snapshot.
                pause()
                receiving.begin(self, id: part.id, offset: part.offset, message: message)
            case .receivingData where part.isEnd:
                phase = .ended
                receiving.end(self, offset: part.offset)
            case .receivingData:
                guard !part.data.isEmpty else { throw PeerProtocol.Malformed() }
                pendingBytes += part.data.count
                // Reached only if the sender's window is larger than this member's limit.
                if pendingBytes > 2 * core.limits.snapshotWindowBytes { pause() }
                receiving.data(self, offset: part.offset, bytes: part.data)
            case .ended: throw PeerProtocol.Malformed()
            }
        } catch {
            receiving.gone(self)
            call.fail(RPCStatus(.invalidArgument, "a malformed part of a snapshot"))
        }
    }

    func halfClosed() {
        guard phase != .ended else { return }
        receiving.gone(self)
        call.fail(RPCStatus(.invalidArgument, "the snapshot's stream ended before the snapshot"))
    }

    func cancelled() { receiving.gone(self) }

    func shuttingDown() {
        receiving.gone(self)
        call.fail(PeerProtocol.stopping)
    }

    private func pause() {
        guard !isPaused else { return }
        isPaused = true
        call.pauseReceiving()
    }

    private func resume() {
        guard isPaused else { return }
        isPaused = false
        call.resumeReceiving()
    }

    private func send(_ acknowledgement: SnapshotAcknowledgement) {
        call.send(size: acknowledgement.encodedSize) { PeerProtocol.write(acknowledgement, to: $0) }
    }

    // MARK: Called on the receiving thread

    func accepted(consumed: UInt64) {
        call.eventLoop.execute {
            self.send(SnapshotAcknowledgement(consumed: consumed))
            self.resume()
        }
    }

    func consumed(_ consumed: UInt64, count: Int) {
        call.eventLoop.execute {
            self.pendingBytes -= count
            self.send(SnapshotAcknowledgement(consumed: consumed))
            if self.pendingBytes <= self.core.limits.snapshotWindowBytes { self.resume() }
        }
    }

    func finished(consumed: UInt64) {
        call.eventLoop.execute {
            self.send(SnapshotAcknowledgement(consumed: consumed, isDone: true))
            self.call.finish()
        }
    }

    func fail(_ status: RPCStatus) {
        call.eventLoop.execute { self.call.fail(status) }
    }
}
