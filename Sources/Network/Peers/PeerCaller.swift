package import MartletPrimitives
package import MartletTransport

/// A member of any cluster that has dialled this one, as its headers describe it. None of these values is verified.
package struct PeerCaller: Sendable {
    private static let urlsMax = 8

    package let clusterID: UInt64
    /// The bootstrap ID of the caller's cluster; 0 if the caller does not know or send it.
    package let bootstrap: UInt64
    package let member: MemberID
    /// The member that the caller expects at this address.
    package let called: MemberID
    /// The caller's own peer URLs. Version 0.3 names none.
    package let urls: [ServerURL]

    /// Returns nil if the call is not a member's.
    init?(_ call: RPCCall) {
        typealias Header = PeerProtocol.Header
        guard let clusterID = PeerProtocol.number(call.metadata(Header.cluster)),
            let member = PeerProtocol.number(call.metadata(Header.from)),
            let called = PeerProtocol.number(call.metadata(Header.to))
        else { return nil }

        self.clusterID = clusterID
        bootstrap = PeerProtocol.number(call.metadata(Header.bootstrap)) ?? 0
        self.member = MemberID(member)
        self.called = MemberID(called)
        let texts: [Substring] = (call.metadata(Header.urls) ?? "").split(separator: ",")
        urls = texts.prefix(Self.urlsMax).compactMap { try? ServerURL(String($0)) }
    }
}
