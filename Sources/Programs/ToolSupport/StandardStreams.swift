import Glibc

/// Writes to stdout and stderr without buffering.
package enum Output {
    /// Writes bytes to stdout. Ends the process if the reader has closed the pipe.
    package static func write(_ bytes: [UInt8]) { write(bytes, to: 1) }

    /// Writes a line to stderr.
    package static func error(_ line: String) { write(Array((line + "\n").utf8), to: 2) }

    /// Writes `text` to stderr without a newline.
    package static func progress(_ text: String) { write(Array(text.utf8), to: 2) }

    private static func write(_ bytes: [UInt8], to descriptor: Int32) {
        var rest = bytes[...]
        while !rest.isEmpty {
            let written = rest.withUnsafeBytes { Glibc.write(descriptor, $0.baseAddress, $0.count) }
            if written > 0 {
                rest = rest.dropFirst(written)
            } else if errno != EINTR {
                exit(1)
            }
        }
    }
}

/// Reads standard input by lines or as a whole. It buffers input, so one instance must read all lines.
package struct StandardInput {
    private var buffer: [UInt8] = []
    private var isAtEnd = false

    package init() {}

    /// The next line without its newline; nil at the end. A last line without a newline does not count, as in etcdctl.
    package mutating func nextLine() -> [UInt8]? {
        while true {
            if let newline = buffer.firstIndex(of: UInt8(ascii: "\n")) {
                defer { buffer.removeSubrange(...newline) }
                return Array(buffer[..<newline])
            }
            if isAtEnd { return nil }
            let chunk = Self.readChunk()
            isAtEnd = chunk.isEmpty
            buffer += chunk
        }
    }

    /// Reads to the end of input.
    package static func readAll() -> [UInt8] {
        var bytes: [UInt8] = []
        while true {
            let chunk = readChunk()
            if chunk.isEmpty { return bytes }
            bytes += chunk
        }
    }

    private static func readChunk() -> [UInt8] {
        [UInt8](unsafeUninitializedCapacity: 65536) { buffer, count in
            var result: Int
            repeat { result = read(0, buffer.baseAddress, buffer.count) } while result < 0 && errno == EINTR
            count = max(0, result)
        }
    }
}
