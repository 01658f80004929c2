import MartletPrimitives

/// A leader's progress on the chain that it adds to.
struct ChainLink: Sendable {
    let chain: ChainID
    /// The term in which this member took the chain over.
    let term: Term
    /// The last entry at the location.
    var sent: LogIndex
    /// True once the chain is known to have a snapshot that its incremental files continue.
    var hasSnapshot: Bool
    /// The batches of an incremental file whose write is not confirmed. A retry sends them under the same name.
    var pending: [ChangeBatch]?
    var refusal: RefusedWrites?
    /// The incremental files that were written and could not be read back yet. They are not sent again.
    var unread: [BackupReceipt] = []
    /// The time of the oldest change that is not known to be at the location, if the backlog does not show it.
    var unreadSince: Int?
    /// Set while the location cannot be listed.
    var unseenSince: Int?
    var audit: AuditState
}

/// The state of the lane that sends the changes. Each wake-up begins a round: ask the other members, check the
/// location, send, take a chain over if there is none, and read back what could not be read before.
struct ChangeLane: Sendable {
    enum Listing { case takeover(Term), probe, audit, review }

    var action = BackupAction.end
    /// The purpose of the listing that is under way.
    var listing = Listing.probe
    var link: ChainLink?
    /// The chain that this member has given up, until it begins the next.
    var broken: ChainID?
    /// The round sends no entry after this one, so that it ends under a steady load.
    var roundEnd = LogIndex.zero
    var isLastRound = false
    var reading = RoomReading.outdated
    var loggedMilliseconds: Int?
}

extension BackupTurn {
    /// A follower keeps its entries for this many intervals, and for at least `keptMillisecondsMin`.
    private static let keptIntervals = 6
    private static let keptMillisecondsMin = 60_000
    private static let logMillisecondsMin = 60_000
    private static let unreadCountMax = 10_000

    mutating func runChanges(after event: BackupEvent) -> BackupAction {
        switch (changes.action, event) {
        case (_, .woke):
            changes.isLastRound = member.isStopping
            changes.reading = .outdated
            changes.roundEnd = backlog.last.index
            let needsPeerSettings = leadingTerm == nil || !schedule.isEncrypted
            if needsPeerSettings, let others = peers.question(member) { return .ask(others) }
            return beginRound()

        case (.ask, _): return beginRound()

        case (.measure, _):
            changes.reading = RoomReading(event)
            return sendNext()

        case (.list, _):
            guard case .takeover(let term) = changes.listing else { return finishCheck(event) ?? sendNext() }
            if case .failed(let failure) = event { return failRound(failure.text) }
            // A later leader may have added to the chain during the listing.
            guard case .listed(let files) = event, term == leadingTerm else { return endRound() }
            takeOver(among: files, term: term)
            return sendNext()

        case (.send, .written(let receipt)):
            // The location takes writes again, so a snapshot that it has refused need not wait for its next attempt.
            effects.wakesOtherLane = changes.link?.refusal != nil
            changes.link?.refusal = nil
            if snapshots.refusal == nil { snapshots.hasTriedRoom = false }
            ledger.note(receipt, member)
            noteSize(ofSent: receipt)
            guard changes.link?.unread.isEmpty == false else { return .verify(receipt) }
            return noteSent(receipt, isRead: false)

        case (.send, .failed(let failure)): return noteRefusedChanges(failure)

        case (.verify(let receipt), _):
            return changes.link?.pending == nil ? finishReadBack(event) : finishVerifying(receipt, event)

        default: invariantFailed("a backup's result does not fit its action")
        }
    }

    // MARK: The round

    private mutating func beginRound() -> BackupAction {
        guard !changes.isLastRound, let check = beginCheck() else { return sendNext() }
        return check
    }

