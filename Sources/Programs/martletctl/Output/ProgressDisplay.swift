import Glibc
import MartletDataTransfer
import MartletPrimitives
import MartletToolSupport
import NIOCore
import Synchronization

/// Shows the progress of a long command on stderr: as one line on a terminal, as lines of JSON with `-w json`, and
/// otherwise not at all. A command that ends quickly shows nothing. Any thread may use this type.
final class ProgressDisplay: Sendable {
    private static let delay = TimeAmount.seconds(1)
    private static let barWidth = 20

    private struct State {
        var step = ""
        var done: Int?
        var total: Int?
        var unit = ""
        var start = NIODeadline.now()
        var isDrawn = false
        /// The timer that redraws the progress; nil if no progress is shown, and after `end`.
        var timer: RepeatedTask?
    }

    private let isJSON: Bool
    private let state = Mutex(State())

    init(_ global: GlobalOptions) {
        isJSON = global.writeOut == "json"
        guard isJSON || isatty(2) == 1 else { return }

        let timer = global.eventLoops.next().scheduleRepeatedTask(
            initialDelay: Self.delay, delay: .milliseconds(isJSON ? 500 : 200)
        ) { _ in self.draw() }
        state.withLock { $0.timer = timer }
    }

    /// Sets the figures of the current step. A step without `done` and `total` shows no estimate.
    func update(_ step: String, done: Int? = nil, total: Int? = nil, unit: String = "bytes") {
        state.withLock { state in
            if state.step != step { state.start = .now() }
            state.step = step
            state.done = done
            state.total = total.map { max($0, done ?? 0) }
            state.unit = unit
        }
    }

    /// The progress callback for the operations of DataTransfer.
    var transfer: TransferProgress {
        { step, done, total in
            let hasFigures = done != 0 || total != nil
            self.update(step, done: hasFigures ? done : nil, total: total)
        }
    }

    /// Writes to stdout without mixing the text into the progress line.
    func print(_ text: String) {
        state.withLock { state in
            erase(&state)
            Output.write(text: text)
        }
    }

    /// Starts a task that runs `ask` to get progress figures from the server. Returns nil if no progress is shown. The
    /// caller cancels the task.
    func observe(_ ask: @escaping @Sendable () async throws -> Void) -> Task<Void, Never>? {
        state.withLock { $0.timer == nil } ? nil : Task { try? await ask() }
    }

    func end() {
        state.withLock { state in
            state.timer.take()?.cancel()
            erase(&state)
        }
    }

    private func erase(_ state: inout State) {
        if state.isDrawn { Output.progress("\r\u{1b}[K") }
        state.isDrawn = false
    }

    private func draw() {
        state.withLock { state in
            guard state.timer != nil, !state.step.isEmpty else { return }

            let elapsed = Double((NIODeadline.now() - state.start).nanoseconds) / 1e9
            let remaining = remainingSeconds(done: state.done ?? 0, total: state.total, elapsedSeconds: elapsed)
            if isJSON { return Output.error(Self.json(state, elapsed, remaining)) }

            // Cuts the line at the terminal's width, because a wrapped line could not be erased.
            var size = winsize()
            let columns = ioctl(2, UInt(TIOCGWINSZ), &size) == 0 && size.ws_col > 0 ? Int(size.ws_col) : 80
            Output.progress("\r" + Self.line(state, elapsed, remaining).prefix(columns - 1) + "\u{1b}[K")
            state.isDrawn = true
        }
    }

    private static func json(_ state: State, _ elapsed: Double, _ remaining: Double?) -> String {
        var json = JSONText()
        json.object { json in
            json.field("step", state.step)
            if let done = state.done { json.field("done", done) }
            if let total = state.total { json.field("total", total) }
            if state.done != nil || state.total != nil { json.field("unit", state.unit) }
            json.field("elapsedSeconds", (elapsed * 10).rounded() / 10)
            if let remaining { json.field("remainingSeconds", (remaining * 10).rounded() / 10) }
        }
        return json.text
    }

    private static func line(_ state: State, _ elapsed: Double, _ remaining: Double?) -> String {
        var parts = [state.step]
        if let done = state.done, let total = state.total, total > 0 {
            let filled = Int(Double(done) / Double(total) * Double(barWidth))
            parts.append("[" + String((0..<barWidth).map { $0 < filled ? "#" : "-" }) + "]")
        }

        let isBytes = state.unit == "bytes"
        let amounts = [state.done, state.total].compactMap { $0 }.map { isBytes ? Wording.bytes($0) : "\($0)" }
        if !amounts.isEmpty { parts.append(amounts.joined(separator: " of ") + (isBytes ? "" : " " + state.unit)) }

        let time = Wording.duration(max(1, (remaining ?? elapsed).rounded()))
        return (parts + [remaining == nil ? "for \(time)" : "about \(time) left"]).joined(separator: "  ")
    }
}

extension GlobalOptions {
    func showingProgress<Result>(_ body: (ProgressDisplay) throws -> Result) rethrows -> Result {
        let progress = ProgressDisplay(self)
        defer { progress.end() }
        return try body(progress)
    }
}
