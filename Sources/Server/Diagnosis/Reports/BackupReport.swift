/// What a member has noticed about its backups, besides their times.
package struct BackupReport: Report {
    /// Describes the backups of other histories at the member's place; empty if there are none.
    package var otherHistories = ""
    package var otherHistoryIDs: [String] = []
    /// True if one of those histories has stopped writing, and the member began empty or has a lower revision.
    package var mayHaveLostData = false
    /// True if the place has no room, although nothing is left that the settings let go.
    package var isLocationFull = false
    /// The members with a recipient, because of which this one writes nothing; empty if it writes.
    package var withheldFor = ""
    /// Likewise the members that may have one, because the member's list of them cannot be read.
    package var unknownRecipients = ""
    /// Describes the backups of the member's history that have changes which it lacks; empty if there are none.
    package var otherBranch = ""

    package init() {}

    package mutating func list(_ field: inout ReportFields) {
        field("otherHistories", &otherHistories)
        field("mayHaveLostData", &mayHaveLostData)
        field("isPlaceFull", &isLocationFull)
        field("withheldFor", &withheldFor)
        field("otherBranch", &otherBranch)
        field("otherHistoryIDs", &otherHistoryIDs)
        field("unknownRecipients", &unknownRecipients)
    }
}
