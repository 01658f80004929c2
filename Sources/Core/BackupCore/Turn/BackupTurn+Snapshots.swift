import MartletPrimitives

/// The state of the lane that saves snapshots and prunes. Each wake-up begins a round: ask the other members, list the
/// location, make room if it has refused a write, save a snapshot if one is due, read it back, and only then prune.
///
/// The newest name at the location decides when the next snapshot is due, so restarts neither delay backups nor
/// displace old ones. A snapshot that cannot be read back stays, because it is not known to be bad.
struct SnapshotLane: Sendable {
    /// A snapshot that this process has written.
    struct Attempt {
        let receipt: BackupReceipt
        let startMilliseconds: Int
    }

    struct Round {
        /// Nil without continuous backups, where each member writes standalone snapshots.
        var chain: ChainID?
        var listedMilliseconds = 0
        /// True if the round has listed the whole location.
        var isListingWhole = false
        var leftovers: [String] = []
        var pruning: Pruning?
        var hasMadeRoom = false
        var hasRemoved = false
        /// True if the location has refused the round's snapshot.
        var isRefused = false
        var hasTriedVerifying = false
        /// The start of the round's own snapshot.
        var startMilliseconds: Int?
        /// The name of a snapshot that could not be shown to be encrypted for the current recipients.
        var unfit: String?
        /// Nil unless the other lane has asked this round to make room.
        var relief: ReliefStep?
        var reading = RoomReading.outdated

        var isSavingForRoom: Bool { if case .thin = relief { true } else { false } }
    }

    var action = BackupAction.end
    var round = Round()
    var inventory: Inventory?
    var unverified: [Attempt] = []
    var verified: Attempt?
    /// The name of a snapshot from another process that is encrypted for the current recipients.
    var fit: String?
    var refusal: RefusedWrites?
    /// True if the last pruning after a refusal found nothing to remove.
    var hasTriedRoom = false
    var lastSuccessSeconds = 0
    var lastSuccessMilliseconds: Int?
    var neighbours = Neighbours()
}

extension BackupTurn {
    mutating func runSnapshots(after event: BackupEvent) -> BackupAction {
        if member.isStopping { return endSnapshots(after: event) }

        switch (snapshots.action, event) {
        case (_, .woke):
            snapshots.round = SnapshotLane.Round(chain: activeLink?.chain)
            if room.waitingBytes != nil { snapshots.round.relief = .expire }
            if schedule.isContinuous, snapshots.round.chain == nil {
                return .wait(milliseconds: schedule.snapshotMilliseconds)
            }
            if member.lineage.history == nil { return .wait(milliseconds: Self.readinessMilliseconds) }
            return peers.question(member).map(BackupAction.ask) ?? beginInventory()
        case (.ask, _): return beginInventory()
        case (.list(let scope), .listed(let files)): noteInventory(files, scope)
        case (.measure, _): snapshots.round.reading = RoomReading(event)
        case (.identify(let name), _): noteIdentity(of: name, event)
        case (.remove(let text), _): noteRemoval(of: text, event)
        case (.checkRecipients(let name), .done): snapshots.fit = name.text
        case (.checkRecipients(let name), _): snapshots.round.unfit = name.text
        case (.openImage, .opened(let end)): return writeImage(at: end)
        case (.writeImage, .written(let receipt)):
            snapshots.refusal = nil
            snapshots.hasTriedRoom = false
            snapshots.round.reading = .outdated
            noteWritten(receipt)
            snapshots.inventory?.add(BackupFile(receipt.name, sizeBytes: receipt.sizeBytes))
            return .verify(receipt)
        case (.writeImage, .failed(let failure)): return noteRefused(failure)
        case (.verify, .done):
            noteVerified()
            // A former leader may have finished its own thinning while the snapshot was written.
            if snapshots.round.isSavingForRoom { return beginInventory(isWhole: true) }
        case (.verify(let receipt), .failed(let failure)):
            if let retry = noteUnverified(receipt, failure) { return retry }
        case (_, .failed(let failure)): return failSnapshot(failure.text)
        default: invariantFailed("a backup's result does not fit its action")
        }

        return continueRound()
    }

    /// A member that stops still removes the snapshots that a verified one has replaced.
    private mutating func endSnapshots(after event: BackupEvent) -> BackupAction {
        switch (snapshots.action, event) {
        case (.verify, .done): noteVerified()
        case (.list, .listed): break
        case (.identify(let name), _): noteIdentity(of: name, event)
        case (.remove(let text), _): noteRemoval(of: text, event)
        default: return .end
        }
        return continuePruning() ?? .end
    }