    private mutating func sendNext() -> BackupAction {
        skipToNewBase()
        guard let link = changes.link else { return finishSending() }

        // A round without changes measures too, because other files may have taken the room.
        let hasChanges = link.sent < changes.roundEnd
        if needsMeasuring(changes.reading), hasChanges || !changes.isLastRound { return .measure }
        guard hasChanges else {
            if awaitsRelief(beforeWriting: 0) { return endRound() }
            return finishSending()
        }
        if let obstacle = obstacle() { return wait(for: obstacle) }

        // A relief may supersede entries that the backlog has dropped.
        if isAwaitingRelief { return endRound() }
        guard let batches = link.pending ?? backlog.nextBatches(after: link.sent, through: link.term) else {
            giveUp("the backlog of changes has overflowed")
            return finishSending()
        }
        if batches.isEmpty { return finishSending() }

        let bytes = batches.reduce(0) { $0 + $1.footprintBytes }
        if link.pending == nil { room.bytesSinceRelief += bytes }
        changes.link?.pending = batches
        if awaitsRelief(beforeWriting: bytes) { return endRound() }
        if awaitsFirstSnapshot(of: link, beforeWriting: bytes) { return endRound() }
        if let failure = refusalOfChanges(bytes: bytes) { return noteRefusedChanges(failure) }

        let isLastFile = batches.contains { $0.end.index >= changes.roundEnd }
        if !isLastFile { changes.reading = .outdated }
        return .send(batches, as: BackupName(of: batches, in: link.chain, isEncrypted: schedule.isEncrypted))
    }

    private mutating func noteRefusedChanges(_ failure: BackupFailure) -> BackupAction {
        let refusal = (changes.link?.refusal ?? RefusedWrites()).repeated(by: failure)
        changes.link?.refusal = refusal
        // The snapshot lane makes room. After the second refusal it repeats its attempts without a wake-up.
        if refusal.count <= 2 { effects.wakesOtherLane = true }
        return failRound(failure.text)
    }

    private mutating func finishSending() -> BackupAction {
        // A former leader drops its chain only after sending its last entries, because the next leader may have started
        // too recently to have them.
        changes.link = activeLink
        if changes.isLastRound { return .end }
        guard let leadingTerm else { return follow() }

        guard changes.link == nil else { return readBackNext() }
        if let obstacle = obstacle() { return wait(for: obstacle) }
        changes.listing = .takeover(leadingTerm)
        return .list(.all)
    }

    /// Finishes the round of a member that does not lead: it adopts the leader's lag and trims its own backlog.
    private mutating func follow() -> BackupAction {
        changes.broken = nil
        _ = judgeClearText()

        // Without another leader, nobody has sent the entries.
        guard member.leader != .none, member.leader != member.id else { return endRound() }
        if let response = peers.response(of: member.leader) { lag.follow(response) }

        guard lag.abandonedSince == nil else {
            return failRound(
                "the leader \(member.leader) has no --backup-changes-interval: give all members the same backup flags")
        }

        let keptMilliseconds = max(Self.keptMillisecondsMin, Self.keptIntervals * schedule.changesMilliseconds)
        backlog.forget(before: member.milliseconds - keptMilliseconds)
        return endRound()
    }

    private mutating func endRound(within milliseconds: Int = .max) -> BackupAction {
        // The entries of an earlier term get one attempt only. A member that leads again starts its takeover at once.
        let hasLinkOfEarlierTerm = changes.link != nil && activeLink == nil
        if hasLinkOfEarlierTerm, leadingTerm != nil, !changes.isLastRound {
            changes.link = nil
            return .wait(milliseconds: 0)
        }

        changes.link = activeLink
        return changes.isLastRound ? .end : .wait(milliseconds: min(schedule.changesMilliseconds, milliseconds))
    }

    private mutating func failRound(_ text: String) -> BackupAction {
        reportFailure(text)
        return endRound(within: Self.retryMillisecondsMax)
    }

    private mutating func wait(for obstacle: Obstacle) -> BackupAction {
        guard case .forbidden(let text) = obstacle else { return endRound(within: Self.readinessMilliseconds) }
        return failRound(text)
    }

    mutating func reportFailure(_ text: String) {
        let isLogged = changes.loggedMilliseconds.map { member.milliseconds - $0 >= Self.logMillisecondsMin } ?? true
        if isLogged { changes.loggedMilliseconds = member.milliseconds }
        effects.notices.append(.changesFailed(text, isLogged: isLogged))
    }

    // MARK: Chains

