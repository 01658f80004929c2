import Glibc
import MartletMemberCore
import MartletTransport
import NIOCore

/// Checks whether the addresses to listen on are free, before the data directory gets an identity.
enum AddressCheck {
    /// Binds a socket to each address and closes it. Does not check host names except `localhost`, because this would
    /// need a lookup.
    ///
    /// - Throws: `StartError`.
    static func run(_ configuration: ServerConfiguration) throws(StartError) {
        let urls =
            configuration.listenPeerURLs + configuration.listenClientURLs + configuration.listenClientHTTPURLs
            + configuration.listenMetricsURLs

        for url in urls {
            guard case .tcp(let host, let port) = url.address else { continue }

            let isEverywhere = ["", "0.0.0.0", "::"].contains(host)
            var text = host
            if host == "localhost" {
                text = "127.0.0.1"
            } else if isEverywhere {
                text = "0.0.0.0"
            }
            guard let address = try? SocketAddress(ipAddress: text, port: port),
                !isFree(address, reusesPort: configuration.reusesPort)
            else { continue }

            let name = ServerAddress.join(isEverywhere ? "" : text, port)
            throw StartError("listen tcp \(name): bind: address already in use")
        }
    }

    private static func isFree(_ address: SocketAddress, reusesPort: Bool) -> Bool {
        let descriptor = socket(address.protocol.rawValue, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        // The address family can be missing, such as IPv6. The listener handles that.
        guard descriptor >= 0 else { return true }
        defer { close(descriptor) }

        var one: Int32 = 1
        let size = socklen_t(MemoryLayout<Int32>.size)
        setsockopt(descriptor, SOL_SOCKET, SO_REUSEADDR, &one, size)
        if reusesPort { setsockopt(descriptor, SOL_SOCKET, SO_REUSEPORT, &one, size) }

        let result = address.withSockAddr { bind(descriptor, $0, socklen_t($1)) }
        return result == 0 || errno != EADDRINUSE
    }
}
