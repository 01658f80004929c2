import Glibc
import Logging
import MartletIOInterfaces
import MartletPrimitives
import MartletSystemIO

/// A formatted line of the log, with its newline.
struct LogRecord: Sendable {
    let level: Logger.Level
    let text: String
}

/// A destination of the log. Owner: the thread that writes the log.
protocol LogOutput {
    func write(_ records: [LogRecord])
}

/// Standard output, standard error, or a file that is not rotated.
struct DescriptorOutput: LogOutput {
    static let standardError = DescriptorOutput(descriptor: STDERR_FILENO)

    let descriptor: Int32

    /// Opens a file for appending. A new file is accessible only to its owner.
    static func appending(to path: String) throws(IOError) -> DescriptorOutput {
        let descriptor = open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw IOError(.open, path, errno: errno) }
        return DescriptorOutput(descriptor: descriptor)
    }

    /// A failed write loses the lines, because there is no other place to report it.
    func write(_ records: [LogRecord]) {
        var text = records.map(\.text).joined()
        text.withUTF8 { bytes in
            var written = 0
            while written < bytes.count {
                let count = Glibc.write(descriptor, bytes.baseAddress! + written, bytes.count - written)
                if count < 0, errno == EINTR { continue }
                if count <= 0 { break }
                written += count
            }
        }
    }
}

/// systemd's journal, which receives each line with its priority. Source: systemd's "Native Journal Protocol".
struct JournalOutput: LogOutput {
    var socketPath = "/run/systemd/journal/socket"
    /// Receives the lines that the journal does not take.
    let fallback: DescriptorOutput?
    let identifier = ProcessArguments.programPath.split(atByte: "/").last ?? "martlet"

    func write(_ records: [LogRecord]) {
        for record in records where !UnixDatagram.send(datagram(record), to: socketPath) { fallback?.write([record]) }
    }

    /// Encodes a record. The message uses the length-prefixed form, so it may contain newlines.
    private func datagram(_ record: LogRecord) -> [UInt8] {
        var bytes = Array("PRIORITY=\(priority(record.level))\nSYSLOG_IDENTIFIER=\(identifier)\nMESSAGE\n".utf8)
        withUnsafeBytes(of: UInt64(record.text.utf8.count - 1).littleEndian) { bytes += $0 }
        return bytes + record.text.utf8
    }

    /// Source: syslog(3).
    private func priority(_ level: Logger.Level) -> Int {
        switch level {
        case .trace, .debug: 7
        case .info, .notice: 6
        case .warning: 4
        case .error: 3
        case .critical: 2
        }
    }
}

extension ServerConfiguration {
    /// Opens the destinations that `--log-outputs` names.
    func openLogOutputs() throws(IOError) -> [any LogOutput] {
        try logOutputs.map { (destination) throws(IOError) -> any LogOutput in
            switch destination {
            case .standardError: DescriptorOutput.standardError
            case .standardOutput: DescriptorOutput(descriptor: STDOUT_FILENO)
            case .journal: JournalOutput(fallback: logOutputs.contains(.standardError) ? nil : .standardError)
            case .file(let path) where rotatesLog: try RotatingLogFile(path: path, logRotation, format: logFormat)
            case .file(let path): try DescriptorOutput.appending(to: path)
            }
        }
    }
}
