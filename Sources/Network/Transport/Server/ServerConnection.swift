import CMartletNghttp2
import MartletPrimitives
import NIOCore

/// An HTTP/2 connection of the server. Streams become `RPCCall`s, calls go to the dispatcher, and replies become
/// frames. Owner: the connection's event loop. It exists from the detection of the protocol until `connectionClosed`.
final class ServerConnection: HTTP2Session {
    let loop: ServerLoop
    let info: ConnectionInfo
    /// If false, the connection serves only plain HTTP, and every gRPC method is unknown.
    private let isGRPCEnabled: Bool
    let responder: (any HTTPResponder)?
    unowned let transport: HTTPConnectionHandler

    /// The call whose headers are being received. `streams` keeps it alive.
    private var headerCall: Unmanaged<RPCCall>?
    /// The time at which the current header block began; nil outside of one.
    private(set) var headersSince: NIODeadline?
    /// True if a SETTINGS frame has arrived, which completes the preface.
    var isEstablished = false
    /// The request of `borrower`, as a pointer into the current read buffer. It is copied only if the request does not
    /// end within this read.
    var borrowed = UnsafeRawBufferPointer(start: nil, count: 0)
    var borrower: RPCCall?
    private(set) var pool: [RPCCall] = []
    /// The memory of all calls' buffers, including the calls in the pool.
    let buffers = BufferMeter()
    /// The size of the header lists of open calls.
    private var headerBytes = 0
    /// The sum of the calls' `keptBytes`.
    var keptBytes = 0
    /// The number of bytes that wait for a blocked socket.
    private var socketBytes = 0
    /// The value of `ClientMemory.age` when the socket became blocked.
    private var stalledAge: UInt32 = 0
    /// The memory of this connection, as last reported to the event loop.
    private(set) var reportedBytes = 0
    private var writableAgain: [RPCCall] = []
    private var isReceiving = false
    private var isFlushQueued = false
    private var isFlushing = false
    /// The bytes written since the connection last had nothing to write, or paused.
    private var burstBytes = 0
    private var isWritingPaused = false
    var resets: TokenBucket
    var servedResets: TokenBucket
    var controlFrames: TokenBucket
    var strikes: PingStrikes
    var probes: WindowProbes
    var keepalive: KeepaliveTimer
    /// The time at which bytes were last passed to the socket.
    private(set) var lastWrite = NIODeadline.distantPast
    /// The time since which the socket is blocked; nil if it takes bytes.
    private(set) var stalledSince: NIODeadline?
    /// The number of responses that end before their requests. This is an upper bound, because a request may still end
    /// first.
    private var endsToWatch = 0
    private(set) var isShuttingDown = false
    private var finalGoAwaySent = false
    private var isClosed = false

    private static let poolMax = 1024
    /// The approximate size of a call's own objects and of nghttp2's objects for its stream.
    private static let callBytes = 1500
    /// A connection that holds less memory than this always gets new streams, however much others hold.
    private static let spareBytes = 256 << 10
    static let shutdownPing: UInt64 = 0x6d61_7274_6c65_7401
    static let keepalivePing: UInt64 = 0x6d61_7274_6c65_7402
    /// The number of bytes that are passed to the socket at a time.
    private static let flushBytes = 128 * 1024
    /// The number of bytes that are written before other work of the event loop has a turn.
    private static let burstBytesMax = 4 << 20

    init(
        loop: ServerLoop, info: ConnectionInfo, isGRPCEnabled: Bool, responder: (any HTTPResponder)?,
        transport: HTTPConnectionHandler
    ) {
        self.loop = loop
        self.info = info
        self.isGRPCEnabled = isGRPCEnabled
        self.responder = responder
        self.transport = transport

        let limits = loop.configuration.limits
        let now = loop.eventLoop.now
        resets = TokenBucket(burst: limits.resetsBurst, perSecond: limits.resetsPerSecond, now: now)
        servedResets = TokenBucket(
            burst: limits.servedResetsBurst, perSecond: limits.servedResetsPerSecond, now: now)
        controlFrames = TokenBucket(
            burst: limits.controlFramesBurst, perSecond: limits.controlFramesPerSecond, now: now)
        strikes = PingStrikes(loop.configuration.keepalive)
        probes = WindowProbes(now: now)
        keepalive = KeepaliveTimer(loop.configuration.keepalive, now: now)
        super.init(limits: limits, isServer: true, output: loop.output, now: now)
    }

