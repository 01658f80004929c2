import NIOCore

/// The state that the connections of one event loop share. Owner: that loop.
final class ServerLoop {
    let eventLoop: any EventLoop
    var dispatcher: any RPCDispatcher
    let configuration: ServerConfiguration
    let wheel: DeadlineWheel
    let work: LongWork
    let output: OutputBuffer
    let gzip = Gzip()
    /// The buffer into which a `SlicedBody` writes.
    var slice: ByteBuffer
    /// Exclusivity is not checked, because each message changes several counters. Accesses cannot overlap, because no
    /// change of a counter calls other code.
    @exclusivity(unchecked) var counters: ServerCounters
    let memory: ClientMemory
    var memoryTimer: Scheduled<Void>?
    /// True while a task is queued that ends slow clients, because the memory is exhausted.
    var isReliefQueued = false
    /// The open connections. Their order does not matter, because all are treated alike.
    private(set) var handlers: [ObjectIdentifier: HTTPConnectionHandler] = [:]
    private(set) var isShuttingDown = false
    /// True if the shutdown is complete. Nothing may be scheduled after that.
    private(set) var isEnded = false

    private var unflushed: [ServerConnection] = []
    private var flushTask: (@Sendable () -> Void)?
    private let responderFactory: @Sendable (any EventLoop, String) -> (any HTTPResponder)?
    private var responders: [String: any HTTPResponder] = [:]

    init(
        eventLoop: any EventLoop, dispatcher: any RPCDispatcher, configuration: ServerConfiguration,
        clientMemory: ClientMemoryTotal = ClientMemoryTotal(),
        responders: @escaping @Sendable (any EventLoop, String) -> (any HTTPResponder)?
    ) {
        self.eventLoop = eventLoop
        self.dispatcher = dispatcher
        self.configuration = configuration

        wheel = DeadlineWheel(loop: eventLoop)
        work = LongWork(eventLoop: eventLoop)
        output = OutputBuffer(allocator: ByteBufferAllocator())
        slice = ByteBufferAllocator().buffer(capacity: configuration.limits.sliceBytes)
        counters = ServerCounters(methodCount: dispatcher.methodCount)
        memory = ClientMemory(
            total: clientMemory, bytesMax: configuration.clientBytesMax,
            highWaterBytes: configuration.limits.streamHighWaterBytes)
        responderFactory = responders
    }

    /// The responder of a listener. It is made at first use.
    func responder(listener: String) -> (any HTTPResponder)? {
        if let known = responders[listener] { return known }
        guard let created = responderFactory(eventLoop, listener) else { return nil }
        responders[listener] = created
        return created
    }

    func opened(_ handler: HTTPConnectionHandler) {
        handlers[ObjectIdentifier(handler)] = handler
        counters.connectionsOpened += 1
    }

    func closed(_ handler: HTTPConnectionHandler) {
        guard handlers.removeValue(forKey: ObjectIdentifier(handler)) != nil else { return }
        counters.connectionsClosed += 1
    }

    /// Counts the start of a client's call.
    @inline(__always)
    func noteStart(of call: RPCCall) {
        counters.started[call.method.index] += 1
        call.isStarted = true
        let isUnary = call.method.kind == .unary
        counters.note(call.request.clientVersion, unary: isUnary ? 1 : 0, streams: isUnary ? 0 : 1)
    }

    /// Counts the end of a call whose start was counted, and reports a slow one.
    @inline(__always)
    func noteEnd(of call: RPCCall, from client: ConnectionInfo?, now: NIODeadline) {
        let index = call.method.index
        let duration = now - call.startedAt
        counters.handled[index * RPCCode.allCases.count + call.status.code.rawValue] += 1
        if configuration.measuresHandling {
            counters.noteHandling(index, nanoseconds: (NIODeadline.now() - call.startedAt).nanoseconds)
        }

        guard call.method.kind == .unary else { return }
        dispatcher.unaryEnded(call, after: duration)

        guard duration > configuration.slowCallTime else { return }
        configuration.onSlowCall?(
            SlowCall(methodIndex: index, client: client?.remoteAddress, duration: duration, code: call.status.code))
    }

    /// Flushes `connection` once, after the current work of the loop, so that many replies are written together.
    func flushSoon(_ connection: ServerConnection) {
        unflushed.append(connection)
        guard unflushed.count == 1 else { return }
        if let flushTask { return eventLoop.execute(flushTask) }

        let loop = NIOLoopBound(self, eventLoop: eventLoop)
        let task: @Sendable () -> Void = { loop.value.flushAll() }
        flushTask = task
        eventLoop.execute(task)
    }

    private func flushAll() {
        let connections = unflushed
        unflushed.removeAll(keepingCapacity: true)
        for connection in connections { connection.flushFromTask() }
    }

    /// Asks every connection to finish. New ones are refused. Further calls have no effect.
    func beginShutdown() {
        isShuttingDown = true
        for handler in Array(handlers.values) { handler.beginShutdown() }
    }

    /// Closes the remaining connections.
    func endShutdown() {
        for handler in Array(handlers.values) { handler.endShutdown() }
        isEnded = true
        memoryTimer?.cancel()
        memoryTimer = nil
        flushTask = nil
    }
}