    /// Resumes one of the listed chains, or begins a new one.
    private mutating func takeOver(among files: [BackupFile], term: Term) {
        guard let history = member.lineage.history else { invariantFailed("a chain needs a history") }

        ledger.learn(files, member)
        room.unlistedSizes = []
        room.reliefLimit = nil
        noteSizes(among: files)

        let names = files.filter(ledger.isSound).map(\.name)
        let chains = BackupChain.group(names)
        let resumption = ChainResumption(
            among: chains, history: history, broken: changes.broken,
            isForked: { member.lineage.branch.contradicts($0) }, continues: backlog.continues)

        var link: ChainLink
        let audit = AuditState(otherNames: files.count, at: member.milliseconds)
        switch resumption {
        case .resume(let id, let sent, let hasSnapshot):
            link = ChainLink(chain: id, term: term, sent: sent, hasSnapshot: hasSnapshot, audit: audit)
            link.hasSnapshot = hasSnapshot && !lag.isInherited && link.audit.pass(names, of: id, sent: sent)
            effects.notices.append(.resumedChain(id, sent))
        case .begin(let id):
            link = ChainLink(chain: id, term: term, sent: backlog.last.index, hasSnapshot: false, audit: audit)
            effects.notices.append(.beganChain(id, link.sent))
        }
        backlog.forget(through: link.sent)

        if link.hasSnapshot {
            lag.endLoss()
            // The backlog has the times at which this member applied the entries, which may be long after they were
            // made.
            link.unreadSince = lossStart(among: names)
        } else if let since = lossStart(among: names) {
            lag.beginLoss(since: since)
        }

        changes.link = link
        changes.broken = nil
        changes.reading = .outdated
        changes.roundEnd = backlog.last.index
        snapshots.inventory = nil
        effects.wakesOtherLane = true
    }

    /// The time of the newest state of this member's branch that the files restore; nil if that state is up to date.
    func lossStart(among names: [BackupName]) -> Int? {
        let own = names.filter { $0.history == member.lineage.history && member.lineage.branch.contains($0) }
        let index = BackupChain.group(own).flatMap(\.spans).map(\.end.index).max()

        // A member that is cut off goes on saving an old state, so a later time says nothing.
        guard let last = own.map(\.end).filter({ $0.index == index }).min(by: BackupMoment.precedes) else {
            return first.milliseconds
        }
        return last.revision < member.revision ? member.milliseconds(at: last.seconds) : nil
    }

    /// Leaves the current chain, so that the next takeover begins a new one.
    mutating func giveUp(_ reason: String, since: Int? = nil) {
        effects.notices.append(.leftChain(reason: reason))
        if leadingTerm != nil {
            lag.beginLoss(since: min(since ?? member.milliseconds, status.lagStart(backlog) ?? member.milliseconds))
        }

        changes.broken = changes.link?.chain
        changes.link = nil
    }

    // MARK: Reading back

    private mutating func finishVerifying(_ receipt: BackupReceipt, _ event: BackupEvent) -> BackupAction {
        guard case .failed(let failure) = event else { return noteSent(receipt, isRead: true) }
        guard failure.kind == .mismatch else {
            reportFailure(failure.text)
            return noteSent(receipt, isRead: false)
        }

        ledger.noteBad(receipt.name, member)
        return failRound(failure.text)
    }

    private mutating func noteSent(_ receipt: BackupReceipt, isRead: Bool) -> BackupAction {
        guard var link = changes.link.take() else { invariantFailed("an incremental file belongs to a chain") }

        if isRead {
            link.unreadSince = nil
        } else {
            link.unreadSince = link.unreadSince ?? backlog.oldestMilliseconds ?? member.milliseconds
            link.unread.append(receipt)
        }

        link.pending = nil
        link.sent = receipt.name.end.index
        link.audit.noteWritten(receipt.name)
        backlog.forget(through: link.sent)
        changes.link = link

        if link.unread.count > Self.unreadCountMax { giveUp("too many incremental files cannot be read back") }
        return sendNext()
    }

    /// Verifies the incremental files that could not be read at first.
    private mutating func readBackNext() -> BackupAction {
        guard var link = changes.link, !link.unread.isEmpty, !member.isStopping else { return endRound() }

        // Retention may remove the incremental files that a verified snapshot supersedes.
        if let snapshot = snapshots.verified?.receipt.name, snapshot.chain == link.chain {
            link.unread.removeAll { $0.name.end.index <= snapshot.end.index }
        }
        if link.unread.isEmpty { link.unreadSince = nil }
        changes.link = link

        return link.unread.first.map(BackupAction.verify) ?? endRound()
    }

    private mutating func finishReadBack(_ event: BackupEvent) -> BackupAction {
        if case .failed(let failure) = event {
            guard failure.kind == .mismatch else { return failRound(failure.text) }
            if let name = changes.link?.unread.first?.name { ledger.noteBad(name, member) }
            giveUp("the backup location has stored a file wrongly")
            return finishSending()
        }

        changes.link?.unread.removeFirst()
        if changes.link?.unread.isEmpty == true { changes.link?.unreadSince = nil }
        return readBackNext()
    }
}