    // MARK: Socket side

    /// Handles bytes from the socket. Call `readFinished` after the last ones of a read cycle.
    func bytesRead(_ bytes: UnsafeRawBufferPointer) {
        isReceiving = true
        now = loop.eventLoop.now
        keepalive.bytesRead(now: now)
        loop.counters.receivedBytes += UInt64(bytes.count)

        if !receive(bytes) {
            isReceiving = false
            flush()
            transport.closeAfterFlush()
        }
    }

    func readFinished() {
        isReceiving = false
        flush()
        sendReceiptIfDue()
        if headersSince != nil { transport.timersChanged() }
    }

    /// Ensures that submitted frames are written, either at the end of the current read cycle or soon.
    func flushSoon() {
        guard !isReceiving, !isFlushQueued, !isClosed else { return }
        isFlushQueued = true
        loop.flushSoon(self)
    }

    func flushFromTask() {
        isFlushQueued = false
        flush()
    }

    /// Writes frames until there are no more or the socket is blocked.
    func flush() {
        // A write can make the socket writable again at once, which calls this method again. The loop below then
        // continues.
        guard !isClosed, !isFlushing, !isInsideLibrary else { return }
        isFlushing = true
        defer { isFlushing = false }

        // Calls end while their frames are written. One reading of the clock serves them all.
        now = loop.eventLoop.now
        while transport.isWritable {
            let more = drain(upTo: Self.flushBytes)
            let count = output.bytes.readableBytes
            if count > 0 {
                loop.counters.sentBytes += UInt64(count)
                lastWrite = now
                transport.write(output)
            }
            let mayNeedLargerWindow = count >= WindowProbes.largeWriteBytes || outboundBufferedBytes > 0
            if mayNeedLargerWindow { noteTightWindow() }

            tellWritable()
            let isDrained = !more && writableAgain.isEmpty && count < Self.flushBytes
            if isDrained {
                burstBytes = 0
                break
            }

            reportHeld()
            burstBytes += count
            if burstBytes >= Self.burstBytesMax {
                pauseWriting()
                break
            }

            if loop.memory.isExhausted {
                // Each further stream would take more memory. The loop first ends streams that have held memory for
                // long.
                flushSoon()
                break
            }
        }

        updateStall()
        reportHeld()
        if isFinished { transport.closeAfterFlush() }
    }

    /// Records whether the socket is blocked, and starts the timeout when it becomes blocked.
    @inline(__always)
    private func updateStall() {
        if transport.isWritable {
            stalledSince = nil
            socketBytes = 0
            return
        }

        socketBytes = transport.unsentBytes
        if stalledSince == nil {
            stalledSince = loop.eventLoop.now
            stalledAge = loop.memory.age
            transport.timersChanged()
        }
    }

    /// Postpones further writes until the event loop has read its sockets. Otherwise a client that reads large
    /// responses as fast as they are written would stop all other calls of the loop.
    private func pauseWriting() {
        guard !isWritingPaused else { return }
        isWritingPaused = true
        loop.work.add { [self] in
            isWritingPaused = false
            burstBytes = 0
            flush()
        }
    }

    /// True to stop reading until the peer has read more of its responses.
    var isReadingPaused: Bool {
        guard !transport.isWritable, let session else { return false }
        return nghttp2_session_get_outbound_queue_size(session) > limits.outboundFramesMax
    }

    func socketWritable() {
        stalledSince = nil
        // SwiftNIO calls this repeatedly while the client reads, and runs no task in between. An immediate flush would
        // therefore delay queued tasks.
        if loop.isReliefQueued {
            flushSoon()
        } else if !isWritingPaused {
            flush()
        }
    }

    // MARK: Memory

    /// Reports the memory of this connection to the event loop if it has changed.
    @inline(__always)
    func reportHeld() {
        let calls = (streams.count + pool.count) * Self.callBytes
        let held = buffers.bytes + headerBytes + keptBytes + socketBytes + calls
        guard held != reportedBytes else { return }

        let change = held - reportedBytes
        reportedBytes = held
        loop.noteHeld(change)
    }

