import Glibc
import Synchronization

/// Writes to stdout and stderr without buffering.
package enum Output {
    private static let exitsOnWriteFailure = Atomic(true)
    private static let failure = Atomic<Int32>(1)

    /// The exit code of a failure that has no code of its own, such as output that cannot be written.
    package static var failureCode: Int32 {
        get { failure.load(ordering: .relaxed) }
        set { failure.store(newValue, ordering: .relaxed) }
    }

    /// Ignores failed writes from now on, as after the reader has closed the pipe. A command calls this if it must not
    /// exit halfway.
    package static func outliveReader() { exitsOnWriteFailure.store(false, ordering: .relaxed) }

    /// Writes raw bytes to stdout, for etcdctl's formats. Exits if the reader has closed the pipe.
    package static func write(_ bytes: [UInt8]) { write(bytes, to: 1) }

    /// Writes a text of our own formats to stdout, with control characters escaped.
    package static func write(text: String) { write(Array(TerminalText.lines(text).utf8), to: 1) }

    /// Writes a line to stderr, with control characters escaped.
    package static func error(_ line: String) { write(Array((TerminalText.lines(line) + "\n").utf8), to: 2) }

    /// Writes `text` to stderr without a newline.
    package static func progress(_ text: String) { write(Array(text.utf8), to: 2) }

    private static func write(_ bytes: [UInt8], to descriptor: Int32) {
        var rest = bytes[...]
        while !rest.isEmpty {
            let written = rest.withUnsafeBytes { Glibc.write(descriptor, $0.baseAddress, $0.count) }
            if written > 0 {
                rest = rest.dropFirst(written)
            } else if errno == EAGAIN {
                wait(for: POLLOUT, on: descriptor)
            } else if errno != EINTR {
                guard exitsOnWriteFailure.load(ordering: .relaxed) else { return }
                exit(failureCode)
            }
        }
    }
}

/// Reads standard input by lines or as a whole. It buffers input, so one instance must read all lines.
///
/// If a read fails, the process exits with an error, so that no command acts on a part of its input.
package struct StandardInput {
    /// The maximum size of a line, and of input that is read as a whole. Beyond it, the process exits with an error.
    private static let bytesMax = 256 << 20
    /// The maximum size of a line that is read one byte at a time.
    private static let singleLineBytesMax = 1 << 20

    /// The input that has been read and not returned.
    private var buffer: ArraySlice<UInt8> = []
    private var isAtEnd = false

    package init() {}

    /// The next line without its newline; nil at the end. A last line without a newline does not count, as in etcdctl.
    package mutating func nextLine() -> [UInt8]? {
        var line: [UInt8] = []
        while true {
            if let newline = buffer.firstIndex(of: UInt8(ascii: "\n")) {
                defer { buffer = buffer[(newline + 1)...] }
                return line + buffer[..<newline]
            }

            if isAtEnd { return nil }
            line += buffer
            Self.checkSize(line, "a line of standard input")
            buffer = Self.readChunk(failure: .invalidInput)[...]
            isAtEnd = buffer.isEmpty
        }
    }

    /// Reads one line, such as a password, and leaves the later lines for the next reader. The line needs no newline.
    /// Returns nil at the end of input.
    package static func readSingleLine() -> [UInt8]? {
        var line: [UInt8] = []
        while let byte = readChunk(bytesMax: 1, failure: .failure).first {
            if byte == UInt8(ascii: "\n") { return line }
            line.append(byte)
            checkSize(line, "a line of standard input", bytesMax: singleLineBytesMax)
        }
        return line.isEmpty ? nil : line
    }

    /// Reads to the end of input.
    ///
    /// - Parameter failure: the exit code if a read fails.
    package static func readAll(failure: CommandError.Code = .invalidInput) -> [UInt8] {
        var bytes: [UInt8] = []
        while true {
            let chunk = readChunk(failure: failure)
            if chunk.isEmpty { return bytes }
            bytes += chunk
            checkSize(bytes, "standard input")
        }
    }

    private static func checkSize(_ bytes: [UInt8], _ what: String, bytesMax: Int = bytesMax) {
        guard bytes.count > bytesMax else { return }
        Output.error("Error: \(what) is longer than \(bytesMax >> 20) MiB")
        exit(CommandError.Code.invalidInput.rawValue)
    }

    /// Waits for input. The result is empty only at the end of input.
    private static func readChunk(bytesMax: Int = 65536, failure: CommandError.Code) -> [UInt8] {
        var chunk = [UInt8](repeating: 0, count: bytesMax)
        while true {
            let count = read(0, &chunk, bytesMax)
            if count >= 0 { return Array(chunk[..<count]) }

            switch errno {
            case EINTR: continue
            case EAGAIN: wait(for: POLLIN, on: 0)
            case let code:
                Output.error("Error: cannot read standard input: \(String(cString: strerror(code)))")
                exit(failure.rawValue)
            }
        }
    }
}

/// Waits until a descriptor is ready. Another process that shares a pipe or a terminal may have made it non-blocking.
private func wait(for event: Int32, on descriptor: Int32) {
    var request = pollfd(fd: descriptor, events: Int16(event), revents: 0)
    poll(&request, 1, -1)
}
