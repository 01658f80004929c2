import Client
import Foundation
import Glibc
import NIOCore

/// Plain HTTP requests to servers on this machine.
package enum HTTPProbe {
    package struct Answer: Sendable {
        package var status: Int
        /// By names in lower case.
        package var headers: [String: String]
        package var body: String

        /// The headers as text, one in each line.
        package var head: String { headers.map { "\($0.key): \($0.value)" }.joined(separator: "\n") }
    }

    /// Makes a GET request on a new connection.
    package static func get(port: Int, _ target: String, timeoutSeconds: Int = 60) async throws -> Answer {
        guard let endpoint = Endpoint("http://127.0.0.1:\(port)") else { throw TestFailure("no port: \(port)") }
        let answer = try await HTTPClient.send(.init(target), to: endpoint, timeout: .seconds(Int64(timeoutSeconds)))
        let headers = Dictionary(answer.headers.map { ($0.name, $0.value) }) { $1 }
        return Answer(status: answer.status, headers: headers, body: answer.text)
    }

    /// Makes a POST request on a new connection.
    package static func post(port: Int, _ path: String, _ body: String) async throws -> Answer {
        let head = "POST \(path) HTTP/1.1\r\nHost: a\r\nConnection: close\r\nContent-Length: \(body.utf8.count)\r\n\r\n"
        return try await send(port: port, head + body)
    }

    /// One request, which asks for the end of the connection, on a connection of its own.
    package static func send(port: Int, _ request: String, timeoutSeconds: Int = 60) async throws -> Answer {
        let bytes = try await exchange(port: port, Array(request.utf8), timeoutSeconds: timeoutSeconds)
        let text = String(decoding: bytes, as: UTF8.self)
        guard let end = text.range(of: "\r\n\r\n"), text.hasPrefix("HTTP/1.1 "),
            let status = Int(text.dropFirst(9).prefix(3))
        else { throw TestFailure("no HTTP answer to \(request.prefix(200)): \(text.prefix(200))") }
        var headers: [String: String] = [:]
        for line in text[..<end.lowerBound].split(separator: "\r\n").dropFirst() {
            let parts = line.split(separator: ":", maxSplits: 1)
            headers[parts[0].lowercased()] = parts.count == 2 ? parts[1].trimmingCharacters(in: .whitespaces) : ""
        }
        let body = String(text[end.upperBound...])
        let isChunked = headers["transfer-encoding"] == "chunked"
        return Answer(status: status, headers: headers, body: isChunked ? dechunk(body) : body)
    }

    private static func dechunk(_ body: String) -> String {
        var rest = body[...]
        var result = ""
        while let line = rest.range(of: "\r\n"), let size = Int(rest[..<line.lowerBound], radix: 16), size > 0 {
            let chunk = rest[line.upperBound...].utf8.prefix(size)
            result += String(decoding: chunk, as: UTF8.self)
            rest = rest[chunk.endIndex...].dropFirst(1)
        }
        return result
    }

    /// Sends bytes and returns all received bytes until the server closes the connection or the time is over.
    package static func exchange(port: Int, _ bytes: [UInt8], timeoutSeconds: Int = 60) async throws -> [UInt8] {
        try await onThread {
            let socket = try RawSocket(port: port, timeoutSeconds: timeoutSeconds)
            try socket.send(bytes)
            return socket.receiveUntilClosed()
        }
    }
}

/// A blocking TCP connection to loopback. One task at a time may use it.
package final class RawSocket: Sendable {
    private let descriptor: Int32

    /// - Parameter receiveBufferBytes: the size of the kernel's buffer. A small one makes the client a slow reader.
    package init(port: Int, timeoutSeconds: Int = 60, receiveBufferBytes: Int32? = nil) throws {
        descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
        guard descriptor >= 0 else { throw TestFailure("no socket: \(String(cString: strerror(errno)))") }
        if var size = receiveBufferBytes {
            setsockopt(descriptor, SOL_SOCKET, SO_RCVBUF, &size, socklen_t(MemoryLayout<Int32>.size))
        }
        var timeout = timeval(tv_sec: timeoutSeconds, tv_usec: 0)
        setsockopt(descriptor, SOL_SOCKET, SO_RCVTIMEO, &timeout, socklen_t(MemoryLayout<timeval>.size))
        setsockopt(descriptor, SOL_SOCKET, SO_SNDTIMEO, &timeout, socklen_t(MemoryLayout<timeval>.size))
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = UInt16(port).bigEndian
        address.sin_addr.s_addr = INADDR_LOOPBACK.bigEndian
        let result = withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                connect(descriptor, $0, socklen_t(MemoryLayout<sockaddr_in>.size))
            }
        }
        // `deinit` closes the socket. It also runs if the initialiser throws after setting all properties.
        guard result == 0 else {
            throw TestFailure("cannot connect to port \(port): \(String(cString: strerror(errno)))")
        }
    }

    deinit { close(descriptor) }

    package func send(_ bytes: [UInt8]) throws {
        var rest = bytes[...]
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes {
                Glibc.send(descriptor, $0.baseAddress, $0.count, Int32(MSG_NOSIGNAL))
            }
            guard count > 0 else { throw TestFailure("cannot send: \(String(cString: strerror(errno)))") }
            rest = rest.dropFirst(count)
        }
    }

    /// Receives at most `limit` bytes. Returns an empty array at the end of the stream, and nil after the time limit.
    package func receive(atMost limit: Int = 64 << 10) -> [UInt8]? {
        var buffer = [UInt8](repeating: 0, count: limit)
        let count = recv(descriptor, &buffer, limit, 0)
        if count < 0 { return errno == EAGAIN ? nil : [] }
        return Array(buffer.prefix(count))
    }

    package func receiveUntilClosed() -> [UInt8] {
        var all: [UInt8] = []
        while let part = receive(), !part.isEmpty { all += part }
        return all
    }

    /// Closes the sending direction. The other direction stays open.
    package func finishSending() { shutdown(descriptor, Int32(SHUT_WR)) }
}
