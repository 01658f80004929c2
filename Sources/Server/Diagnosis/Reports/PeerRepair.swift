/// A peer that repairs its store. It makes no report of its own meanwhile.
package struct PeerRepair: Report {
    /// The peer's ID.
    package var member = ""
    package var receivedBytes = 0

    /// The beginning of what the console of the repairing member itself answers.
    package static let answer = "This member repairs its store"

    package init() {}

    package init(member: String, receivedBytes: Int) {
        self.member = member
        self.receivedBytes = receivedBytes
    }

    package mutating func list(_ field: inout ReportFields) {
        field("member", &member)
        field("receivedBytes", &receivedBytes)
    }
}
