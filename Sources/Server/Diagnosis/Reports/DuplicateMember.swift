/// A member that has moved, and whose old machine has connected while the member was running on the new one.
package struct DuplicateMember: Report {
    /// A duplicate is reported for this long after its last connection, because an old container connects only once, at
    /// its start.
    package static let reportedMinutes = 15

    package var id = ""
    /// The peer URL that the old machine's disk records.
    package var formerURL = ""
    /// The peer URL in the cluster's member list.
    package var recordedURL = ""

    package init() {}

    package init(id: String, formerURL: String, recordedURL: String) {
        self.id = id
        // The length is limited, because the text comes from the connecting machine.
        self.formerURL = String(formerURL.unicodeScalars.prefix(300))
        self.recordedURL = recordedURL
    }

    package mutating func list(_ field: inout ReportFields) {
        field("id", &id)
        field("formerURL", &formerURL)
        field("recordedURL", &recordedURL)
    }
}
