import MartletMVCC
import MartletPrimitives
import MartletStateMachine
import MartletTransport
import MartletWatch
import MartletWire
import Synchronization

/// `etcdserverpb.Watch`. Opens the streams; the `WatchHub` of the event loop serves them. Owner: the event loop.
struct WatchService {
    let watches: LoopWatches
    let authorization: Authorization

    func open(_ call: RPCCall) -> any RPCStreamHandler {
        WatchCall(call: call, watches: watches, authorization: authorization)
    }
}

/// One Watch stream. Passes requests to the hub, and sends the responses of the hub.
private final class WatchCall: RPCStreamHandler, WatchStreamSink {
    private let call: RPCCall
    private let watches: LoopWatches
    private let authorization: Authorization
    private var stream: WatchStream?

    init(call: RPCCall, watches: LoopWatches, authorization: Authorization) {
        self.call = call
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
        if !isWritable { call.pauseReceiving() }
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

    var isWritable: Bool { call.isWritable }

    func writable() {
        stream?.becameWritable()
        if call.isReceivingPaused { call.resumeReceiving() }
    }
}

extension EncodedEvents: SharedBytes {}
