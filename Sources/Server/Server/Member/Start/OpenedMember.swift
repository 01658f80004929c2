import MartletLMDBStore
import MartletMemberCore

/// The parts of a member, opened from its data directory.
struct OpenedMember {
    let core: MemberParts
    let backend: LMDBBackend
    let options: MemberOptions
    /// Whether the repair has succeeded; nil if there was none.
    let repairAttempt: Bool?
    /// The histories from which the store was restored, and those that a restore has replaced (`Ancestor.history`).
    let ancestors: [UInt64]
    /// True if this member was restored while the old cluster may keep running; see `StartMarker.beside`.
    let isBeside: Bool
    /// What the start has found out about the addresses in the store and the log.
    let identity: IdentityTurn.Options
}
