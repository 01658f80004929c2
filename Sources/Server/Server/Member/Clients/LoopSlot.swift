import MartletDiagnosis
import MartletPrimitives
import MartletStateMachine
import MartletTransport
import NIOCore
import Synchronization

/// Routes the requests of one event loop to the member's current services. The slot outlives a restart of the member,
/// as the clients' connections do.
///
/// While the member replaces its store, it has no services. The slot then responds to probes and scrapes itself, and
/// holds all other requests for the next services. Owner: the event loop.
final class LoopSlot: RPCDispatcher {
    /// Makes the responder of a listener.
    typealias Responders = (_ listener: String) -> any HTTPResponder

    private static let heldRequestsMax = 4096
    private static let heldBytesMax = 16 << 20

    private struct HeldRequest {
        let bytes: Int
        let timer: Scheduled<Void>
        let resume: (any RPCDispatcher) -> Void
    }

    private let eventLoop: any EventLoop
    private let access: HTTPAccess
    private let retained: RetainedCounters
    /// The time for which a request is held. It equals the timeout of clients' requests.
    private let holdTimeout: TimeAmount
    private var makeResponder: Responders?
    private var responders: [String: any HTTPResponder] = [:]
    /// The waiting requests, keyed by their sequence number of arrival.
    private var held: [Int: HeldRequest] = [:]
    private var arrivals = 0
    private var heldBytes = 0

    init(eventLoop: any EventLoop, configuration: ServerConfiguration, retained: RetainedCounters) {
        self.eventLoop = eventLoop
        self.retained = retained
        access = HTTPAccess(configuration)
        holdTimeout = .milliseconds(5000 + 2 * Int64(configuration.electionMilliseconds))
    }

    /// Why the member has no services.
    private var reason: String { retained.bootstrapWait.withLock { $0 } ?? "this member is replacing its store" }

    /// Passes all requests to these services, beginning with those that are held.
    func fill(_ server: GRPCServer, dispatcher: any RPCDispatcher, responders: @escaping Responders) {
        server.replaceDispatcher(on: eventLoop, by: dispatcher)
        makeResponder = responders
        for number in held.keys.sorted() { take(number)?.resume(dispatcher) }
    }

    /// Releases the services, and fails their open calls. Clients retry those calls on the same connections.
    func empty(_ server: GRPCServer) {
        makeResponder = nil
        responders = [:]
        server.endCalls(on: eventLoop, with: RPCStatus(.stopped))
        server.replaceDispatcher(on: eventLoop, by: self)
    }

    // MARK: Holding requests

    private func hold(bytes: Int, refuse: @escaping () -> Void, resume: @escaping (any RPCDispatcher) -> Void) {
        guard held.count < Self.heldRequestsMax, heldBytes + bytes <= Self.heldBytesMax else { return refuse() }

        let number = arrivals
        let timer = eventLoop.assumeIsolated().scheduleTask(in: holdTimeout) { [self] in
            if take(number) != nil { refuse() }
        }
        held[number] = HeldRequest(bytes: bytes, timer: timer, resume: resume)
        arrivals += 1
        heldBytes += bytes
    }

    private func take(_ number: Int) -> HeldRequest? {
        guard let request = held.removeValue(forKey: number) else { return nil }
        request.timer.cancel()
        heldBytes -= request.bytes
        return request
    }

    // MARK: gRPC

    var methodCount: Int { LoopDispatcher.table.count }
    func resolve(path: UnsafeRawBufferPointer) -> MartletTransport.RPCMethod? { LoopDispatcher.table.find(path) }
    func hasService(_ service: String) -> Bool { LoopDispatcher.table.hasService(service) }

    func unary(_ call: RPCCall, message: UnsafeRawBufferPointer) {
        let copy = Bytes(copying: message)
        hold(bytes: copy.count, refuse: { call.fail(RPCStatus(.stopped)) }) { dispatcher in
            if call.isLive { copy.withUnsafeBytes { dispatcher.unary(call, message: $0) } }
        }
    }

    func callStarted(_ call: RPCCall) -> (any RPCStreamHandler)? {
        var next: (any RPCDispatcher)?
        let stream = DeferredStream(call) { next.take()?.callStarted(call) }

        call.pauseReceiving()
        hold(bytes: 0, refuse: { call.fail(RPCStatus(.stopped)) }) { dispatcher in
            next = dispatcher
            stream.begin()
            if call.isLive { call.resumeReceiving() }
        }
        return stream
    }

    // MARK: Plain HTTP

    /// The responder for the connections of a listener.
    func responder(listener: String) -> any HTTPResponder { ListenerResponder(slot: self, listener: listener) }

    private final class ListenerResponder: HTTPResponder {
        private let slot: LoopSlot
        private let listener: String

        init(slot: LoopSlot, listener: String) {
            self.slot = slot
            self.listener = listener
        }

        func respond(to request: HTTPRequest, reply: HTTPReply) { slot.respond(to: request, at: listener, reply) }

        func readsAsItArrives(_ request: HTTPRequest) -> Bool {
            slot.current(listener)?.readsAsItArrives(request)
                ?? (Gateway.path(request.path).map(Gateway.takesStream) == true)
        }
    }

    /// The services' responder; nil while there are no services.
    private func current(_ listener: String) -> (any HTTPResponder)? {
        if let known = responders[listener] { return known }
        responders[listener] = makeResponder?(listener)
        return responders[listener]
    }

    private func respond(to request: HTTPRequest, at listener: String, _ reply: HTTPReply) {
        let redirect = PathRedirect.response(to: request)
        if redirect == nil, let responder = current(listener) { return responder.respond(to: request, reply: reply) }

        if let response = redirect ?? respondWithoutServices(request) {
            if listener == ClientListeners.ListenerName.metrics || access.admits(request, reply) {
                reply.send(response)
            }
            return
        }

        let refuse = { [reason] in reply.send(HTTPResponse(status: 503, text: reason + "\n")) }
        hold(bytes: request.body.readableBytes, refuse: refuse) { [self] _ in
            if reply.isLive { respond(to: request, at: listener, reply) }
        }
    }

    /// Reports that the member is alive but not ready. Returns nil for a request that must wait for the services.
    private func respondWithoutServices(_ request: HTTPRequest) -> HTTPResponse? {
        let query = HTTPQuery(request.query)
        switch request.path.split(atByte: "/").first {
        case "metrics":
            return HTTPResponse(
                status: 200, contentType: "text/plain; version=0.0.4; charset=utf-8", text: retained.pageBetweenMembers)
        case "livez":
            return HTTPResponse(status: 200, text: query.has("verbose") ? "[+]serializable_read ok\nok\n" : "ok\n")
        case "readyz":
            return HTTPResponse(status: 503, text: "[-]store failed: \(reason)\nreadyz check failed\n")
        case "health":
            // Older manifests of kubeadm use this query as their liveness probe.
            let isHealthy = query.isTrue("serializable")
            return HTTPResponse(
                status: isHealthy ? 200 : 503, contentType: "application/json",
                text: HTTPEndpoints.healthText(isHealthy ? nil : reason))
        case "console", "version":
            if let text = retained.bootstrapWait.withLock({ $0 }) {
                return HTTPResponse(status: 503, text: text + "\n")
            }

            // A repair can take longer than a request is held.
            guard let repair = retained.repair.withLock({ $0 }) else { return nil }
            let progress =
                repair.obstacle.map { "but \($0)" } ?? "and has received \(Wording.bytes(repair.receivedBytes))"
            return HTTPResponse(status: 503, text: "\(PeerRepair.answer), \(progress).\n")
        default: return nil
        }
    }
}
