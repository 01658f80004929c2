import MartletPrimitives

/// What the two lanes share about the room in a directory.
///
/// The lane of the changes measures the disk before each file. If `RoomBudget` names a limit, it asks for a *relief*,
/// and sends nothing until that is over, so that the room for a snapshot stays free. A relief is a round of the
/// snapshot lane. It removes the expired files, saves and verifies a snapshot, and then removes what `Thinning`
/// chooses.
struct RoomState: Sendable {
    /// The size of the file that waits for a relief; nil unless a relief is requested or under way.
    var waitingBytes: Int?
    /// The limit for which the last relief was requested; nil if no limit was in danger since, or if incremental files
    /// were thinned since.
    var reliefLimit: RoomLimit?
    /// The end of the last relief; nil if files have expired since.
    var reliefMilliseconds: Int?
    var bytesSinceRelief = 0
    /// The store's largest size during the last relief. A compaction may end while its snapshot is being written.
    var storeBytesAtRelief = 0
    var history = HistorySizes()
    /// The sizes of the incremental files that were written since the last listing began.
    var unlistedSizes: [Int] = []
    /// The chains that have a snapshot at the location.
    var basedChains: Set<ChainID> = []
    /// A chain whose changes have waited for its first snapshot.
    var heldChain: ChainID?
    /// True if the last thinning could not remove a file. A snapshot would then only take more room.
    var isRemovalRefused = false
    /// The size of the newest snapshot; nil if there is none.
    var snapshotBytes: Int?
    /// The size of the incremental files after that snapshot.
    var bytesSinceSnapshot = 0
    /// See `Thinning.extras`.
    var extras: Set<String> = []
    /// A snapshot before which all incremental files of its chain are gone.
    var newBase: BackupName?
}

/// The next step of a relief.
enum ReliefStep: Sendable {
    case expire, fitSnapshot, save
    case thin(RoomLimit)
    case done
}

/// A lane's last measurement of the disk.
enum RoomReading: Sendable {
    case outdated
    /// The location does not tell its free space.
    case unknown
    case known(LocationRoom)

    init(_ event: BackupEvent) {
        self = if case .measured(let room?) = event { .known(room) } else { .unknown }
    }
}

extension BackupTurn {
    /// A relief that has not helped is repeated this often. Each lists the whole directory.
    private static let reliefPauseMilliseconds = 120_000

    private var nextSnapshotSize: SnapshotSize {
        guard let lastBytes = room.snapshotBytes else {
            return SnapshotSize(lowBytes: member.storeBytes, highBytes: member.storeBytes)
        }

        var highBytes = member.storeBytes
        let hasAllChanges = activeLink?.hasSnapshot == true && snapshots.refusal == nil
        if hasAllChanges { highBytes = min(highBytes, lastBytes + room.bytesSinceSnapshot + backlog.bytes) }
        return SnapshotSize(lowBytes: min(lastBytes, highBytes), highBytes: highBytes)
    }

    func needsMeasuring(_ reading: RoomReading) -> Bool {
        guard case .outdated = reading else { return false }
        return !schedule.isBucket
    }

    // MARK: The lane of the changes

    var isAwaitingRelief: Bool { room.waitingBytes != nil && activeLink != nil && !changes.isLastRound }

    /// Asks for a relief if one is due before a file of this size is written. Returns true if the lane must wait.
    mutating func awaitsRelief(beforeWriting bytes: Int) -> Bool {
        if isAwaitingRelief { return true }
        guard activeLink != nil, !changes.isLastRound, case .known(let disk) = changes.reading else { return false }

        let size = nextSnapshotSize
        let limit = RoomBudget(disk, room.history, size: size, waitingBytes: bytes).limit
        let isNew = limit != room.reliefLimit
        room.reliefLimit = limit
        guard limit != nil else { return false }

        let isRecent = room.reliefMilliseconds.map { member.milliseconds - $0 < Self.reliefPauseMilliseconds } ?? false
        let hasGrown = room.bytesSinceRelief >= size.worthwhileBytes
        let isNewlyRefused = room.bytesSinceRelief > 0 && refusalOfChanges(bytes: bytes) != nil
        let wasCompacted = member.storeBytes < room.storeBytesAtRelief / 4 * 3
        guard isNew || !isRecent || hasGrown || isNewlyRefused || wasCompacted else { return false }

        room.waitingBytes = bytes
        room.storeBytesAtRelief = member.storeBytes
        effects.wakesOtherLane = true
        return true
    }

