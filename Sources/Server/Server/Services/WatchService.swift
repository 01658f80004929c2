import MartletMVCC
import MartletPrimitives
import MartletStateMachine
import MartletTransport
import MartletWatch
import MartletWire
import NIOCore
import Synchronization

/// `etcdserverpb.Watch`. Opens the streams; the `WatchHub` of the event loop serves them. Owner: the event loop.
struct WatchService {
    let watches: LoopWatches
    let authorization: Authorization
    let pinned: PinnedResponses

    func open(_ call: RPCCall) -> any RPCStreamHandler {
        WatchCall(call: call, watches: watches, authorization: authorization, pinned: pinned)
    }
}

/// One Watch stream. Passes requests to the hub, and sends the responses of the hub.
private final class WatchCall: RPCStreamHandler, WatchStreamSink {
    private let call: RPCCall
    private let watches: LoopWatches
    private let authorization: Authorization
    private let pinned: PinnedResponses
    private var stream: WatchStream?

    init(call: RPCCall, watches: LoopWatches, authorization: Authorization, pinned: PinnedResponses) {
        self.call = call
        self.pinned = pinned
        self.authorization = authorization
        self.watches = watches
        stream = watches.open(self) { [unowned self] in self.end($0) }
    }

    // MARK: Requests

    func received(message: UnsafeRawBufferPointer) {
        guard let stream else { return }
        guard let request = try? WatchRequestView(decoding: message) else {
            return end(RPCStatus(.malformed))
        }

        let denial = denial(of: request)
        switch watches.handleRequest({ denial.map { stream.refuse(reason: $0) } ?? stream.handle(request) }) {
        case .accepted: break
        case .overloaded: return end(RPCStatus(.tooManyRequests))
        }

        // A client that does not read its replies may send no further requests.
        if !stream.isWritable { call.pauseReceiving() }
    }

    /// Returns the reason why the call's user may not create the requested watch; nil if the watch is allowed. As in
    /// etcd, a watch goes on when its user loses the permission.
    private func denial(of request: WatchRequestView) -> String? {
        guard authorization.isEnabled, case .create(let request) = request, request.startRevision >= 0 else {
            return nil
        }

        // An empty key means the smallest key.
        let key = request.key.isEmpty ? Bytes([0]) : Bytes(copying: request.key)
        do throws(RequestError) {
            _ = try key.withUnsafeBytes { (key) throws(RequestError) in
                try authorization.permitRead(call, key: key, end: request.rangeEnd)
            }
            return nil
        } catch {
            let status = RPCStatus(error)
            // etcd sends the error in the format in which Go prints it.
            let code =
                switch status.code {
                case .unauthenticated: "Unauthenticated"
                case .invalidArgument: "InvalidArgument"
                default: "PermissionDenied"
                }
            return "rpc error: code = \(code) desc = \(status.message)"
        }
    }

    private func end(_ status: RPCStatus) {
        close()
        call.fail(status)
    }

    /// A client that has ended its side still gets events, as from etcd. One-shot tools rely on this.
    func halfClosed() {}

    func cancelled() { close() }

    func shuttingDown() { end(RPCStatus(.stopped)) }

    private func close() {
        guard let stream else { return }
        self.stream = nil
        stream.close()
        watches.closed(self)
    }

    // MARK: WatchStreamSink

    func send(size: Int, _ fill: (UnsafeMutableRawBufferPointer) -> Void) { call.send(size: size, fill) }

    func send(
        prefixSize: Int, _ fill: (UnsafeMutableRawBufferPointer) -> Void, events: EncodedEvents, _ range: Range<Int>
    ) { call.send(prefixSize: prefixSize, fill, shared: events, range) }

    func beginResponse(size: Int, prefixSize: Int, _ fill: (UnsafeMutableRawBufferPointer) -> Void) {
        call.beginMessage(size: size, prefixSize: prefixSize, fill)
    }

    func continueResponse(_ events: EncodedEvents, isLast: Bool) {
        call.continueMessage(events, 0..<events.count, isLast: isLast)
    }

    func transferBegan(_ transfer: LargeTransfer) {
        let response = PinnedTransfer(transfer, connection: call.connection) { [weak self] in
            self?.end(RPCStatus(.compacted))
        }
        pinned.add(response, revision: transfer.main - 1, length: transfer.bytes)
    }

    func transferEnded(isComplete: Bool) {
        // The hub is in the middle of a turn, and cannot take requests.
        call.eventLoop.assumeIsolated().execute { [self] in
            if isComplete { resumeRequests() } else { end(RPCStatus(.compacted)) }
        }
    }

    var isWritable: Bool { call.isWritable }

    func writable() {
        stream?.becameWritable()
        resumeRequests()
    }

    private func resumeRequests() {
        if call.isReceivingPaused, stream?.isWritable == true { call.resumeReceiving() }
    }
}

/// Gives the client of a large revision the same time as the client of a large range.
private final class PinnedTransfer: PinnedResponse {
    private let transfer: LargeTransfer
    let connection: ConnectionInfo?
    private let end: () -> Void

    init(_ transfer: LargeTransfer, connection: ConnectionInfo?, end: @escaping () -> Void) {
        self.transfer = transfer
        self.connection = connection
        self.end = end
    }

    var isLive: Bool { transfer.isLive }

    func endCompacted() { end() }
}

extension EncodedEvents: SharedBytes {}
