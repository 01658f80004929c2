/// A peer that is repairing its store. Other members report it, because it has no report of its own meanwhile.
package struct PeerRepair: Report {
    /// The peer's ID.
    package var member = ""
    package var receivedBytes = 0

    /// The beginning of the text with which the console of the repairing member responds.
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
