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
            } else if errno != EINTR {
                guard exitsOnWriteFailure.load(ordering: .relaxed) else { return }
                exit(failureCode)
            }
        }
    }
}

/// Reads standard input by lines or as a whole. It buffers input, so one instance must read all lines.
package struct StandardInput {
    /// The maximum size of a line, and of input that is read as a whole. Beyond it, the process exits with an error.
    private static let bytesMax = 256 << 20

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
            buffer = Self.readChunk()[...]
            isAtEnd = buffer.isEmpty
        }
    }

    /// Reads to the end of input.
    package static func readAll() -> [UInt8] {
        var bytes: [UInt8] = []
        while true {
            let chunk = readChunk()
            if chunk.isEmpty { return bytes }
            bytes += chunk
            checkSize(bytes, "standard input")
        }
    }

    private static func checkSize(_ bytes: [UInt8], _ what: String) {
        guard bytes.count > bytesMax else { return }
        Output.error("Error: \(what) is longer than \(bytesMax >> 20) MiB")
        exit(CommandError.Code.invalidInput.rawValue)
    }

    private static func readChunk() -> [UInt8] {
        [UInt8](unsafeUninitializedCapacity: 65536) { buffer, count in
            var result: Int
            repeat { result = read(0, buffer.baseAddress, buffer.count) } while result < 0 && errno == EINTR
            count = max(0, result)
        }
    }
}
