// BackupCore: the names of backups, and every decision about them. The server and the simulator run the same types.
//
// - `Files`: what the name of a file says, and how files form chains and histories.
// - `Retention`: which files expire, and which histories the operator has ended.
// - `Room`: what gives way when a directory is short of space.
// - `BackupTurn` and `Turn`: when a member takes a chain over, sends, audits, saves a snapshot and prunes.
//
// Owner: a `BackupTurn` is used by one thread at a time. Only `ChangeBacklog` is shared with the apply thread.
// Invariants: a lane has at most one action under way, and a backup is removed only if `BackupSurvey` or `Thinning`
// says so.

import MartletPrimitives

/// Decides a member's backups. It has two lanes, so that a long upload of a snapshot delays no changes. Each step takes
/// the result of a lane's last action, and returns its next one. Times are milliseconds of the monotonic clock.
package struct BackupTurn: Sendable {
    static let retryMillisecondsMax = 60_000
    static let readinessMilliseconds = 250

    let schedule: BackupSchedule
    let backlog: ChangeBacklog
    /// The member as it was at the start of the turn's first step.
    let first: BackupMember
    /// The member at this step.
    private(set) var member: BackupMember
    var peers: PeerSettings
    var ledger = FileLedger()
    var changes = ChangeLane()
    var snapshots = SnapshotLane()
    var room = RoomState()
    var lag: LagMonitor
    var facts = LocationFacts()
    /// The effects that the current step has collected so far.
    var effects = BackupEffects()
    /// The term in which this member makes the continuous backups.
    private(set) var leadingTerm: Term?

    /// - Parameters:
    ///   - peersNote: The side file that `BackupEffects.peersNote` has written.
    ///   - lagNote: The side file that `BackupEffects.lagNote` has written.
    package init(
        _ schedule: BackupSchedule, _ member: BackupMember, backlog: ChangeBacklog, peersNote: BackupNote,
        lagNote: BackupNote
    ) {
        self.schedule = schedule
        self.backlog = backlog
        self.member = member
        first = member
        peers = PeerSettings(peersNote, member)
        lag = LagMonitor(schedule.isContinuous ? lagNote : .missing, member, schedule)
    }

    /// Takes the result of a lane's last action. A lane begins with `.woke`.
    package mutating func run(_ lane: BackupLane, after event: BackupEvent, _ member: BackupMember) -> BackupStep {
        self.member = member
        effects = BackupEffects()
        if schedule.isContinuous { noteRole() }
        if room.waitingBytes != nil { room.storeBytesAtRelief = max(room.storeBytesAtRelief, member.storeBytes) }

        if case .responded(let responses) = event {
            let rules = peers.knownRules(member)
            peers.note(responses, member)
            // The files that are left to remove were chosen by the old settings.
            if peers.knownRules(member) != rules, snapshots.round.pruning?.isThinning == false {
                snapshots.round.pruning?.queue = nil
            }
        }

        let action: BackupAction
        switch lane {
        case .changes:
            action = runChanges(after: event)
            changes.action = action
        case .snapshots:
            action = runSnapshots(after: event)
            snapshots.action = action
            // A round that is repeated at once continues the relief.
            if case .wait(let milliseconds) = action, milliseconds > 0 { endRelief() }
        }

        if let thinned = facts.thinned, member.milliseconds > thinned.expiryMilliseconds { facts.thinned = nil }
        effects.peersNote = peers.takeChangedNote()
        if leadingTerm != nil || lag.abandonedSince != nil { lag.note(since: status.lagStart(backlog), member) }
        effects.lagNote = lag.takeChangedNote(member)

        return BackupStep(action: action, effects: effects, status: status)
    }

    /// The chain that this member adds to as the leader.
    var activeLink: ChainLink? { changes.link?.term == leadingTerm ? changes.link : nil }

    var status: BackupStatus {
        var status = BackupStatus(facts: facts)
        let isLeading = leadingTerm != nil
        status.intervalSeconds = isLeading || !schedule.isContinuous ? schedule.rule.intervalSeconds : 0
        status.changesMilliseconds = isLeading ? schedule.changesMilliseconds : 0
        status.lastSuccessSeconds = snapshots.lastSuccessSeconds
        status.lastSuccessMilliseconds = snapshots.lastSuccessMilliseconds

        let link = activeLink
        let times = isLeading ? [lag.lossSince, link?.unreadSince, link?.unseenSince] : [lag.abandonedSince]
        status.lossSince = times.compactMap { $0 }.min()
        status.countsBacklog = link != nil
        status.notedSince = lag.notedSince

        status.facts.isFull = snapshots.hasTriedRoom && refusals.contains(where: \.isFull)
        return status
    }

    /// The current series of refused writes, for each lane that has one.
    var refusals: [RefusedWrites] { [activeLink?.refusal, snapshots.refusal].compactMap { $0 } }

    /// A new leader knows nothing of the location, so it lags until it has taken a chain over.
    private mutating func noteRole() {
        guard member.leadingTerm != leadingTerm else { return }

        leadingTerm = member.leadingTerm
        snapshots.refusal = nil
        guard leadingTerm != nil else { return }
        lag.beginLeading(member)
    }

    /// Returns why the member may not write a backup now; nil if it may.
    mutating func obstacle() -> Obstacle? {
        if member.lineage.history == nil { return .notReady }
        if member.isCorrupt { return .forbidden("the alarm CORRUPT applies to this member") }
        return judgeClearText()
    }

    /// Returns why the member may not write unencrypted backups; nil if it may, or if it encrypts. Also updates `facts`
    /// with the members that prevent it.
    mutating func judgeClearText() -> Obstacle? {
        if schedule.isEncrypted { return nil }

        let verdict = peers.verdictOnClearText(member)
        facts.withheldFor = verdict.encrypting.joined(separator: ", ")
        facts.unknownRecipients = verdict.unknown.joined(separator: ", ")

        if !verdict.encrypting.isEmpty {
            return .forbidden(
                "this member does not write unencrypted backups, because it lacks the --backup-recipient of "
                    + "\(facts.withheldFor): give all members the same recipients")
        }
        if !verdict.unknown.isEmpty {
            return .forbidden(
                "this member does not write unencrypted backups, because member/backup-peers cannot be read, and "
                    + "\(facts.unknownRecipients) may have a --backup-recipient")
        }

        return verdict.isDecided ? nil : .notReady
    }

    /// Picks the files that another branch of this member's history has written.
    func forked(among names: [BackupName]) -> [BackupName] {
        names.filter { name in
            // Another member of the cluster may be ahead of this one.
            let isLatest = member.others.isEmpty || name.member == member.id
            return name.history != nil && name.history == member.lineage.history
                && member.lineage.branch.contradicts(name, isLatest: isLatest)
        }
    }
}

/// A reason why a member may not write a backup now.
enum Obstacle {
    /// The member must wait a moment. This is not reported as a failure.
    case notReady
    case forbidden(String)
}

/// Writes that the location has refused in a row.
struct RefusedWrites: Sendable {
    var count = 0
    /// True if the location has said that it has no room. Some servers only say that access is denied.
    var isFull = false

    func repeated(by failure: BackupFailure) -> RefusedWrites {
        RefusedWrites(count: count + 1, isFull: failure.kind == .full)
    }
}