    /// Returns true if the file would take the room of its chain's first snapshot, without which it restores nothing.
    mutating func awaitsFirstSnapshot(of link: ChainLink, beforeWriting bytes: Int) -> Bool {
        guard !link.hasSnapshot, !room.basedChains.contains(link.chain) else { return false }
        guard let budget = compactedBudget(writing: bytes), budget.leftBytes < budget.disk.floorBytes else {
            return false
        }

        room.heldChain = link.chain
        return true
    }

    /// Returns why an incremental file of this size may not be written; nil if it may.
    func refusalOfChanges(bytes: Int) -> BackupFailure? {
        guard let budget = compactedBudget(writing: bytes), budget.isLarge, budget.isWorthwhile else { return nil }

        let disk = budget.disk
        if disk.endangersPods(writing: bytes, isUrgent: false) { return disk.refusal }
        guard budget.leftBytes < disk.floorBytes else { return nil }
        return BackupFailure(.full, "the last free space of the backup location is kept for a snapshot")
    }

    /// If the store's history makes a snapshot too large, the next compaction must still find room for one.
    private func compactedBudget(writing bytes: Int) -> RoomBudget? {
        guard case .known(let disk) = changes.reading else { return nil }

        let size = nextSnapshotSize.limited(to: member.storeBytes - member.historyBytes)
        return RoomBudget(disk, room.history, size: size, waitingBytes: bytes)
    }

    mutating func noteSize(ofSent receipt: BackupReceipt) {
        room.bytesSinceSnapshot += receipt.sizeBytes
        room.history.incremental.append(receipt.sizeBytes)
        room.unlistedSizes.append(receipt.sizeBytes)

        // The round's last file is not followed by a measurement. Its blocks must not count as free and as removable.
        guard case .known(var disk) = changes.reading else { return }
        disk.freeBytes = max(0, disk.freeBytes - disk.wholeBlocks(receipt.sizeBytes))
        changes.reading = .known(disk)
    }

    /// Takes this lane's listing of the whole location. A former leader may have added files since the inventory.
    mutating func noteIncrementalSizes(among listed: [BackupFile]) {
        let files = listed.filter { $0.name.kind == .changes && isOwn($0) }
        room.history.incremental = files.compactMap(\.sizeBytes)

        guard let inventory = snapshots.inventory else { return }
        let known = Set(inventory.files.map(\.text))
        room.unlistedSizes = files.filter { !known.contains($0.text) }.compactMap(\.sizeBytes)
    }

    /// Leaves out the unsent entries that a snapshot has superseded. No restore could reach their files, and a reader
    /// would take the hole before them for damage.
    mutating func skipToNewBase() {
        guard let base = room.newBase.take(), let link = changes.link else { return }
        guard link.chain == base.chain, link.sent < base.end.index else { return }

        changes.link?.sent = base.end.index
        changes.link?.pending = nil
        changes.link?.refusal = nil
        changes.link?.audit.isDue = true
        backlog.forget(through: base.end.index)
    }

    // MARK: The lane of the snapshots

    /// Updates the sizes from a listing, or else from the inventory.
    mutating func noteSizes(among listed: [BackupFile]? = nil) {
        guard let known = listed ?? snapshots.inventory?.files else { return }

        let files = known.filter(isOwn)
        let saved = files.filter { $0.name.kind == .snapshot }
        let newest = saved.max { BackupName.precedes($0.name, $1.name) }
        let later = files.filter { $0.name.end.index > newest?.name.end.index ?? .zero }

        room.snapshotBytes = newest?.sizeBytes
        room.bytesSinceSnapshot = (later.compactMap(\.sizeBytes) + room.unlistedSizes).reduce(0, +)
        room.basedChains = Set(saved.compactMap(\.name.chain))
        room.extras.formIntersection(saved.map(\.text))

        let all = Thinning(
            files: files, snapshots: saved.map(\.name).sorted(by: BackupName.precedes), needed: [],
            extras: room.extras, intervalSeconds: schedule.rule.intervalSeconds)
        room.history = all.sizes
        room.history.incremental += room.unlistedSizes
    }

    /// Returns why the round's snapshot may not be written; nil if it may.
    func refusalOfSnapshot() -> BackupFailure? {
        guard case .known(let disk) = snapshots.round.reading else { return nil }

        let size = nextSnapshotSize
        let isUrgent = snapshots.round.isSavingForRoom || activeLink?.hasSnapshot == false
        guard disk.endangersPods(writing: size.highBytes, isUrgent: isUrgent) else { return nil }
        guard disk.bytes(of: ownFiles) + size.highBytes > disk.smallBytes else { return nil }
        return disk.refusal
    }

