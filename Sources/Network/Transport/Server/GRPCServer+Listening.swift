import Glibc
package import NIOCore
import NIOPosix

/// The error of a server that cannot listen, with Go's text: `listen tcp 127.0.0.1:2379: bind: address already in use`.
package struct ListenError: Error, Sendable, Equatable, CustomStringConvertible {
    package let description: String
}

/// Listens on the URLs of the configuration, by Go's rules for addresses. A name stands for its first IPv4 address, if
/// it has one. An empty host, `0.0.0.0` and `[::]` all stand for every IPv4 and IPv6 address.
extension GRPCServer {
    /// The address to which the socket of a listener is bound.
    enum BindTarget: Hashable {
        case everywhere(port: Int)
        case address(SocketAddress)
        case unix(path: String)

        init(_ address: ServerAddress) async throws(ListenError) {
            switch address {
            case .unix(let path): self = .unix(path: path)
            case .tcp("", let port), .tcp("0.0.0.0", let port), .tcp("::", let port): self = .everywhere(port: port)
            case .tcp(let host, let port):
                do throws(NameLookup.Failure) {
                    let addresses = try await NameLookup.addresses(of: host, port: port, timeout: .seconds(30))
                    self = .address(addresses.first { $0.protocol == .inet } ?? addresses[0])
                } catch { throw ListenError(description: "listen tcp: \(error)") }
            }
        }

        /// The address for an error message, in Go's form.
        func description(for url: ServerURL) -> String {
            switch self {
            case .everywhere(let port): "tcp \(ServerAddress.join(url.host ?? "", port))"
            case .address(let address): "tcp \(ServerAddress.join(address.ipAddress ?? "", address.port ?? 0))"
            case .unix(let path): "unix \(path)"
            }
        }
    }

    /// Opens one socket for each different address in `urls`. Returns the bound address of each URL, in the same order.
    ///
    /// An address that appears with http and with https has one socket for both. The first byte of a connection tells
    /// them apart.
    ///
    /// - Parameters:
    ///   - security: For https and unixs; nil if there is no certificate.
    ///   - acceptsLater: Whether connections wait until `beginAccepting`.
    package func listen(
        on urls: [ServerURL], name: String, security: PipelineSecurity?, isGRPCEnabled: Bool = true,
        acceptsLater: Bool = false
    ) async throws(ListenError) -> [SocketAddress] {
        var targets: [BindTarget] = []
        for url in urls {
            // The flags were already checked, but a URL with TLS must never be served in plaintext.
            if url.isSecure, security == nil {
                throw ListenError(description: "listen \(url): there is no certificate for it")
            }
            targets.append(try await BindTarget(url.address))
        }

        var bound: [BindTarget: SocketAddress] = [:]
        for (url, target) in zip(urls, targets) where bound[target] == nil {
            let uses = zip(urls, targets).filter { $0.1 == target }.map(\.0.isSecure)
            var listener = Listener(
                address: url.address, name: name, security: uses.contains(true) ? security : nil,
                isGRPCEnabled: isGRPCEnabled, acceptsLater: acceptsLater)
            listener.acceptsPlaintext = uses.contains(false)

            do { bound[target] = try await bind(listener, to: target) } catch {
                throw ListenError(description: "listen \(target.description(for: url)): \(Self.reason(error))")
            }
        }
        return targets.compactMap { bound[$0] }
    }

    /// Binds the socket of a listener. On a machine without IPv6, a socket for all addresses is an IPv4 socket.
    static func bind(_ bootstrap: ServerBootstrap, to target: BindTarget) async throws -> any Channel {
        switch target {
        case .unix(let path):
            return try await bootstrap.bind(unixDomainSocketPath: path, cleanupExistingSocketFile: true).get()
        case .address(let address): return try await bootstrap.bind(to: address).get()
        case .everywhere(let port):
            // NIO's IPv6 sockets take IPv4 connections as well.
            do { return try await bootstrap.bind(to: SocketAddress(ipAddress: "::", port: port)).get() } catch {
                let missing = [EAFNOSUPPORT, EADDRNOTAVAIL, EPROTONOSUPPORT]
                guard let error = error as? IOError, missing.contains(error.errnoCode) else { throw error }
                return try await bootstrap.bind(to: SocketAddress(ipAddress: "0.0.0.0", port: port)).get()
            }
        }
    }

    /// Formats an error of `bind` as Go does.
    static func reason(_ error: any Error) -> String {
        guard let error = error as? IOError else { return "\(error)" }
        return "bind: \(String(cString: strerror(error.errnoCode)).lowercased())"
    }
}
