import MartletPrimitives

/// What a leader has seen of its chain, and when. `AuditPace` explains probes and audits.
struct AuditState: Sendable {
    /// The next audit needs no file that begins before this entry; see `ChainAudit.sound`.
    private(set) var start = LogIndex.zero
    /// The number of names that an audit lists.
    private(set) var nameCount = 0
    /// The number of names at the whole location. Any listing of a directory has to read them all.
    var otherNames: Int
    /// The chain's last file.
    private(set) var newest: BackupName?
    /// The last file at the time of the last check. If the location was swapped since, it lacks this one.
    private(set) var anchor: BackupName?
    private(set) var probedMilliseconds: Int
    var auditedMilliseconds: Int
    /// True if the next round must audit, whatever the pace.
    var isDue = false
    let takeoverMilliseconds: Int

    init(otherNames: Int, at milliseconds: Int) {
        self.otherNames = otherNames
        probedMilliseconds = milliseconds
        auditedMilliseconds = milliseconds
        takeoverMilliseconds = milliseconds
    }

    /// The files that a probe must find.
    var probed: [BackupName] { (anchor == newest ? [newest] : [anchor, newest]).compactMap { $0 } }

    mutating func noteWritten(_ name: BackupName) {
        nameCount += 1
        if name.kind == .changes || newest == nil { newest = name }
        anchor = anchor ?? name
    }

    mutating func noteProbed(at milliseconds: Int) {
        probedMilliseconds = milliseconds
        anchor = newest
    }

    /// Returns whether the files restore all that was sent. If so, records which of them the next checks need.
    mutating func pass(_ names: [BackupName], of chain: ChainID, sent: LogIndex) -> Bool {
        let own = names.filter { $0.chain == chain }
        guard case .sound(let from) = ChainAudit(own, sent: sent) else { return false }

        let needed = own.filter { $0.first >= from }
        start = from
        nameCount = needed.count
        newest = needed.max(by: BackupName.precedes)
        anchor = newest
        return true
    }
}

extension BackupTurn {
    /// A former leader writes its last files after the takeover. In a directory they count for the room, so a listing
    /// from the first interval is repeated.
    func mayMissFormerLeader(listedAt milliseconds: Int) -> Bool {
        guard let link = activeLink, !schedule.isBucket, !member.others.isEmpty else { return false }
        return milliseconds - link.audit.takeoverMilliseconds < schedule.changesMilliseconds
    }

    /// Returns the listing of a probe or an audit; nil if none is due.
    mutating func beginCheck() -> BackupAction? {
        guard let link = activeLink else { return nil }
        if mayMissFormerLeader(listedAt: link.audit.auditedMilliseconds) {
            changes.listing = link.hasSnapshot ? .audit : .review
            return .list(.all)
        }
        if link.audit.isDue { return beginAudit(link) }

        let pace = AuditPace(schedule)
        let nameCount: Int
        if link.hasSnapshot {
            nameCount = link.audit.nameCount + (schedule.isBucket ? 0 : link.audit.otherNames)
        } else {
            // A review lists the whole location, and so counts its names anew each time.
            nameCount = link.audit.otherNames
        }

        if member.milliseconds - link.audit.auditedMilliseconds >= pace.auditMilliseconds(names: nameCount) {
            if link.hasSnapshot { return beginAudit(link) }
            // Until the chain has a snapshot, a restore rests on older files, and the lag grows if those are lost.
            changes.listing = .review
            return .list(.all)
        }

        guard link.hasSnapshot else { return nil }
        let pause = pace.probeMilliseconds(hasChanges: link.sent < changes.roundEnd)
        guard member.milliseconds - link.audit.probedMilliseconds >= pause else { return nil }
        guard let from = link.audit.probed.map(\.first).min() else { return beginAudit(link) }

        changes.listing = .probe
        // One request to a bucket shows both files, and those of a clone too.
        return .list(schedule.isBucket ? .chain(link.chain, from: from) : .files(link.audit.probed))
    }

    private mutating func beginAudit(_ link: ChainLink) -> BackupAction {
        changes.listing = .audit
        return .list(.chain(link.chain, from: link.audit.start))
    }

    /// Gives the chain up if the location no longer has what was sent, or if a clone has resumed the chain too. Returns
    /// an audit if a probe has left a doubt.
    mutating func finishCheck(_ event: BackupEvent) -> BackupAction? {
        guard var link = changes.link else { invariantFailed("a check belongs to a chain") }
        guard case .listed(let files) = event else {
            changes.link?.unseenSince = link.audit.probedMilliseconds
            if case .failed(let failure) = event { reportFailure(failure.text) }
            return nil
        }

        if case .review = changes.listing {
            finishReview(of: files, link)
            return nil
        }

        var present = files.filter { !$0.isPart && $0.name.chain == link.chain }
        if case .list(.all) = changes.action {
            noteIncrementalSizes(among: files)
            present.removeAll { $0.name.first < link.audit.start }
        }

        if let other = forked(among: present.map(\.name)).max(by: BackupName.precedes) {
            giveUp("a clone of this cluster writes to the same chain")
            // Both clusters may leave the chain at the same moment. One skips a number, so that they do not meet again.
            if link.term > other.end.entry.term {
                changes.broken = ChainID(number: link.chain.number + 1, history: link.chain.history)
            }
            return nil
        }

        ledger.learn(present, member)
        // A file that is ahead of this member may be a clone's, which does not restore this member's state.
        let sound = present.filter(ledger.isSound).map(\.name).filter(member.lineage.branch.contains)
        if case .probe = changes.listing {
            // Retention may have removed a probed file, so only an audit can tell whether a backup is lost.
            guard link.audit.probed.allSatisfy(sound.contains) else { return beginAudit(link) }
        } else if link.audit.pass(sound, of: link.chain, sent: link.sent) {
            link.audit.auditedMilliseconds = member.milliseconds
            link.audit.isDue = false
            // An audit that began in an earlier term says nothing about the lag of this one.
            if link.term == leadingTerm { lag.endLoss() }
        } else {
            giveUp("the backup location has lost backups", since: link.audit.auditedMilliseconds)
            return nil
        }

        link.audit.noteProbed(at: member.milliseconds)
        link.unseenSince = nil
        changes.link = link
        return nil
    }

    /// Updates the lag from a listing of the whole location, which replaces the audit while the chain has no snapshot.
    private mutating func finishReview(of files: [BackupFile], _ link: ChainLink) {
        ledger.learn(files, member)
        noteIncrementalSizes(among: files)
        if !link.hasSnapshot, let since = lossStart(among: files.filter(ledger.isSound).map(\.name)) {
            lag.beginLoss(since: since)
        }

        changes.link?.audit.auditedMilliseconds = member.milliseconds
        changes.link?.audit.otherNames = files.count
        changes.link?.unseenSince = nil
    }
}
