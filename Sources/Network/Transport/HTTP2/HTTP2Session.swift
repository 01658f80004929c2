import CMartletNghttp2
import Glibc
import MartletPrimitives
import NIOCore

/// An HTTP/2 connection without I/O. It owns an `nghttp2_session`. Received bytes go into `receive`, and `drain`
/// returns the bytes to send. Events call methods that `ServerConnection` and `ClientConnection` override.
///
/// Owner: the connection's event loop. Invariants: the session is freed only when no nghttp2 function is running.
/// Nothing that a peer sends can trap. A stream's object is in `streams` exactly while nghttp2 has the stream.
package class HTTP2Session {
    final let limits: HTTP2Limits
    /// The frames that are ready for the socket. All connections of an event loop share this buffer.
    final let output: OutputBuffer
    /// The open streams, in no order. `HTTP2Stream.position` is the index.
    final private(set) var streams: [HTTP2Stream] = []
    /// The number of bytes in `inbound` of all streams, and in `outbound` of all streams.
    final var inboundBufferedBytes = 0
    final var outboundBufferedBytes = 0
    /// The time of the read, timer or flush that is being handled.
    final var now: NIODeadline
    /// True if `terminate` was called.
    final private(set) var isTerminated = false
    /// True if `endSent` must be called.
    final var watchesEnds = false
    final private(set) var failure: HTTP2Failure?

    final private var handle: OpaquePointer?
    /// The byte limit of the running `drain`. nghttp2 writes DATA frames one after another, as far as the peer's window
    /// allows. So each of them must check the limit (`takeDataFrame`).
    final private var drainBytesMax = 0
    final private var isOutputFull = false
    /// The number of nghttp2 functions that are running.
    final private var depth = 0
    final private var freeWanted = false

    private typealias LimitSetter = @convention(c) (OpaquePointer?, UInt64, UInt64) -> Void
    /// This function exists since nghttp2 1.67. It is looked up at run time, because one binary runs with older and
    /// newer libraries.
    private static let setGlitchLimit = dlsym(nil, "nghttp2_option_set_glitch_rate_limit").map {
        unsafeBitCast($0, to: LimitSetter.self)
    }

    /// Traps if there is not enough memory.
    init(limits: HTTP2Limits, isServer: Bool, output: OutputBuffer, now: NIODeadline) {
        self.limits = limits
        self.now = now
        self.output = output

        var created: OpaquePointer?
        let me = Unmanaged.passUnretained(self).toOpaque()
        var options: OpaquePointer?
        invariant(nghttp2_option_new(&options) == 0, "nghttp2: out of memory")
        defer { nghttp2_option_del(options) }

        nghttp2_option_set_no_auto_window_update(options, 1)
        // The server checks requests itself. See `RequestHead.isMalformed`.
        if isServer { nghttp2_option_set_no_http_messaging(options, 1) }
        // The server delays some acknowledgements. See `WindowProbes`.
        if isServer { nghttp2_option_set_no_auto_ping_ack(options, 1) }

        nghttp2_option_set_max_outbound_ack(options, limits.outboundAcknowledgementsMax)
        nghttp2_option_set_max_continuations(options, limits.continuationsMax)
        // `HTTP2Limits.resetsBurst` limits resets instead, so that the error can be ENHANCE_YOUR_CALM.
        nghttp2_option_set_stream_reset_rate_limit(options, UInt64(Int64.max), 1)
        // The DATA that is on its way when a stream is reset counts as glitches, so a few refused requests or cancelled
        // responses would close an ordinary connection.
        Self.setGlitchLimit?(options, UInt64(Int64.max), 1)

        let status =
            isServer
            ? nghttp2_session_server_new2(&created, HTTP2Callbacks.shared.pointer, me, options)
            : nghttp2_session_client_new2(&created, HTTP2Callbacks.shared.pointer, me, options)
        invariant(status == 0 && created != nil, "nghttp2: cannot create a session")
        handle = created

        submitSettings(isServer: isServer)
    }

    deinit {
        if let handle { nghttp2_session_del(handle) }
    }

    /// True if the peer has ended the connection without an error, in a GOAWAY that nghttp2 has refused.
    final var hasHeardGoodbye = false

    /// nghttp2's session; nil after `invalidate`.
    final var session: OpaquePointer? { freeWanted ? nil : handle }

    // MARK: Bytes

    /// Handles bytes from the peer. Returns false if the connection must be closed. `drain` may still return frames to
    /// send before that.
    final func receive(_ bytes: UnsafeRawBufferPointer) -> Bool {
        guard let session, failure == nil, !isTerminated else { return false }
        guard let start = bytes.bindMemory(to: UInt8.self).baseAddress else { return true }

        depth += 1
        let taken = nghttp2_session_mem_recv(session, start, bytes.count)
        depth -= 1

        receiveFinished()
        freeIfWanted()
        if taken < 0 { fail(HTTP2Failure(code: Int(taken))) }
        return failure == nil && !freeWanted && !isTerminated
    }

    /// Moves frames into `output` until it has `bytesMax` bytes or there are no more frames. Returns whether there may
    /// be more.
    final func drain(upTo bytesMax: Int) -> Bool {
        drainBytesMax = bytesMax
        while output.bytes.readableBytes < bytesMax {
            guard let session else { return false }

            isOutputFull = false
            var frame: UnsafePointer<UInt8>?
            depth += 1
            let count = nghttp2_session_mem_send(session, &frame)
            depth -= 1
            freeIfWanted()

            if count < 0 {
                fail(HTTP2Failure(code: Int(count)))
                return false
            }
            guard count > 0, let frame else { return isOutputFull }
            output.bytes.writeBytes(UnsafeRawBufferPointer(start: frame, count: count))
        }
        return true
    }

    /// Returns whether another DATA frame may be written now. Otherwise nghttp2 keeps it for the next `drain`.
    final func takeDataFrame() -> Bool {
        isOutputFull = output.bytes.readableBytes >= drainBytesMax
        return !isOutputFull
    }

    /// True if there is nothing left to read or write, because a GOAWAY was exchanged and all streams have ended.
    final var isFinished: Bool {
        guard let session, failure == nil else { return true }
        guard nghttp2_session_want_write(session) == 0 else { return false }
        return isTerminated || nghttp2_session_want_read(session) == 0
    }

    /// Frees the session, now or as soon as the running nghttp2 function has returned. All methods do nothing after
    /// that.
    final func invalidate() {
        freeWanted = true
        freeIfWanted()
    }

    final var isInsideLibrary: Bool { depth > 0 }

    private final func freeIfWanted() {
        guard freeWanted, depth == 0, let handle else { return }
        self.handle = nil
        nghttp2_session_del(handle)
    }

    private final func fail(_ failure: HTTP2Failure) {
        guard self.failure == nil else { return }
        self.failure = failure
        libraryGaveUp(reason: String(cString: nghttp2_strerror(Int32(failure.code))))
    }

    private final func submitSettings(isServer: Bool) {
        var settings = [
            nghttp2_settings_entry(
                settings_id: Int32(NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE.rawValue),
                value: UInt32(limits.streamWindowBytes)),
            nghttp2_settings_entry(
                settings_id: Int32(NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE.rawValue),
                value: UInt32(limits.headerListBytesMax)),
            // Without the priorities of RFC 7540, a client cannot make one stream wait for another.
            nghttp2_settings_entry(settings_id: Int32(NGHTTP2_SETTINGS_NO_RFC7540_PRIORITIES.rawValue), value: 1),
        ]

        if !isServer {
            settings.append(
                nghttp2_settings_entry(
                    settings_id: Int32(NGHTTP2_SETTINGS_ENABLE_PUSH.rawValue), value: 0))
        } else if limits.concurrentStreamsMax <= Int32.max {
            // No connection has more streams than that, and grpc-java reads a larger number as a negative one.
            settings.append(
                nghttp2_settings_entry(
                    settings_id: Int32(NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS.rawValue),
                    value: limits.concurrentStreamsMax))
        }

        nghttp2_submit_settings(handle, UInt8(NGHTTP2_FLAG_NONE.rawValue), &settings, settings.count)
        nghttp2_session_set_local_window_size(
            handle, UInt8(NGHTTP2_FLAG_NONE.rawValue), 0, limits.connectionWindowBytes)
    }

    // MARK: Streams

    /// Adds `stream` to the table, with the ID that nghttp2 gave it.
    final func adopt(_ stream: HTTP2Stream, id: Int32) {
        stream.streamID = id
        stream.position = streams.count
        streams.append(stream)
    }

    /// Removes the stream at `position` from the table, and returns it.
    final func removeStream(at position: Int) -> HTTP2Stream {
        let last = streams.count - 1
        if position != last {
            streams.swapAt(position, last)
            streams[position].position = position
        }

        let stream = streams.removeLast()
        stream.position = -1
        inboundBufferedBytes -= stream.inbound.count
        outboundBufferedBytes -= stream.outbound.count
        return stream
    }

    /// The object of the stream with this ID, if it has one.
    final func stream(_ id: Int32) -> HTTP2Stream? {
        guard let session, let pointer = nghttp2_session_get_stream_user_data(session, id) else { return nil }
        return Unmanaged<HTTP2Stream>.fromOpaque(pointer).takeUnretainedValue()
    }

    /// Tells nghttp2 that `stream` has bytes to send again.
    final func resume(_ stream: HTTP2Stream) {
        guard stream.outboundDeferred, let session else { return }
        stream.outboundDeferred = false
        nghttp2_session_resume_data(session, stream.streamID)
    }

    /// Returns flow-control window for `count` received bytes to the peer.
    final func giveBack(_ count: Int, streamID: Int32) {
        guard count > 0, let session else { return }
        nghttp2_session_consume(session, streamID, count)
    }

    final func reset(streamID: Int32, code: HTTP2ErrorCode) {
        guard let session else { return }
        nghttp2_submit_rst_stream(session, UInt8(NGHTTP2_FLAG_NONE.rawValue), streamID, code.rawValue)
    }

    /// Makes a stream with much data share the connection with the others, frame by frame.
    final func takeTurns(streamID: Int32) {
        guard let session else { return }
        var priority = nghttp2_extpri(urgency: UInt32(NGHTTP2_EXTPRI_DEFAULT_URGENCY), inc: 1)
        nghttp2_session_change_extpri_stream_priority(session, streamID, &priority, 1)
    }

    // MARK: The connection

    final func ping(_ payload: UInt64) { submitPing(payload, NGHTTP2_FLAG_NONE) }

    /// Fails the connection if too many acknowledgements wait.
    final func acknowledgePing(_ payload: UInt64) { submitPing(payload, NGHTTP2_FLAG_ACK) }

    private final func submitPing(_ payload: UInt64, _ flag: nghttp2_flag) {
        guard let session else { return }
        let result = withUnsafeBytes(of: payload.bigEndian) {
            nghttp2_submit_ping(session, UInt8(flag.rawValue), $0.bindMemory(to: UInt8.self).baseAddress)
        }
        if result < 0 { fail(HTTP2Failure(code: Int(result))) }
    }

    /// Announces that no new streams will be accepted soon. Streams that are already on their way are still accepted.
    final func announceShutdown() {
        guard let session else { return }
        nghttp2_submit_shutdown_notice(session)
    }

    /// Refuses new streams. Open streams continue.
    final func goAway(code: HTTP2ErrorCode, debug: StaticString = "") {
        guard let session else { return }
        nghttp2_submit_goaway(
            session, UInt8(NGHTTP2_FLAG_NONE.rawValue), nghttp2_session_get_last_proc_stream_id(session),
            code.rawValue, debug.utf8Start, debug.utf8CodeUnitCount)
    }

    /// Sends a GOAWAY, after which the connection must be closed. `receive` returns false from then on, and
    /// `isFinished` becomes true.
    final func terminate(code: HTTP2ErrorCode, debug: StaticString = "") {
        guard !isTerminated else { return }
        isTerminated = true
        goAway(code: code, debug: debug)
    }

    // MARK: Events, which subclasses override

    /// Called when a header block begins. `category` says whether the block is a request, a response, or trailers.
    /// Returns false to reset the stream.
    func headersBegan(streamID: Int32, category: nghttp2_headers_category) -> Bool { true }
    func header(streamID: Int32, name: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer) {}
    func headersEnded(streamID: Int32, category: nghttp2_headers_category, endStream: Bool) {}
    /// Called when DATA has arrived. The bytes are valid until `receive` returns.
    func dataReceived(streamID: Int32, bytes: UnsafeRawBufferPointer) {}
    func dataFrameEnded(streamID: Int32, length: Int, endStream: Bool) {}
    func streamClosed(streamID: Int32, code: HTTP2ErrorCode) {}
    func resetReceived(streamID: Int32) {}
    func pingReceived(acknowledgement: Bool, payload: UInt64) {}
    func goAwayReceived(lastStreamID: Int32, code: HTTP2ErrorCode, debug: UnsafeRawBufferPointer) {}
    /// Called for a frame that the subclass need not respond to: SETTINGS, PRIORITY or an unknown type.
    func controlFrameReceived(isSettings: Bool) {}
    /// Called when a frame with END_STREAM has been sent, but only while `watchesEnds` is set.
    func endSent(streamID: Int32) {}
    /// Called when a frame has violated the protocol and nghttp2 has reset its stream.
    func invalidFrameReceived() {}
    /// Called when nghttp2 itself ends the connection, for a violation of the protocol or one of its own limits.
    func libraryGaveUp(reason: String) {}
    /// Called when `receive` has handled all its bytes.
    func receiveFinished() {}
}

/// The error with which nghttp2 gave up a connection: a negative code from nghttp2.h.
struct HTTP2Failure: Error, Equatable {
    let code: Int
}

/// An HTTP/2 error code. Source: RFC 9113, section 7.
package struct HTTP2ErrorCode: RawRepresentable, Sendable, Hashable {
    package let rawValue: UInt32
    package init(rawValue: UInt32) { self.rawValue = rawValue }

    static let noError = HTTP2ErrorCode(rawValue: 0x0)
    static let protocolError = HTTP2ErrorCode(rawValue: 0x1)
    static let internalError = HTTP2ErrorCode(rawValue: 0x2)
    static let flowControlError = HTTP2ErrorCode(rawValue: 0x3)
    static let frameSizeError = HTTP2ErrorCode(rawValue: 0x6)
    static let refusedStream = HTTP2ErrorCode(rawValue: 0x7)
    static let cancel = HTTP2ErrorCode(rawValue: 0x8)
    static let enhanceYourCalm = HTTP2ErrorCode(rawValue: 0xb)
    static let inadequateSecurity = HTTP2ErrorCode(rawValue: 0xc)
}