    /// Returns the next action of the round's relief; nil if there is none, or if it is done.
    mutating func continueRelief() -> BackupAction? {
        guard let step = snapshots.round.relief else { return nil }
        if case .done = step { return nil }
        if needsMeasuring(snapshots.round.reading) { return .measure }

        snapshots.round.relief = .done
        guard case .known(let disk) = snapshots.round.reading, let thinning = thinning() else { return nil }
        let waitingBytes = room.waitingBytes ?? 0
        let budget = RoomBudget(disk, thinning.sizes, size: nextSnapshotSize, waitingBytes: waitingBytes)

        // If other files have taken the request's reason away, the relief has not failed, and the next needs no pause.
        let request = RoomBudget(disk, room.history, size: nextSnapshotSize, waitingBytes: waitingBytes)
        if request.limit == nil { room.reliefLimit = nil }

        switch step {
        case .expire:
            let isFull = budget.isWorthwhile && disk.freeBytes - disk.reserveBytes < budget.size.lowBytes
            snapshots.round.relief = .fitSnapshot
            snapshots.round.pruning = Pruning(newest: nil, isFull: isFull)

        case .fitSnapshot:
            guard let limit = budget.limit else { return nil }
            snapshots.round.relief = .save
            if room.isRemovalRefused {
                beginThinning(thinning.afterSnapshot(budget, for: limit))
            } else {
                beginThinning(thinning.beforeSnapshot(budget))
            }

        case .save:
            guard let limit = budget.limit, !room.isRemovalRefused else { return nil }
            snapshots.round.relief = .thin(limit)
            let verified = thinning.snapshots.first { $0 == snapshots.verified?.receipt.name }
            guard verified?.end.entry == backlog.last else { return openImage() }

        case .thin(let limit): beginThinning(thinning.afterSnapshot(budget, for: limit))
        case .done: return nil
        }

        return continuePruning() ?? continueRelief()
    }

    /// Lets the changes continue. Call this at the end of a round, whether it has succeeded or not.
    mutating func endRelief() {
        guard snapshots.round.relief.take() != nil else { return }

        room.waitingBytes = nil
        room.reliefMilliseconds = member.milliseconds
        room.bytesSinceRelief = 0
        effects.wakesOtherLane = true
    }

    /// Takes the result of a pruning, after the inventory has lost the removed files.
    mutating func noteRoom(after pruning: Pruning) {
        if pruning.isThinning { room.isRemovalRefused = !pruning.refusals.isEmpty }
        let mayLeaveGap = pruning.isThinning || !pruning.removed.isEmpty
        if mayLeaveGap, snapshots.round.relief != nil { noteNewBase() }
        guard !pruning.removed.isEmpty else { return }

        snapshots.round.reading = .outdated
        room.reliefMilliseconds = nil
        noteSizes()

        guard let end = pruning.thinnedEnd else { return }
        room.reliefLimit = nil

        // By that time, the retention would have removed the files too.
        let expiry = member.milliseconds + schedule.rule.counts.newest * schedule.snapshotMilliseconds
        facts.thinned = LocationFacts.Thinned(end: end, expiryMilliseconds: expiry)
        effects.notices.append(.thinned(through: end, fileCount: pruning.removed.count))
    }

    private mutating func noteNewBase() {
        let chain = ownFiles.map(\.name).filter { $0.chain == snapshots.round.chain }
        guard !chain.contains(where: { $0.kind == .changes }) else { return }

        let trusted = chain.filter { name in !snapshots.unverified.contains { $0.receipt.name == name } }
        room.newBase = trusted.max(by: BackupName.precedes)
    }

    private mutating func beginThinning(_ files: [BackupFile]) {
        snapshots.round.pruning = Pruning(newest: nil, isThinning: true, queue: files.map(\.name)[...])
    }

    private var ownFiles: [BackupFile] { (snapshots.inventory?.files ?? []).filter(isOwn) }

    private func isOwn(_ file: BackupFile) -> Bool {
        file.name.history == member.lineage.history && ledger.isSound(file) && member.lineage.branch.contains(file.name)
    }

    /// Returns nil if the member no longer adds to the round's chain.
    private func thinning() -> Thinning? {
        guard let chain = snapshots.round.chain, chain == activeLink?.chain else { return nil }

        let survey = survey()
        let files = survey.precedingState.sorted { BackupName.precedes($0.name, $1.name) }
        let trusted = files.map(\.name).filter { $0.chain != nil && !survey.doubted.contains($0.text) }
        let live = trusted.filter { $0.chain == chain }
        let needed = BackupChain.newestState(among: trusted) + BackupChain.newestState(among: live)

        return Thinning(
            files: files, snapshots: trusted.filter { $0.kind == .snapshot }, needed: Set(needed.map(\.text)),
            extras: room.extras, intervalSeconds: schedule.rule.intervalSeconds)
    }
}
