import Glibc
import MartletHostPlans

/// This host's name and addresses, and checks for listeners on other hosts.
package enum HostNetwork {
    /// The interfaces of pods and containers, whose addresses other hosts cannot reach.
    private static let innerPrefixes = ["lo", "cni", "flannel", "docker", "veth", "kube", "cilium", "cali", "br-"]
    static let dialSeconds = 3

    package static var hostName: String { String(fullHostName.lowercased().prefix { $0 != "." }) }

    package static var fullHostName: String {
        var bytes = [CChar](repeating: 0, count: 256)
        gethostname(&bytes, bytes.count - 1)
        return text(bytes)
    }

    /// This host's addresses. IPv4 comes before IPv6, and within each the default route's interface comes first.
    /// Addresses that will soon be gone come last.
    package static var addresses: [String] { addresses(of: nil) }

    /// - Parameter interface: Nil for all interfaces that other hosts can reach.
    static func addresses(of interface: String?) -> [String] {
        let routes = ((try? HostFiles.read("/proc/net/route")) ?? "").split(separator: "\n")
        let defaultRoute = routes.map { $0.split(separator: "\t") }.first { $0.count > 1 && $0[1] == "00000000" }
        let defaultInterface = defaultRoute?.first

        var list: UnsafeMutablePointer<ifaddrs>?
        guard getifaddrs(&list) == 0, let first = list else { return [] }
        defer { freeifaddrs(list) }

        var found: [(rank: Int, address: String)] = []
        for entry in sequence(first: first, next: { $0.pointee.ifa_next }) {
            let name = String(cString: entry.pointee.ifa_name)
            let isDefault = name[...] == defaultInterface
            let isReachable = isDefault || !innerPrefixes.contains(where: name.hasPrefix)
            let isWanted = interface.map { $0 == name } ?? isReachable
            guard let address = entry.pointee.ifa_addr, isWanted else { continue }

            let isIPv4 = Int32(address.pointee.sa_family) == AF_INET
            let size = isIPv4 ? MemoryLayout<sockaddr_in>.size : MemoryLayout<sockaddr_in6>.size
            var bytes = [CChar](repeating: 0, count: 128)
            guard isIPv4 || Int32(address.pointee.sa_family) == AF_INET6,
                getnameinfo(address, socklen_t(size), &bytes, socklen_t(bytes.count), nil, 0, NI_NUMERICHOST) == 0,
                !text(bytes).hasPrefix("fe80:")
            else { continue }

            let rank = (isIPv4 ? 0 : 2) + (isDefault ? 0 : 1)
            found.append((rank, text(bytes)))
        }

        let ranked = found.sorted { $0.rank < $1.rank }.map(\.address)
        let shortLived = shortLivedAddresses(in: (try? HostFiles.read("/proc/net/if_inet6")) ?? "")
        return ranked.filter { !shortLived.contains($0) } + ranked.filter { shortLived.contains($0) }
    }

    /// Returns the IPv6 addresses that are temporary (RFC 8981) or deprecated.
    ///
    /// - Parameter table: The kernel's list. Each line has an address in 32 digits, and its flags in the fifth field.
    static func shortLivedAddresses(in table: String) -> [String] {
        let temporaryFlag = 0x01
        let deprecatedFlag = 0x20

        return table.split(separator: "\n").compactMap { line -> String? in
            let fields = line.split(separator: " ")
            guard fields.count > 4, let flags = Int(fields[4], radix: 16),
                flags & (temporaryFlag | deprecatedFlag) != 0,
                var address = UInt128(fields[0], radix: 16)?.bigEndian
            else { return nil }

            var bytes = [CChar](repeating: 0, count: Int(INET6_ADDRSTRLEN))
            inet_ntop(AF_INET6, &address, &bytes, socklen_t(INET6_ADDRSTRLEN))
            return text(bytes)
        }
    }

    /// Returns the URLs that accept a TCP connection.
    package static func responding(_ urls: [String]) -> Set<String> {
        Set(urls).filter { url in
            guard let host = MemberURL.host(of: url), let port = url.split(separator: ":").last.flatMap({ Int($0) })
            else { return false }
            return listens(host, port: port)
        }
    }

    package static func listens(_ host: String, port: Int) -> Bool {
        var hints = addrinfo()
        hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
        var list: UnsafeMutablePointer<addrinfo>?
        guard getaddrinfo(host, "\(port)", &hints, &list) == 0, let first = list else { return false }
        defer { freeaddrinfo(list) }

        return sequence(first: first, next: { $0.pointee.ai_next }).contains { entry in
            let descriptor = socket(entry.pointee.ai_family, entry.pointee.ai_socktype, 0)
            guard descriptor >= 0 else { return false }
            defer { close(descriptor) }

            var limit = timeval(tv_sec: dialSeconds, tv_usec: 0)
            setsockopt(descriptor, SOL_SOCKET, SO_SNDTIMEO, &limit, socklen_t(MemoryLayout<timeval>.size))
            return connect(descriptor, entry.pointee.ai_addr, entry.pointee.ai_addrlen) == 0
        }
    }

    /// Returns whether the name or address belongs to this host. It binds a socket, which works only with a local
    /// address.
    package static func leadsHere(_ host: String) -> Bool {
        var hints = addrinfo()
        hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
        var list: UnsafeMutablePointer<addrinfo>?
        guard getaddrinfo(host, "0", &hints, &list) == 0, let first = list else { return false }
        defer { freeaddrinfo(list) }

        return sequence(first: first, next: { $0.pointee.ai_next }).contains { entry in
            let descriptor = socket(entry.pointee.ai_family, entry.pointee.ai_socktype, 0)
            guard descriptor >= 0 else { return false }
            defer { close(descriptor) }
            return bind(descriptor, entry.pointee.ai_addr, entry.pointee.ai_addrlen) == 0
        }
    }

    /// Listens on each of this host's addresses at which the port is free. The caller closes the returned descriptors.
    package static func listen(port: Int) -> [Int32] {
        addresses.compactMap { address in
            var hints = addrinfo()
            hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
            var list: UnsafeMutablePointer<addrinfo>?
            guard getaddrinfo(address, "\(port)", &hints, &list) == 0, let entry = list?.pointee else { return nil }
            defer { freeaddrinfo(list) }

            let descriptor = socket(entry.ai_family, entry.ai_socktype | Int32(SOCK_CLOEXEC.rawValue), 0)
            var isOn: Int32 = 1
            setsockopt(descriptor, SOL_SOCKET, SO_REUSEADDR, &isOn, socklen_t(MemoryLayout<Int32>.size))
            guard bind(descriptor, entry.ai_addr, entry.ai_addrlen) == 0, Glibc.listen(descriptor, 64) == 0 else {
                close(descriptor)
                return nil
            }
            return descriptor
        }
    }

    private static func text(_ bytes: [CChar]) -> String {
        String(decoding: bytes.prefix { $0 != 0 }.map { UInt8(truncatingIfNeeded: $0) }, as: UTF8.self)
    }
}