    /// Returns the first action that the round still has to do, or the wait for the next round.
    private mutating func continueRound() -> BackupAction {
        if let text = snapshots.round.leftovers.first { return .remove(text) }
        if let action = continuePruning() { return action }

        if !refusals.isEmpty, !snapshots.round.hasMadeRoom {
            snapshots.round.hasMadeRoom = true
            snapshots.round.hasRemoved = false
            snapshots.round.pruning = Pruning(newest: nil)
            if let action = continuePruning() { return action }
        }

        if snapshots.round.isRefused {
            return snapshots.round.hasRemoved ? .wait(milliseconds: 0) : waitForSnapshot(Self.retryMillisecondsMax)
        }
        if let start = snapshots.round.startMilliseconds {
            if let action = continueRelief() { return action }
            return waitForSnapshot(schedule.snapshotMilliseconds - (member.milliseconds - start))
        }

        if let attempt = snapshots.unverified.last, !snapshots.round.hasTriedVerifying {
            snapshots.round.hasTriedVerifying = true
            return .verify(attempt.receipt)
        }

        // The other lane ends the wait when it has a chain again.
        guard snapshots.round.chain == activeLink?.chain else { return waitForSnapshot(.max) }
        return continueRelief() ?? waitIfNotDue() ?? openImage()
    }

    private func waitForSnapshot(_ milliseconds: Int) -> BackupAction {
        let longest = min(schedule.snapshotMilliseconds, refusals.isEmpty ? .max : Self.retryMillisecondsMax)
        return .wait(milliseconds: max(1, min(milliseconds, longest)))
    }

    private mutating func failSnapshot(_ text: String) -> BackupAction {
        effects.notices.append(.snapshotFailed(text))
        return waitForSnapshot(Self.retryMillisecondsMax)
    }

    // MARK: The schedule

    /// Returns a wait, or the check of the newest snapshot's recipients. Returns nil if a snapshot is due.
    private mutating func waitIfNotDue() -> BackupAction? {
        let chain = snapshots.round.chain
        if activeLink?.hasSnapshot == false { return nil }

        let own = (snapshots.inventory?.files ?? []).filter { isOwnSoundSnapshot($0, in: chain) }.map(\.name)
        let verified = snapshots.verified.flatMap { own.contains($0.receipt.name) ? $0 : nil }

        guard var newest = own.max(by: BackupName.precedes) else {
            if chain == nil, snapshots.verified.take() != nil {
                snapshots.lastSuccessSeconds = 0
                snapshots.lastSuccessMilliseconds = nil
                effects.notices.append(.lostSnapshots)
            }
            return nil
        }

        // The age is negative if the snapshot's time is in the future.
        var ageMilliseconds = (member.seconds - newest.end.seconds) * 1000
        if let verified, verified.receipt.name.end.entry == newest.end.entry {
            // The monotonic clock knows the age of what this process wrote.
            newest = verified.receipt.name
            ageMilliseconds = member.milliseconds - verified.startMilliseconds
        } else if newest.isEncrypted != schedule.isEncrypted || snapshots.round.unfit == newest.text {
            return nil
        } else if newest.isEncrypted, snapshots.fit != newest.text {
            return .checkRecipients(newest)
        }

        let isUnchanged = chain != nil && newest.end.entry == backlog.last
        snapshots.lastSuccessSeconds = isUnchanged ? member.seconds : newest.end.seconds
        if isUnchanged { ageMilliseconds = 0 }
        snapshots.lastSuccessMilliseconds = member.milliseconds - ageMilliseconds
        guard (0..<schedule.snapshotMilliseconds).contains(ageMilliseconds) else { return nil }

        // A refused snapshot is no longer wanted.
        snapshots.refusal = nil
        return waitForSnapshot(schedule.snapshotMilliseconds - ageMilliseconds)
    }

    /// True for a snapshot that counts for the schedule: one of this chain, or without a chain one of this member.
    private func isOwnSoundSnapshot(_ file: BackupFile, in chain: ChainID?) -> Bool {
        let name = file.name
        guard name.kind == .snapshot, name.history == member.lineage.history, name.chain == chain else { return false }
        guard chain != nil || name.member == member.id, member.lineage.branch.contains(name) else { return false }

        return ledger.isSound(file) && !snapshots.unverified.contains { $0.receipt.name == name }
    }

    // MARK: Saving

    mutating func openImage() -> BackupAction {
        if let obstacle = obstacle() { return waitForSnapshot(after: obstacle) }
        if needsMeasuring(snapshots.round.reading) { return .measure }
        if let failure = refusalOfSnapshot() { return noteRefused(failure) }

        snapshots.round.startMilliseconds = member.milliseconds
        return .openImage
    }

