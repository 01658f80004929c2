/// The reason why a member cannot connect to one of its peers.
package struct PeerFailure: Report {
    /// The peer's ID.
    package var member = ""
    package var reason = ""

    package init() {}

    package init(member: String, reason: String) {
        self.member = member
        // A peer chooses parts of the text.
        self.reason = String(reason.unicodeScalars.prefix(400))
    }

    package mutating func list(_ field: inout ReportFields) {
        field("member", &member)
        field("reason", &reason)
    }
}
