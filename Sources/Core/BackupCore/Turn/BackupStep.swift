package import MartletPrimitives

/// The result of one step of a `BackupTurn`.
package struct BackupStep: Sendable {
    package let action: BackupAction
    /// The caller must apply the effects in the order of the steps.
    package let effects: BackupEffects
    package let status: BackupStatus
}

package struct BackupEffects: Sendable {
    package var notices: [BackupNotice] = []
    /// True if the wait of the other lane must end.
    package var wakesOtherLane = false
    /// The new content of a side file; nil if it stays as it is.
    package var peersNote: BackupNote?
    package var lagNote: BackupNote?
}

/// An event that the server logs or counts.
package enum BackupNotice: Sendable {
    case saved(BackupReceipt, milliseconds: Int)
    case snapshotFailed(String)
    /// Such a failure can repeat in every interval, so not each one is logged.
    case changesFailed(String, isLogged: Bool)
    case beganChain(ChainID, LogIndex)
    case resumedChain(ChainID, LogIndex)
    case leftChain(reason: String)
    case lostSnapshots
    case removalRefused(String)
    /// The incremental files up to this moment were removed for lack of room.
    case thinned(through: BackupMoment, fileCount: Int)
    /// Old backups stay, because the settings of these members are unknown.
    case awaitsSettings([String])
    case forked(String)
    case otherHistories([BackupSurvey.Other], mayHaveLostData: Bool, beganEmpty: Bool)
    case endedHistoryLivesOn(UInt64)
}

/// What a member has noticed about its backups.
package struct LocationFacts: Sendable {
    /// Incremental files that were removed for lack of room, although the retention keeps them.
    package struct Thinned: Sendable {
        /// The end of the last such file.
        package let end: BackupMoment
        let expiryMilliseconds: Int
    }

    package var thinned: Thinned?
    package var others: [BackupSurvey.Other] = []
    /// True if one of `others` may be the data that this member has lost.
    package var mayHaveLostData = false
    /// Describes the files of other branches of the member's history; empty if there are none.
    package var otherBranch = ""
    /// True if the location is full, and the retention settings allow no further removal.
    package var isFull = false
    /// The names of the members that have a recipient. This member has none, and therefore writes no backups.
    package var withheldFor = ""
    /// The names of the members that may have a recipient, which has the same consequence.
    package var unknownRecipients = ""
}

/// The status that a member publishes. It stays correct while a lane hangs, because it contains times and not ages.
package struct BackupStatus: Sendable {
    package var facts = LocationFacts()
    /// The time between two snapshots; 0 unless this member takes them.
    package var intervalSeconds = 0
    /// The time between two incremental files; 0 unless this member writes them.
    package var changesMilliseconds = 0
    /// The calendar time of the newest snapshot's state; 0 if none is known.
    package var lastSuccessSeconds = 0
    /// The same time on the monotonic clock, which stands still while the machine sleeps.
    package var lastSuccessMilliseconds: Int?
    /// The time of the oldest change that a restore may lack, apart from the backlog.
    var lossSince: Int?
    /// True if the backlog contains only unsent entries. A follower's backlog also contains sent ones.
    var countsBacklog = false
    /// The start of an unusually long backup lag; see `LagMonitor.notedSince`.
    var notedSince: Int?

    func lagStart(_ backlog: ChangeBacklog) -> Int? {
        [lossSince, countsBacklog ? backlog.oldestMilliseconds : nil].compactMap { $0 }.min()
    }
}

extension BackupStatus {
    package static var idle: BackupStatus { BackupStatus() }

    /// The age of the oldest change that cannot be restored, rounded up. It is 0 on a follower, unless its leader makes
    /// no continuous backups.
    package func lagSeconds(_ backlog: ChangeBacklog, at milliseconds: Int) -> Int {
        lagStart(backlog).map { max(0, milliseconds - $0) / 1000 + 1 } ?? 0
    }

    /// See `BackupAnnouncement.lagSeconds`.
    package func notedLagSeconds(at milliseconds: Int) -> Int {
        notedSince.map { max(0, milliseconds - $0) / 1000 + 1 } ?? 0
    }
}
