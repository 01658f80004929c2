import MartletHostPlans
import MartletToolSupport
import Synchronization

/// Decides where a host command's output goes. Like the streams, that choice belongs to the whole process.
package enum HostOutput {
    /// Nil unless the command gives its result as JSON.
    private static let report = Mutex<HostReport?>(nil)

    static var isJSON: Bool { report.withLock { $0 != nil } }

    /// Runs a command, and prints one JSON object, even if the command fails. Its text goes to standard error.
    package static func reportingAsJSON(_ command: () async throws -> Void) async throws {
        report.withLock { $0 = HostReport() }
        defer { note { Output.write(Array(($0.json + "\n").utf8)) } }

        do { try await command() } catch {
            note { $0.error = "\(error)" }
            throw error
        }
    }

    /// Adds to the report, if there is one.
    static func note(_ change: (inout HostReport) -> Void) {
        guard var changed = report.withLock({ $0 }) else { return }
        change(&changed)
        report.withLock { [changed] in $0 = changed }
    }

    /// Prints the instructions that contain a join code. A script gets only the code, because standard error is often
    /// logged.
    static func hand(out code: String, instructions: [String]) {
        guard !isJSON else { return note { $0.code = code } }
        for line in instructions { Line("", line).print() }
    }
}

extension Line {
    func print() {
        let lines = description.split(separator: "\n").map { TerminalText.line(String($0)) }.joined(separator: "\n")
        guard HostOutput.isJSON else { return Output.write(text: lines + "\n") }

        if let warning { HostOutput.note { $0.warnings.append(warning) } }
        Output.error(lines)
    }
}
