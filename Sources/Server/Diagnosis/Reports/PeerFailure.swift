/// The reason why a member cannot connect to one of its peers.
package struct PeerFailure: Report {
    /// The peer's ID.
    package var member = ""
    package var reason = ""

    package init() {}

    package init(member: String, reason: String) {
        self.member = member
        // The length is limited, because parts of the text come from the peer.
        self.reason = String(reason.unicodeScalars.prefix(400))
    }

    package mutating func list(_ field: inout ReportFields) {
        field("member", &member)
        field("reason", &reason)
    }
}