    /// Frees the memory that is kept for later: call objects for reuse, and the empty buffers of open streams.
    func dropIdleMemory() {
        for call in pool { call.server = nil }
        pool = []

        for stream in streams {
            if stream.inbound.isEmpty { stream.inbound.clear(capacityKept: 0) }
            if stream.outbound.isEmpty { stream.outbound.clear(capacityKept: 0) }
        }
        reportHeld()
    }

    /// Adds everything that holds memory here to `holders`. If the socket is blocked, this is the whole connection,
    /// because no message to a single stream could be sent. Otherwise it is each stream.
    func addHolders(to holders: inout [MemoryHolder], _ handler: HTTPConnectionHandler) {
        if stalledSince != nil {
            var bytes = reportedBytes
            for case let call as RPCCall in streams where !call.parts.isEmpty { bytes += call.sharedMemoryBytes }
            holders.append(MemoryHolder(kind: .connection(handler), bytes: bytes, since: stalledAge))
            return
        }

        for case let call as RPCCall in streams where call.heldBytes > 0 {
            holders.append(MemoryHolder(kind: .call(call), bytes: call.heldBytes, since: call.holdsSince))
        }
    }

    /// Called when the socket is closed. Ends every call.
    func connectionClosed() {
        guard !isClosed else { return }
        isClosed = true

        probes.timer?.cancel()
        while !streams.isEmpty { end(at: streams.count - 1) }

        headerCall = nil
        borrower = nil
        writableAgain = []
        for call in pool { call.server = nil }
        pool = []

        loop.noteHeld(-reportedBytes)
        reportedBytes = 0
        invalidate()
    }

    private func tellWritable() {
        guard !writableAgain.isEmpty else { return }
        let calls = writableAgain
        writableAgain.removeAll(keepingCapacity: true)
        for call in calls where call.isLive { call.handler?.writable() }
    }

    func becameWritable(_ call: RPCCall) { writableAgain.append(call) }

    /// Call this when DATA or HEADERS were submitted.
    @inline(__always) func payloadSent() { strikes.payloadSent() }

    // MARK: Shutdown

    /// Accepts no more streams after one round trip, so that those on their way are not lost. Closes the connection
    /// when all streams have ended.
    func beginShutdown() {
        guard !isShuttingDown else { return }
        isShuttingDown = true

        announceShutdown()
        ping(Self.shutdownPing)
        for case let call as RPCCall in streams { call.handler?.shuttingDown() }
        flush()
    }

    /// Fails all calls. Called when the grace period is over.
    func failAll() {
        for case let call as RPCCall in streams {
            let hasResponded = call.headersSubmitted
            guard call.isLive else { continue }
            call.fail(RPCStatus(.unavailable, "the server is shutting down"))
            call.reportCancelled(hasResponded: hasResponded)
        }

        terminate(code: .noError)
        flush()
    }

    func sendFinalGoAway() {
        guard !finalGoAwaySent else { return }
        finalGoAwaySent = true
        goAway(code: .noError)
        flushSoon()
    }

    // MARK: Streams

    override func headersBegan(streamID: Int32, category: nghttp2_headers_category) -> Bool {
        guard category == NGHTTP2_HCAT_REQUEST else {
            headerCall = nil
            return true
        }

        let holdsScarceMemory = loop.memory.isExhausted && max(reportedBytes, buffers.bytes) > Self.spareBytes
        if isTerminated || outboundBufferedBytes >= limits.outboundBufferedBytesMax || holdsScarceMemory {
            reset(streamID: streamID, code: .refusedStream)
            return true
        }

        let call = takeCall()
        if call.server !== self { call.server = self }
        adopt(call, id: streamID)
        nghttp2_session_set_stream_user_data(
            session, streamID, Unmanaged.passUnretained(call as HTTP2Stream).toOpaque())

        loop.counters.streamsOpened += 1
        headerCall = .passUnretained(call)
        headersSince = now
        return true
    }

    @inline(__always)
    private func takeCall() -> RPCCall {
        pool.popLast() ?? RPCCall(eventLoop: loop.eventLoop, buffers: buffers)
    }

    override func header(streamID: Int32, name: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer) {
        headerCall?._withUnsafeGuaranteedRef { call in
            call.request.add(name: name, value: value, listBytesMax: limits.headerListBytesMax) { path in
                guard isGRPCEnabled, let method = loop.dispatcher.resolve(path: path) else { return false }
                call.method = method
                return true
            }
        }
    }