    private mutating func waitForSnapshot(after obstacle: Obstacle) -> BackupAction {
        guard case .forbidden(let text) = obstacle else { return .wait(milliseconds: Self.readinessMilliseconds) }
        return failSnapshot(text)
    }

    private mutating func writeImage(at end: BackupMoment) -> BackupAction {
        // The alarm CORRUPT may have been raised while the store persisted its entries.
        if let obstacle = obstacle() { return waitForSnapshot(after: obstacle) }
        guard let history = member.lineage.history else { invariantFailed("a snapshot needs a history") }

        guard let chain = snapshots.round.chain else {
            let name = BackupName(member: member.id, history: history, end: end, isEncrypted: schedule.isEncrypted)
            // The same state in the same second has the same name, and a bad upload would replace the verified one.
            return name == snapshots.verified?.receipt.name ? waitForSnapshot(1000) : .writeImage(as: name)
        }

        return .writeImage(
            as: BackupName(.snapshot, of: chain, first: end.index, end: end, isEncrypted: schedule.isEncrypted))
    }

    private mutating func noteWritten(_ receipt: BackupReceipt) {
        let start = snapshots.round.startMilliseconds ?? member.milliseconds
        snapshots.unverified.removeAll { $0.receipt.name == receipt.name }
        snapshots.unverified.append(SnapshotLane.Attempt(receipt: receipt, startMilliseconds: start))
        ledger.note(receipt, member)
    }

    private mutating func noteRefused(_ failure: BackupFailure) -> BackupAction {
        effects.notices.append(.snapshotFailed(failure.text))
        // Only a listing may put the file into the inventory: one that does not exist would displace an older snapshot.
        if let receipt = failure.receipt { noteWritten(receipt) }

        snapshots.refusal = (snapshots.refusal ?? RefusedWrites()).repeated(by: failure)
        snapshots.round.isRefused = true
        snapshots.round.hasMadeRoom = false
        return beginInventory()
    }

    private mutating func noteVerified() {
        guard let attempt = snapshots.unverified.last else { invariantFailed("only an attempt is verified") }
        let name = attempt.receipt.name

        let sinceLastMilliseconds = snapshots.verified.map { attempt.startMilliseconds - $0.startMilliseconds } ?? .max
        let isEarly = sinceLastMilliseconds < schedule.snapshotMilliseconds * 9 / 10
        if isEarly || snapshots.round.isSavingForRoom { room.extras.insert(name.text) }
        if let held = room.heldChain, held == name.chain, !room.basedChains.contains(held) { room.newBase = name }
        noteSizes()

        // The location is readable again, so the earlier attempts count like the snapshots of another process.
        snapshots.unverified = []
        snapshots.verified = attempt
        snapshots.lastSuccessSeconds = name.end.seconds
        snapshots.lastSuccessMilliseconds = attempt.startMilliseconds
        snapshots.round.pruning = Pruning(newest: name)
        effects.notices.append(.saved(attempt.receipt, milliseconds: member.milliseconds - attempt.startMilliseconds))

        guard let link = activeLink, link.chain == name.chain else { return }
        // A snapshot from an earlier term of this member may be older than the chain's damage.
        guard link.hasSnapshot || name.end.entry.term >= link.term else { return }
        changes.link?.hasSnapshot = true
        changes.link?.audit.noteWritten(name)

        // The incremental files since the snapshot may have been lost meanwhile, so only an audit ends the lag.
        if !link.hasSnapshot {
            changes.link?.audit.isDue = true
            effects.wakesOtherLane = true
        }
    }

    /// Handles a failed read-back. Returns nil if the round continues with a new snapshot, because an access key
    /// without the right to read must not stop the backups.
    private mutating func noteUnverified(_ receipt: BackupReceipt, _ failure: BackupFailure) -> BackupAction? {
        guard let attempt = snapshots.unverified.last else { invariantFailed("only an attempt is verified") }
        if failure.kind == .mismatch {
            snapshots.unverified.removeLast()
            ledger.noteBad(receipt.name, member)
            return failSnapshot(failure.text)
        }

        let isOutdated =
            member.milliseconds - attempt.startMilliseconds >= schedule.snapshotMilliseconds
            || receipt.name.chain != snapshots.round.chain
        let isFromEarlierRound = snapshots.round.startMilliseconds == nil
        return isFromEarlierRound && isOutdated ? nil : failSnapshot(failure.text)
    }
}
