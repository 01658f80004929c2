package import MartletPrimitives

/// The settings that decide a member's backups.
package struct BackupSchedule: Sendable {
    package var rule: RetentionRule
    /// The time between two incremental files; 0 without continuous backups.
    package var changesMilliseconds: Int
    package var isEncrypted: Bool
    /// A bucket charges for requests and for the names in a listing, so it is checked less often than a directory.
    package var isBucket: Bool

    package init(rule: RetentionRule, changesMilliseconds: Int, isEncrypted: Bool, isBucket: Bool) {
        self.rule = rule
        self.changesMilliseconds = changesMilliseconds
        self.isEncrypted = isEncrypted
        self.isBucket = isBucket
    }

    package var isContinuous: Bool { changesMilliseconds > 0 }
    var snapshotMilliseconds: Int { rule.intervalSeconds * 1000 }
}

/// The member and the time at one step.
package struct BackupMember: Sendable {
    package struct Other: Sendable {
        package let id: MemberID
        /// Empty until that member has started.
        package let name: String

        package init(id: MemberID, name: String) {
            self.id = id
            self.name = name
        }
    }

    package let id: MemberID
    package var lineage: BackupLineage
    /// The time on the monotonic clock.
    package var milliseconds: Int
    /// The calendar time, in seconds since 1970.
    package var seconds: Int
    package var revision: Int64 = 1
    /// The size of the store with its history, which a snapshot does not exceed.
    package var storeBytes = 0
    /// The part of `storeBytes` that a compaction removes.
    package var historyBytes = 0
    /// True if this process started with a new, empty store.
    package var beganEmpty = false
    package var leader = MemberID.none
    /// The term, if this member leads and has applied all entries of earlier leaders.
    package var leadingTerm: Term?
    package var others: [Other] = []
    package var removed: [MemberID] = []
    /// True if the alarm CORRUPT applies to this member.
    package var isCorrupt = false
    package var isStopping = false

    package init(id: MemberID, lineage: BackupLineage, milliseconds: Int, seconds: Int) {
        self.id = id
        self.lineage = lineage
        self.milliseconds = milliseconds
        self.seconds = seconds
    }

    /// Converts a calendar time to the monotonic clock. A time in the future or from an unset clock becomes the
    /// present.
    func milliseconds(at past: Int) -> Int {
        past < UTCTime.setClockMin ? milliseconds : milliseconds - max(0, seconds - past) * 1000
    }
}

/// One of the two sequences of actions that a `BackupTurn` runs side by side.
package enum BackupLane: CaseIterable, Sendable {
    case changes, snapshots

    package var other: BackupLane { self == .changes ? .snapshots : .changes }
}

/// The files that a listing must show. It may show more.
package enum ListingScope: Equatable, Sendable {
    case all
    /// The files of a chain that begin at this entry or later.
    case chain(ChainID, from: LogIndex)
    case files([BackupName])
}

/// What a lane does next. Any action but `wait` and `end` may have the result `failed`.
package enum BackupAction: Sendable {
    /// The result is `woke`. The wait may end early.
    case wait(milliseconds: Int)
    /// The member stops, and this lane is done.
    case end
    /// Asks other members for their backup settings. The result is `responded`.
    case ask([MemberID])
    /// The result is `listed`.
    case list(ListingScope)
    /// Reads the free space of a directory. The result is `measured`.
    case measure
    /// Writes an incremental file. The result is `written`.
    case send([ChangeBatch], as: BackupName)
    /// Opens an image of the store with all applied entries, for the next action only. The result is `opened`.
    case openImage
    /// The result is `written`.
    case writeImage(as: BackupName)
    /// Reads a file back, and removes it if it differs. The result is `done`.
    case verify(BackupReceipt)
    /// The result is `done` if the file is encrypted for exactly this member's recipients.
    case checkRecipients(BackupName)
    /// Reads a snapshot of an earlier release. The result is `identified`.
    case identify(BackupName)
    /// The result is `done`.
    case remove(String)
}

/// The result of a `BackupAction`.
package enum BackupEvent: Sendable {
    case woke
    case responded([PeerAnnouncement])
    case listed([BackupFile])
    /// Nil if the location does not tell its free space.
    case measured(LocationRoom?)
    case opened(BackupMoment)
    case written(BackupReceipt)
    /// The name with the history and the entry that the content proves.
    case identified(BackupName)
    case done
    case failed(BackupFailure)
}

/// Another member's response to the request for its backup settings and lag.
package struct PeerAnnouncement: Sendable {
    package let id: MemberID
    /// Nil if the member's release does not support the request.
    package let announcement: BackupAnnouncement?

    package init(id: MemberID, announcement: BackupAnnouncement?) {
        self.id = id
        self.announcement = announcement
    }
}

package struct BackupFailure: Sendable {
    package enum Kind: Sendable {
        /// The location has said that it has no room.
        case full
        /// The stored bytes differ from those that were sent.
        case mismatch
        case other
    }

    package let kind: Kind
    package let text: String
    /// Set if a write has sent all its bytes. The location may then have the file, with only its response lost.
    package var receipt: BackupReceipt?

    package init(_ kind: Kind, _ text: String, receipt: BackupReceipt? = nil) {
        self.kind = kind
        self.text = text
        self.receipt = receipt
    }
}

/// A small file in the member's directory.
package enum BackupNote: Equatable, Sendable {
    case missing
    case unreadable
    case text(String)
}
