/// A member that has moved, and whose old machine has called while the member was running on the new one.
package struct DuplicateMember: Report {
    /// A member reports a duplicate for this long after the last call. An old container calls only once at its start.
    package static let reportedMinutes = 15

    package var id = ""
    /// The peer URL that the old machine's disk records.
    package var formerURL = ""
    package var recordedURL = ""

    package init() {}

    package init(id: String, formerURL: String, recordedURL: String) {
        self.id = id
        // The caller chooses this text.
        self.formerURL = String(formerURL.unicodeScalars.prefix(300))
        self.recordedURL = recordedURL
    }

    package mutating func list(_ field: inout ReportFields) {
        field("id", &id)
        field("formerURL", &formerURL)
        field("recordedURL", &recordedURL)
    }
}
