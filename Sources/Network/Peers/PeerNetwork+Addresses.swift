package import MartletPrimitives
package import MartletTransport
package import NIOCore

/// Tells whether members can be dialled. Lent connections hide that from all other users of the network.
extension PeerNetwork {
    /// Returns whether `member` sends its messages on a connection that it has dialled. May be called on any thread.
    package func isDialled(by member: MemberID) -> Bool { link(member)?.core.isDialled(by: member) == true }

    /// The members that send their messages on a connection that this member has lent them, ordered by ID.
    package func borrowers() -> [MemberID] {
        statuses().filter { $0.heardSince != nil && !isDialled(by: $0.member) }.map(\.member)
    }

    /// Dials a URL and hangs up. Returns nil if the server there has the key with this digest, or else the reason.
    package static func failure(
        dialling url: ServerURL, key: [UInt8], tls: PeerTLS, group: any EventLoopGroup
    ) async -> String? {
        let keys = MemberKeys()
        keys.set([.none: key])
        do {
            let dialer = PeerDialer(security: try await PeerSecurity.load(tls), limits: PeerLimits(), keys: keys)
            try await dialer.connect(url, on: group.next()).close()
            return nil
        } catch let status as RPCStatus {
            return status.code == .permissionDenied ? "another member answers there" : status.message
        } catch { return "\(error)" }
    }
}
