package import Logging
import MartletIOInterfaces
import Synchronization

/// The bounded queue of log lines for the thread that writes them. When an output blocks, such as a full pipe, lines
/// are dropped and counted, and requests go on. Source: etcd#22214.
///
/// Any thread may `push`; one background thread writes.
package final class LogQueue: Sendable {
    /// The capacity of the queue. Further lines are dropped and counted.
    package static let linesMax = 4096

    private struct State {
        var lines: [LogRecord] = []
        var dropped = 0
        var closed = false
    }

    private let state = Mutex(State())
    private let wakeUp = Signal()
    private let written = Latch()
    private let droppedTotal = Atomic<Int>(0)
    private let format: ServerConfiguration.LogFormat
    // Only the thread that calls `run` writes to the outputs.
    nonisolated(unsafe) private let outputs: [any LogOutput]
    let destinations: [LogDestination]

    /// True if the lines also go to standard error.
    var writesToStandardError: Bool { destinations.contains(.standardError) }

    /// Lines lost since the start because the queue was full.
    package var droppedCount: Int { droppedTotal.load(ordering: .relaxed) }

    /// Makes a queue without outputs, for a server inside another program.
    package init() {
        format = .json
        outputs = []
        destinations = []
    }

    /// Opens the outputs that the settings name.
    init(_ configuration: ServerConfiguration) throws(IOError) {
        format = configuration.logFormat
        outputs = try configuration.openLogOutputs()
        destinations = configuration.logOutputs
    }

    /// Adds a line, or drops it if the queue is full.
    func push(_ line: LogLine) {
        let record = line.record(format)
        let accepted = state.withLock { state in
            guard state.lines.count < Self.linesMax, !state.closed else {
                state.dropped += 1
                return false
            }
            state.lines.append(record)
            return true
        }

        if accepted { wakeUp.raise() } else { droppedTotal.add(1, ordering: .relaxed) }
    }

    /// The writer's loop; returns after `close()` when everything has been written. Owner: the thread that writes the
    /// log lines.
    package func run() {
        while true {
            wakeUp.wait()
            let (lines, dropped, closed) = state.withLock { state in
                defer {
                    state.lines.removeAll(keepingCapacity: true)
                    state.dropped = 0
                }
                return (state.lines, state.dropped, state.closed)
            }

            var records = lines
            if dropped > 0 {
                let count: Logger.Metadata = ["count": .stringConvertible(dropped)]
                records.append(LogLine(level: .warning, message: "log lines dropped", metadata: count).record(format))
            }

            for output in outputs { output.write(records) }
            if closed { return written.open() }
        }
    }

    /// Ends the writer after the queued lines.
    package func close() { _ = close(with: nil) }

    /// Closes the queue and waits until all lines are written. The time limit keeps a blocked output from delaying the
    /// end of the process. Called once, and not on the writer's thread.
    ///
    /// - Parameter last: a line that is written after the others, even if the queue is full.
    /// - Returns: false if the writer never existed or is already closed. `last` is not written in that case.
    @discardableResult
    func closeAndWait(with last: LogRecord? = nil, milliseconds: Int) -> Bool {
        guard !outputs.isEmpty, close(with: last) else { return false }
        written.wait(milliseconds: milliseconds)
        return true
    }

    private func close(with last: LogRecord?) -> Bool {
        let isFirst = state.withLock { state in
            if state.closed { return false }
            if let last { state.lines.append(last) }
            state.closed = true
            return true
        }
        wakeUp.raise()
        return isFirst
    }
}

/// A swift-log handler that writes etcd's line formats to a `LogQueue`.
package struct QueueLogHandler: LogHandler {
    package var metadata: Logger.Metadata = [:]
    package var logLevel: Logger.Level
    private let queue: LogQueue

    package init(queue: LogQueue, level: String) {
        self.queue = queue
        switch level {
        case "debug": logLevel = .debug
        case "info": logLevel = .info
        case "warn": logLevel = .warning
        case "error": logLevel = .error
        default: logLevel = .critical
        }
    }

    package subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }

    package func log(event: LogEvent) {
        let line = LogLine(
            level: event.level, message: event.message.description,
            metadata: metadata.merging(event.metadata ?? [:]) { $1 }, file: event.file, line: event.line)
        queue.push(line)
    }
}
