import MartletPrimitives

/// What the two lanes share about the room in a directory.
///
/// The lane of the changes measures the disk before each file. If room is short, it asks for a *relief*, and sends
/// nothing until that is over, so that the room for a snapshot stays free. A relief is a round of the snapshot lane. It
/// removes the expired files, saves and verifies a snapshot, and then removes what `Thinning` chooses.
struct RoomState: Sendable {
    /// The size of the file that waits for a relief; nil unless a relief is requested or under way.
    var waitingBytes: Int?
    /// The end of the last relief; nil if there was enough room since, or if files have expired since.
    var reliefMilliseconds: Int?
    var bytesSinceRelief = 0
    var storeBytesAtRelief = 0
    /// The size of all incremental files of the member's history.
    var incrementalBytes = 0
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
    case thin(goalBytes: Int)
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
    /// While other files keep the disk short of room, a relief is tried this often. Each lists the whole directory.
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
        guard activeLink != nil, case .known(let disk) = changes.reading else { return false }

        let size = nextSnapshotSize
        guard disk.freeBytes - bytes - size.roomBytes < disk.sparedBytes else {
            room.reliefMilliseconds = nil
            return false
        }

        let isRecent = room.reliefMilliseconds.map { member.milliseconds - $0 < Self.reliefPauseMilliseconds } ?? false
        let hasGrown = room.bytesSinceRelief >= size.worthwhileBytes
        let isNewlyRefused = room.bytesSinceRelief > 0 && refusalOfChanges(bytes: bytes) != nil
        let wasCompacted = member.storeBytes < room.storeBytesAtRelief / 4 * 3
        guard !isRecent || hasGrown || isNewlyRefused || wasCompacted else { return false }

        room.waitingBytes = bytes
        effects.wakesOtherLane = true
        return true
    }

    /// Returns why an incremental file of this size may not be written; nil if it may.
    func refusalOfChanges(bytes: Int) -> BackupFailure? {
        guard case .known(let disk) = changes.reading else { return nil }

        // If the store's history makes a snapshot too large, the next compaction must still find room for one.
        let size = nextSnapshotSize.limited(to: member.storeBytes - member.historyBytes)
        guard room.incrementalBytes + bytes >= size.worthwhileBytes else { return nil }

        var spareBytes = disk.freeBytes - disk.reserveBytes
        if room.incrementalBytes > disk.smallBytes {
            if disk.endangersPods(writing: bytes, isUrgent: false) { return disk.refusal }
            spareBytes = disk.freeBytes - disk.floorBytes
        }

        guard spareBytes >= size.lowBytes, spareBytes - bytes < size.roomBytes else { return nil }
        return BackupFailure(.full, "the last free space of the backup location is kept for a snapshot")
    }

    /// Leaves out the unsent entries that a relief has superseded. No restore could reach their files, and a reader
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

    /// Updates the sizes from the inventory.
    mutating func noteSizes() {
        let files = ownFiles
        let saved = files.filter { $0.name.kind == .snapshot }
        let newest = saved.max { BackupName.precedes($0.name, $1.name) }
        let later = files.filter { $0.name.end.index > newest?.name.end.index ?? .zero }

        room.snapshotBytes = newest?.sizeBytes
        room.bytesSinceSnapshot = later.reduce(0) { $0 + ($1.sizeBytes ?? 0) }
        room.incrementalBytes = files.filter { $0.name.kind == .changes }.reduce(0) { $0 + ($1.sizeBytes ?? 0) }
        room.extras.formIntersection(saved.map(\.text))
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
        guard let thinning = thinning() else { return nil }

        switch step {
        case .expire:
            let spareBytes = thinning.room.freeBytes - thinning.room.reserveBytes
            let isFull = thinning.isWorthwhile && spareBytes < thinning.size.lowBytes
            snapshots.round.relief = .fitSnapshot
            snapshots.round.pruning = Pruning(newest: nil, isFull: isFull)

        case .fitSnapshot:
            guard let goalBytes = thinning.goalBytes else { return nil }
            snapshots.round.relief = .save
            if room.isRemovalRefused {
                beginThinning(thinning.afterSnapshot(goalBytes: goalBytes))
            } else {
                beginThinning(thinning.beforeSnapshot())
            }

        case .save:
            guard let goalBytes = thinning.goalBytes, !room.isRemovalRefused else { return nil }
            snapshots.round.relief = .thin(goalBytes: goalBytes)
            let verified = thinning.snapshots.first { $0 == snapshots.verified?.receipt.name }
            guard verified?.end.entry == backlog.last else { return openImage() }

        case .thin(let goalBytes): beginThinning(thinning.afterSnapshot(goalBytes: goalBytes))
        case .done: return nil
        }

        return continuePruning() ?? continueRelief()
    }

    /// Lets the changes continue. Call this at the end of a round, whether it has succeeded or not.
    mutating func endRelief() {
        guard snapshots.round.relief.take() != nil else { return }

        room.storeBytesAtRelief = member.storeBytes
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

    private var ownFiles: [BackupFile] {
        (snapshots.inventory?.files ?? []).filter {
            $0.name.history == member.lineage.history && ledger.isSound($0) && member.lineage.branch.contains($0.name)
        }
    }

    /// Returns nil if the free space is unknown, or if the member no longer adds to the round's chain.
    private func thinning() -> Thinning? {
        guard case .known(let disk) = snapshots.round.reading else { return nil }
        guard let chain = snapshots.round.chain, chain == activeLink?.chain else { return nil }

        let survey = survey()
        let files = survey.precedingState.sorted { BackupName.precedes($0.name, $1.name) }
        let trusted = files.map(\.name).filter { $0.chain != nil && !survey.doubted.contains($0.text) }
        let live = trusted.filter { $0.chain == chain }
        let needed = BackupChain.newestState(among: trusted) + BackupChain.newestState(among: live)

        return Thinning(
            room: disk, size: nextSnapshotSize, waitingBytes: room.waitingBytes ?? 0, files: files,
            snapshots: trusted.filter { $0.kind == .snapshot }, needed: Set(needed.map(\.text)), extras: room.extras,
            intervalSeconds: schedule.rule.intervalSeconds)
    }
}
