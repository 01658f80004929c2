import MartletToolSupport
import MartletTransport
import NIOCore

/// A call of a workload.
struct LoadCall {
    var path: RPCPath
    /// The encoded request.
    var message: [UInt8]
    /// The kind of operation: an index into the workload's `operations`.
    var operation: Int
    /// A value by which the source recognizes the call when it completes.
    var token: Int = 0
    /// The index of the connection to use, modulo the number of connections; nil for any connection.
    var connection: Int?
}

/// The calls of a workload. Each event loop has its own instance.
protocol LoadSource: AnyObject {
    /// The names of the kinds of operation. Latencies are reported for each.
    var operations: [String] { get }

    /// Returns the next call, or nil if none is ready. More calls may become ready when others complete.
    func next() -> LoadCall?

    /// Checks the response to `call`. Returns the error, or nil if the response is right.
    func completed(_ call: LoadCall, reply: UnsafeRawBufferPointer) -> String?

    /// Handles a failed call, which the server may have executed.
    func failed(_ call: LoadCall)
}

extension LoadSource {
    func failed(_ call: LoadCall) {}
}

/// The rate and the end of a load.
struct LoadPlan: Sendable {
    /// Calls in flight on each connection.
    var clientsPerConnection: Int
    /// The maximum number of calls; nil for no limit.
    var total: Int?
    /// The maximum duration; nil for no limit.
    var duration: TimeAmount?
    /// Calls per second at equal intervals; 0 for no limit. With a rate, latency counts from the planned start of a
    /// call, so a stall of the server adds latency to every call that was due during the stall.
    var rate: Double = 0
}

/// The results of one event loop, or of all.
struct LoadResult: Sendable {
    var histograms: [Histogram] = []
    /// Number of failed calls and wrong responses.
    var errors = 0
    /// The first errors.
    var errorTexts: [String] = []

    var calls: UInt64 { histograms.reduce(0) { $0 + $1.count } }

    mutating func merge(_ other: LoadResult) {
        for (index, histogram) in other.histograms.enumerated() {
            if index == histograms.count { histograms.append(Histogram()) }
            histograms[index].merge(histogram)
        }
        errors += other.errors
        errorTexts = Array((errorTexts + other.errorTexts).prefix(5))
    }
}

/// Keeps a number of calls in flight on the connections of one event loop. Owner: that loop.
final class LoadLoop {
    private let eventLoop: any EventLoop
    private let source: any LoadSource
    private let plan: LoadPlan
    /// The connection of each slot. A slot has one call in flight at a time.
    private let slots: [LoadConnection]
    /// The slots without a call in flight.
    private var idle: [Int] = []
    private var inFlight = 0
    private var remaining: Int
    private var end: NIODeadline?
    private var nextDue = NIODeadline.now()
    private let interval: TimeAmount
    /// True while a timer is set for the next call that the rate allows.
    private var isTimerSet = false
    private var isFinished = false
    private var result: LoadResult
    private let promise: EventLoopPromise<LoadResult>
    private let onProgress: (Int) -> Void
    /// The number of calls completed since `onProgress` was last invoked.
    private var unreported = 0
    /// The time when `onProgress` was last invoked.
    private var reported = NIODeadline.now()

    /// `onProgress` receives the number of calls completed since its last invocation. It runs when a call completes, if
    /// 1,000 calls or 100 ms have passed.
    init(
        eventLoop: any EventLoop, connections: [LoadConnection], source: any LoadSource, plan: LoadPlan,
        onProgress: @escaping (Int) -> Void
    ) {
        self.eventLoop = eventLoop
        self.source = source
        self.plan = plan
        self.onProgress = onProgress
        slots = (0..<plan.clientsPerConnection).flatMap { _ in connections }
        remaining = plan.total ?? .max
        interval = plan.rate > 0 ? .nanoseconds(Int64(1e9 / plan.rate)) : .zero
        result = LoadResult(histograms: source.operations.map { _ in Histogram() })
        promise = eventLoop.makePromise(of: LoadResult.self)
    }

    /// Runs the plan. The future completes when no call is in flight any more.
    func start() -> EventLoopFuture<LoadResult> {
        eventLoop.preconditionInEventLoop()
        end = plan.duration.map { .now() + $0 }
        nextDue = .now()
        idle = Array(slots.indices.reversed())

        fill()
        if plan.duration != nil { eventLoop.assumeIsolated().scheduleTask(deadline: end!) { self.finishIfDone() } }
        return promise.futureResult
    }

    private var shouldStopSending: Bool {
        remaining <= 0 || Interruption.isRaised || (end.map { NIODeadline.now() >= $0 } ?? false)
    }

    /// Starts calls in all idle slots, as the source and the rate allow.
    private func fill() {
        while let slot = idle.last {
            if shouldStopSending { break }

            var start = NIODeadline.now()
            if plan.rate > 0 {
                if nextDue > start {
                    wait(until: nextDue)
                    break
                }
                start = nextDue
            }

            guard let call = source.next() else {
                // If the source has no next call and no call is in flight, the workload is complete.
                if inFlight == 0 { remaining = 0 }
                break
            }

            idle.removeLast()
            if plan.rate > 0 { nextDue = nextDue + interval }
            send(call, slot: slot, start: start)
        }
        finishIfDone()
    }

    private func send(_ call: LoadCall, slot: Int, start: NIODeadline) {
        remaining -= 1
        inFlight += 1
        slots[(call.connection ?? slot) % slots.count].call(call.path, call.message) { outcome in
            self.completed(call, outcome, slot: slot, start: start)
        }
    }

    private func completed(_ call: LoadCall, _ outcome: LoadConnection.Outcome, slot: Int, start: NIODeadline) {
        let now = NIODeadline.now()
        let took = now.uptimeNanoseconds &- start.uptimeNanoseconds
        inFlight -= 1

        unreported += 1
        let isProgressDue = unreported >= 1000 || now - reported >= .milliseconds(100)
        if isProgressDue {
            onProgress(unreported)
            unreported = 0
            reported = now
        }

        switch outcome {
        case .reply(let bytes):
            result.histograms[call.operation].add(took)
            if let error = source.completed(call, reply: bytes) { note(error) }
        case .failure(let error):
            source.failed(call)
            note(error)
            idle.append(slot)
            // A closed connection fails calls at once. Starting the next call here would make the recursion endless.
            return eventLoop.assumeIsolated().execute { self.fill() }
        }

        idle.append(slot)
        fill()
    }

    private func note(_ error: String) {
        result.errors += 1
        if result.errorTexts.count < 5, !result.errorTexts.contains(error) { result.errorTexts.append(error) }
        // A stopped server fails every call, so the loop must not continue.
        if result.errors > 10_000 { remaining = 0 }
    }

    private func wait(until deadline: NIODeadline) {
        if isTimerSet { return }
        isTimerSet = true
        eventLoop.assumeIsolated().scheduleTask(deadline: deadline) {
            self.isTimerSet = false
            self.fill()
        }
    }

    private func finishIfDone() {
        if inFlight == 0, shouldStopSending, !isFinished {
            isFinished = true
            promise.succeed(result)
        }
    }
}