    override func headersEnded(streamID: Int32, category: nghttp2_headers_category, endStream: Bool) {
        headersSince = nil
        guard category == NGHTTP2_HCAT_REQUEST else {
            if endStream, let call = call(streamID) { requestEnded(call) }
            return
        }

        guard let call = headerCall?.takeUnretainedValue() else { return }
        headerCall = nil

        call.startedAt = now
        call.holdsSince = loop.memory.age
        headerBytes += call.request.heldBytes

        guard call.request.isOverLimit || call.request.isComplete() else {
            call.isFinished = true
            return reset(streamID: streamID, code: .protocolError)
        }

        start(call)
        if endStream { requestEnded(call) }
    }

    override func dataReceived(streamID: Int32, bytes: UnsafeRawBufferPointer) {
        guard let call = call(streamID), !call.isFinished else {
            return giveBack(bytes.count, streamID: streamID)
        }

        if call.isReceivingPaused {
            call.unreturnedWindowBytes += bytes.count
        } else {
            giveBack(bytes.count, streamID: streamID)
        }

        accept(bytes, call)
    }

    override func dataFrameEnded(streamID: Int32, length: Int, endStream: Bool) {
        if endStream {
            if let call = call(streamID) { requestEnded(call) }
        } else if length == 0 {
            countControlFrame()
        }
    }

    override func streamClosed(streamID: Int32, code: HTTP2ErrorCode) {
        guard let session, let pointer = nghttp2_session_get_stream_user_data(session, streamID) else { return }

        // Do not retain the call here: `end` reuses its object only if nothing else refers to it.
        let position = Unmanaged<HTTP2Stream>.fromOpaque(pointer)._withUnsafeGuaranteedRef { $0.position }
        if headerCall?.toOpaque() == pointer { headerCall = nil }
        if let borrower, Unmanaged.passUnretained(borrower).toOpaque() == pointer { self.borrower = nil }
        end(at: position)
    }

    /// The call of the stream with this ID, if it has one.
    @inline(__always)
    func call(_ id: Int32) -> RPCCall? {
        // Only `headersBegan` sets the user data of a stream, and always to an `RPCCall`.
        stream(id).map { unsafeDowncast($0, to: RPCCall.self) }
    }

    /// Ends the call at `position`. Keeps its object for reuse if nothing else refers to it.
    private func end(at position: Int) {
        var call = unsafeDowncast(removeStream(at: position), to: RPCCall.self)
        loop.wheel.cancel(call)

        // The headers were counted only if they were complete.
        if call.holdsSince != 0 { headerBytes -= call.request.heldBytes }
        call.streamClosed()
        if call.keptBytes != 0 { call.keptBytes = 0 }

        loop.counters.streamsClosed += 1
        if call.isStarted { loop.noteEnd(of: call, from: info, now: now) }
        if call.unreturnedWindowBytes > 0, let session {
            nghttp2_session_consume_connection(session, call.unreturnedWindowBytes)
        }

        if !isClosed, pool.count < Self.poolMax, isKnownUniquelyReferenced(&call) {
            call.recycle()
            pool.append(call)
        } else {
            // The buffer is freed now, because other code may retain the call for a long time.
            call.outbound.clear(capacityKept: 0)
            call.server = nil
        }
    }

    /// Call this when a response ends before its request. After the response has been sent, the rest of the request is
    /// refused with NO_ERROR (RFC 9113, 8.1). An earlier reset would make nghttp2 drop the response.
    func resetAfterEnd() {
        endsToWatch += 1
        watchesEnds = true
    }

    override func endSent(streamID: Int32) {
        guard let call = call(streamID), call.isFinished, !call.remoteClosed else { return }
        reset(streamID: streamID, code: .noError)
        endsToWatch -= 1
        watchesEnds = endsToWatch > 0
    }

    override func receiveFinished() { spillBorrowed() }
    override func resetReceived(streamID: Int32) { countReset(of: call(streamID)) }
    override func invalidFrameReceived() { countViolation() }
    override func libraryGaveUp(reason: String) { noteRejection("HTTP/2: " + reason) }

    override func controlFrameReceived(isSettings: Bool) {
        if isSettings { isEstablished = true }
        countControlFrame()
    }

    override func pingReceived(acknowledgement: Bool, payload: UInt64) {
        notePing(acknowledgement: acknowledgement, payload: payload)
    }
}
