import Glibc
import Synchronization

/// Ports of 127.0.0.1 that nothing listens on. They are below the range from which the kernel takes ports of outgoing
/// connections, so that a server finds its port free when it starts again.
///
/// No two callers get the same port, in this process or in another one: a process reserves ports in blocks, and locks
/// each block with a socket until the process exits.
package enum FreePorts {
    private static let range = 20_000..<32_000
    private static let blockSize = 100
    /// The ports of this process's latest block that no call has returned.
    private static let unusedPorts = Mutex<Range<Int>>(0..<0)

    /// The first of `count` consecutive ports that no other call returns.
    package static func next(_ count: Int = 1) throws(ProcessFailure) -> Int {
        try unusedPorts.withLock { unusedPorts throws(ProcessFailure) in
            while true {
                if unusedPorts.count < count { unusedPorts = try takeBlock() }
                let ports = unusedPorts.prefix(count)
                unusedPorts.removeFirst(count)
                if ports.allSatisfy(canBind) { return ports.lowerBound }
            }
        }
    }

    /// Takes a block that no process holds.
    private static func takeBlock() throws(ProcessFailure) -> Range<Int> {
        for start in stride(from: range.lowerBound, to: range.upperBound, by: blockSize).shuffled() {
            let descriptor = socket(AF_UNIX, Int32(SOCK_DGRAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
            guard descriptor >= 0 else { break }

            // Uses an abstract socket name. Like a port, the name belongs to the network namespace and is released when
            // the socket closes.
            var address = sockaddr_un()
            address.sun_family = sa_family_t(AF_UNIX)
            let name = Array("\0martlet-ports-\(start)".utf8)
            withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: name) }
            let size = socklen_t(MemoryLayout<sa_family_t>.size + name.count)

            let isOurs = withUnsafePointer(to: &address) { pointer in
                pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { bind(descriptor, $0, size) == 0 }
            }
            if isOurs { return start..<start + blockSize }
            close(descriptor)
        }

        throw ProcessFailure("no free port between \(range.lowerBound) and \(range.upperBound)")
    }

    private static func canBind(_ port: Int) -> Bool {
        let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
        guard descriptor >= 0 else { return false }
        defer { close(descriptor) }

        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = UInt16(port).bigEndian
        address.sin_addr.s_addr = UInt32(INADDR_LOOPBACK).bigEndian

        return withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                bind(descriptor, $0, socklen_t(MemoryLayout<sockaddr_in>.size)) == 0
            }
        }
    }
}
