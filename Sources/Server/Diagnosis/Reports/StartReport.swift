/// The decisions that a member made at its start, and the connections from members that are not its peers.
package struct StartReport: Report {
    /// The beginning of the console's response while a member waits for its peers before a bootstrap.
    package static let waitingPrefix = "this member is empty, and waits for"

    /// Why `--force-new-cluster` was ignored; empty if it was not.
    package var ignoredForce = ""
    /// True if the member has begun its last recovery on an empty disk.
    package var wasEmpty = false
    /// A description of each member of another cluster that has dialled in the last minute.
    package var strangers: [String] = []
    package var rivals: [SplitClusterMember] = []
    package var duplicates: [DuplicateMember] = []

    package init() {}

    package mutating func list(_ field: inout ReportFields) {
        field("ignoredForce", &ignoredForce)
        field("wasEmpty", &wasEmpty)
        field("strangers", &strangers)
        field("rivals", &rivals)
        field("duplicates", &duplicates)
    }
}
