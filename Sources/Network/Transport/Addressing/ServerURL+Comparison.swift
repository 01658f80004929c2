import Glibc
package import NIOCore

extension ServerURL {
    /// Returns whether two lists of URLs mean the same addresses, in any order and spelling. If the texts differ, the
    /// names are resolved. A failed lookup is repeated until `timeout` has passed, because a name server may start
    /// later than this member. Blocks.
    package static func areEqual(_ a: [ServerURL], _ b: [ServerURL], timeout: TimeAmount) -> Bool {
        guard a.count == b.count else { return false }
        let onlyInA = a.filter { !b.contains($0) }
        let onlyInB = b.filter { !a.contains($0) }

        // A lookup changes neither port nor scheme, so these must be equal.
        guard onlyInA.map(\.shape).sorted() == onlyInB.map(\.shape).sorted() else { return false }

        let deadline = NIODeadline.now() + timeout
        var unmatched = onlyInB.map { $0.endpoints(until: deadline) }
        for url in onlyInA {
            let own = url.endpoints(until: deadline)
            guard let match = unmatched.firstIndex(where: { !$0.isDisjoint(with: own) }) else { return false }
            unmatched.remove(at: match)
        }
        return true
    }

    /// The part of the URL that needs no lookup.
    private var shape: String {
        guard case .tcp(_, let port) = address else { return description }
        return "\(scheme):\(port)"
    }

    /// An address that a URL resolves to.
    private struct Endpoint: Hashable {
        var isSecure: Bool
        var address: SocketAddress?
        var path: String?
    }

    /// The addresses that the URL resolves to. Empty if the name cannot be resolved in time.
    private func endpoints(until deadline: NIODeadline) -> Set<Endpoint> {
        guard case .tcp(let host, let port) = address else {
            return [Endpoint(isSecure: isSecure, path: description)]
        }

        while true {
            if let found = try? NameLookup.addresses(of: host, port: port) {
                return Set(found.map { Endpoint(isSecure: isSecure, address: $0.unmapped) })
            }
            guard deadline - .now() > .seconds(1) else { return [] }
            sleep(1)
        }
    }
}
