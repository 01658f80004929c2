/// The problems that a member has found with its backups. The times of the backups are in `MemberReport`.
package struct BackupReport: Report {
    /// Describes the backups of other cluster histories in the member's backup location; empty if there are none.
    package var otherHistories = ""
    package var otherHistoryIDs: [String] = []
    /// True if one of those histories has stopped writing, and the member began empty or has a lower revision.
    package var mayHaveLostData = false
    /// True if the backup location is full, and the retention settings allow no further backup to be removed.
    package var isLocationFull = false
    /// Names the members that encrypt their backups while this member has no `--backup-recipient`. It then writes no
    /// backups, because they would be in clear text. The text is empty if no backup is withheld.
    package var withheldFor = ""
    /// Names the members that may encrypt their backups, if the file that lists such members cannot be read.
    package var unknownRecipients = ""
    /// Describes the backups of the member's own history that contain changes which the member lacks; empty if there
    /// are none.
    package var otherBranch = ""
    /// The subset of `otherHistoryIDs` that this cluster had before a restore.
    package var predecessorIDs: [String] = []
    /// Describes the moment up to which incremental files were removed for lack of space; empty if none were.
    package var thinnedThrough = ""
    /// The age of the newest snapshot, without the time in which the machine slept; nil if it is unknown.
    package var awakeSeconds: Double?

    package init() {}

    package mutating func list(_ field: inout ReportFields) {
        field("otherHistories", &otherHistories)
        field("mayHaveLostData", &mayHaveLostData)
        field("isPlaceFull", &isLocationFull)
        field("withheldFor", &withheldFor)
        field("otherBranch", &otherBranch)
        field("otherHistoryIDs", &otherHistoryIDs)
        field("unknownRecipients", &unknownRecipients)
        field("predecessorIDs", &predecessorIDs)
        field("thinnedThrough", &thinnedThrough)
        field("awakeSeconds", &awakeSeconds)
    }
}
