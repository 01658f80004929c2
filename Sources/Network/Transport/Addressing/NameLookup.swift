import Glibc
import NIOConcurrencyHelpers
package import NIOCore
import NIOPosix

/// Resolves host names and addresses. Only this type uses the system's resolver.
package enum NameLookup {
    /// The error for a name that has no address. `description` is Go's text.
    package struct Failure: Error, Sendable, Equatable, CustomStringConvertible {
        package let description: String
    }

    /// Lookups have their own threads. A resolver that does not respond blocks a thread for many seconds, and other
    /// lookups must not wait for it.
    private static let threads: NIOThreadPool = {
        let threads = NIOThreadPool(numberOfThreads: 8)
        threads.start()
        return threads
    }()

    /// The addresses of a host, in the order in which the system would try them (RFC 6724). Blocks, unless `host` is an
    /// IP address.
    package static func addresses(of host: String, port: Int) throws(Failure) -> [SocketAddress] {
        if let address = try? SocketAddress(ipAddress: host, port: port) { return [address] }

        let (code, addresses) = withInfo(host, port: port, flags: 0) { code, info in
            var found: [SocketAddress] = []
            var next = info
            while let info = next {
                if let address = address(info) { found.append(address) }
                next = info.pointee.ai_next
            }
            return (code, found)
        }

        if addresses.isEmpty { throw Failure(description: "lookup \(host): \(reason(code))") }
        return addresses
    }

    /// Returns the addresses of a host, without blocking the calling thread. Throws early if the task is cancelled or
    /// `timeout` has passed.
    package static func addresses(
        of host: String, port: Int, timeout: TimeAmount
    ) async throws(Failure) -> [SocketAddress] {
        if let address = try? SocketAddress(ipAddress: host, port: port) { return [address] }

        let response = FirstResponse()
        let timer = Task {
            try? await Task.pause(for: .nanoseconds(timeout.nanoseconds))
            response.give(.failure(Failure(description: "lookup \(host): i/o timeout")))
        }
        defer { timer.cancel() }

        return try await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                response.await(continuation)
                threads.submit { _ in
                    response.give(Result { () throws(Failure) in try addresses(of: host, port: port) })
                }
            }
        } onCancel: {
            response.give(.failure(Failure(description: "lookup \(host): operation was canceled")))
        }.get()
    }

    /// Returns whether one of `names`, which come from a certificate, belongs to `address`: the reverse lookup of the
    /// address gives the name, or the name resolves to the address. A name that begins with `*.` is compared only with
    /// the result of the reverse lookup. Blocks.
    package static func resolves(_ names: [String], to address: String) -> Bool {
        let wildcards = names.filter { $0.hasPrefix("*.") }.map { $0.dropFirst() }
        let plain = names.filter { !$0.hasPrefix("*.") }

        if let own = self.name(of: address) {
            if plain.contains(own) || wildcards.contains(where: { own.hasSuffix($0) }) { return true }
        }

        return plain.contains { name in
            (try? addresses(of: name, port: 0))?.contains { $0.ipAddress == address } == true
        }
    }

    private static func name(of address: String) -> String? {
        withInfo(address, port: 0, flags: AI_NUMERICHOST) { _, info in
            guard let info else { return nil }

            var host = [CChar](repeating: 0, count: Int(NI_MAXHOST))
            let code = getnameinfo(
                info.pointee.ai_addr, info.pointee.ai_addrlen, &host, socklen_t(host.count), nil, 0, NI_NAMEREQD)
            guard code == 0 else { return nil }

            let name = String(decoding: host.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
            return name.hasSuffix(".") ? String(name.dropLast()) : name
        }
    }

    private static func address(_ info: UnsafeMutablePointer<addrinfo>) -> SocketAddress? {
        guard let bytes = UnsafeRawPointer(info.pointee.ai_addr) else { return nil }
        return switch info.pointee.ai_family {
        case AF_INET: SocketAddress(bytes.loadUnaligned(as: sockaddr_in.self))
        case AF_INET6: SocketAddress(bytes.loadUnaligned(as: sockaddr_in6.self))
        default: nil
        }
    }

    private static func reason(_ code: Int32) -> String {
        switch code {
        case 0, EAI_NONAME: "no such host"
        case EAI_SYSTEM: String(cString: strerror(errno)).lowercased()
        default: String(cString: gai_strerror(code)).lowercased()
        }
    }

    private static func withInfo<R>(
        _ host: String, port: Int, flags: Int32, _ body: (Int32, UnsafeMutablePointer<addrinfo>?) -> R
    ) -> R {
        var hints = addrinfo()
        hints.ai_flags = flags
        hints.ai_socktype = Int32(SOCK_STREAM.rawValue)

        var info: UnsafeMutablePointer<addrinfo>?
        let code = getaddrinfo(host, String(port), &hints, &info)
        guard code == 0 else { return body(code, nil) }
        defer { freeaddrinfo(info) }
        return body(0, info)
    }

    /// Resumes a task with the first of several results. Any thread.
    private final class FirstResponse: Sendable {
        typealias Response = Result<[SocketAddress], Failure>
        private struct State {
            var response: Response?
            var continuation: CheckedContinuation<Response, Never>?
        }
        private let state = NIOLockedValueBox(State())

        func await(_ continuation: CheckedContinuation<Response, Never>) {
            let early = state.withLockedValue { state -> Response? in
                if state.response == nil { state.continuation = continuation }
                return state.response
            }
            if let early { continuation.resume(returning: early) }
        }

        func give(_ response: Response) {
            let waiting = state.withLockedValue { state -> CheckedContinuation<Response, Never>? in
                guard state.response == nil else { return nil }
                state.response = response
                defer { state.continuation = nil }
                return state.continuation
            }
            waiting?.resume(returning: response)
        }
    }
}

extension SocketAddress {
    /// The address as Go writes it; nil for a unix socket.
    package var hostAndPort: String? {
        guard let host = unmapped.ipAddress, let port else { return nil }
        return host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)"
    }

    /// The IPv4 address, if a socket for both families reports it as an IPv6 address (RFC 4291, section 2.5.5.2).
    /// Otherwise the address itself.
    package var unmapped: SocketAddress {
        guard case .v6 = self, let text = ipAddress, text.hasPrefix("::ffff:"), text.contains(".") else { return self }
        return (try? SocketAddress(ipAddress: String(text.dropFirst(7)), port: port ?? 0)) ?? self
    }
}
