import FoundationEssentials
import Glibc
import MartletConformance
import Synchronization

/// Writes the report of a run once: at its end, or when a signal interrupts it. Any thread may use it.
final class ReportWriter: Sendable {
    private let format: ReportFormat
    /// Nil for the standard output.
    private let path: String?
    /// The report for an interruption at this moment; nil before the server has responded.
    private let partial = Mutex<RunReport?>(nil)
    private let isWritten = Mutex(false)

    init(format: ReportFormat, path: String?) {
        self.format = format
        self.path = path
    }

    func update(_ report: RunReport, of caseCount: Int) {
        var report = report
        report.stop(because: "it was interrupted", of: caseCount)
        partial.withLock { $0 = report }
    }

    func writeInterrupted() {
        guard let report = partial.withLock({ $0 }) else { return }
        do { try write(report) } catch { printError("martlet-conformance: \(error)\n") }
    }

    func write(_ report: RunReport) throws {
        try isWritten.withLock { isWritten in
            guard !isWritten else { return }
            isWritten = true

            guard let path else {
                print(report.text(format), terminator: "")
                fflush(nil)
                return
            }

            try Data(report.text(format).utf8).write(to: URL(fileURLWithPath: path))
            if let reason = report.stopReason { printError(reason + "\n") }
            printError(report.summary + "\n")
        }
    }
}
