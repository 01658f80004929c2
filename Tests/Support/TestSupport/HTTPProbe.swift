import Foundation
import Glibc
package import MartletClient
import NIOCore

/// Plain HTTP requests to servers on this machine.
package enum HTTPProbe {
    package struct Response: Sendable {
        package var status: Int
        /// The headers, keyed by lower-case name.
        package var headers: [String: String]
        package var body: String

        /// The headers as text, one in each line.
        package var head: String { headers.map { "\($0.key): \($0.value)" }.joined(separator: "\n") }
    }

    /// Makes a GET request on a new connection.
    package static func get(port: Int, _ target: String, timeoutSeconds: Int = 60) async throws -> Response {
        try await send(port: port, HTTPClient.Request(target), timeoutSeconds: timeoutSeconds)
    }

    /// Makes a POST request on a new connection.
    package static func post(port: Int, _ path: String, _ body: String) async throws -> Response {
        try await send(port: port, HTTPClient.Request(method: "POST", path, body: Array(body.utf8)))
    }

    /// The value of a series on the page `/metrics`.
    package static func metric(port: Int, _ series: String) async throws -> Double {
        let line = try await get(port: port, "/metrics").body.split(separator: "\n").first {
            $0.hasPrefix(series + " ")
        }
        guard let line, let value = Double(line.dropFirst(series.count + 1)) else { throw TestFailure("no \(series)") }
        return value
    }

    package static func send(port: Int, _ request: HTTPClient.Request, timeoutSeconds: Int = 60) async throws
        -> Response
    {
        guard let endpoint = Endpoint("http://127.0.0.1:\(port)") else { throw TestFailure("no port: \(port)") }

        let answer = try await HTTPClient.send(request, to: endpoint, timeout: .seconds(Int64(timeoutSeconds)))
        let headers = Dictionary(answer.headers.map { ($0.name, $0.value) }) { $1 }
        return Response(status: answer.status, headers: headers, body: answer.text)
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
