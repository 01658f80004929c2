import MartletPrimitives

/// The files at the location, as far as the member knows.
struct Inventory: Sendable {
    private(set) var files: [BackupFile]
    /// The time of the last listing of the whole location.
    let listedMilliseconds: Int

    /// The entry from which a chain must be listed to find its new files and its newest snapshot.
    func start(ofNewsIn chain: ChainID) -> LogIndex {
        func last(_ kind: BackupName.Kind) -> LogIndex? {
            files.lazy.filter { $0.name.chain == chain && $0.name.kind == kind }.map(\.name.first).max()
        }
        return min(last(.snapshot) ?? .zero, last(.changes) ?? .zero)
    }

    mutating func renew(_ chain: ChainID, from first: LogIndex, with listed: [BackupFile]) {
        func isRenewed(_ file: BackupFile) -> Bool { file.name.chain == chain && file.name.first >= first }
        files = files.filter { !isRenewed($0) } + listed.filter(isRenewed)
    }

    mutating func add(_ file: BackupFile) { files = files.filter { $0.name.text != file.name.text } + [file] }

    mutating func remove(_ texts: Set<String>) { files.removeAll { texts.contains($0.text) } }
}

/// The removal of the expired files, or of those that `Thinning` has chosen.
struct Pruning: Sendable {
    /// The snapshot that was just verified; nil if the removal is to make room.
    let newest: BackupName?
    /// True if no snapshot fits, although the location has not refused a write yet.
    var isFull = false
    var isThinning = false
    /// The end of the last incremental file that the thinning has removed.
    var thinnedEnd: BackupMoment?
    /// The files that are left to remove; nil until they are chosen.
    var queue: ArraySlice<BackupName>?
    var removed: Set<String> = []
    var refusals: [String] = []
}

/// What a member remembers of the files that are not its own.
struct Neighbours: Sendable {
    /// The snapshots of earlier releases that were read, with what they proved.
    var identified: [String: BackupName] = [:]
    /// The end of each other history, as it was first seen.
    var firstEnds: [UInt64?: BackupMoment] = [:]
    /// The other histories that have been logged. This list and the next two keep a notice from being repeated.
    var told: [UInt64?] = []
    var toldLiving: [UInt64] = []
    var toldUnheard: [String] = []
}

extension BackupTurn {
    /// The removal gives up after this many refusals. A key that may not delete would fail at every file.
    private static let refusalsMax = 3
    /// The age at which a partial incremental file is a leftover. Another lane or member may still write a younger one.
    private static let leftoverSeconds = 600

    // MARK: The inventory

    mutating func beginInventory(isWhole: Bool = false) -> BackupAction {
        snapshots.round.listedMilliseconds = member.milliseconds
        room.unlistedSizes = []
        guard let chain = snapshots.round.chain, let known = snapshots.inventory else { return .list(.all) }

        let ageMilliseconds = member.milliseconds - known.listedMilliseconds
        let isFresh = ageMilliseconds < AuditPace(schedule).inventoryMilliseconds(names: known.files.count)
        // The first refusals may have causes that only a whole listing shows.
        let hasNewRefusal = refusals.contains { $0.count <= 2 }
        let mayBeOutdated = mayMissFormerLeader(listedAt: known.listedMilliseconds)
        guard isFresh, !hasNewRefusal, !mayBeOutdated, !isWhole else { return .list(.all) }

        return .list(.chain(chain, from: known.start(ofNewsIn: chain)))
    }

    mutating func noteInventory(_ files: [BackupFile], _ scope: ListingScope) {
        ledger.learn(files, member)
        snapshots.round.isListingWhole = scope == .all

        if case .chain(let chain, let first) = scope {
            // If a takeover during the listing has dropped the inventory, the next round lists everything.
            snapshots.inventory?.renew(chain, from: first, with: files)
        } else {
            snapshots.inventory = Inventory(files: files, listedMilliseconds: member.milliseconds)
            ledger.forgetAll(but: files, listedAt: snapshots.round.listedMilliseconds)
            changes.link?.audit.otherNames = files.count
            let names = files.map(\.name)
            snapshots.round.leftovers = files.filter { isLeftover($0, among: names) }.map(\.text)
            reportOtherHistories()
        }

        guard let known = snapshots.inventory?.files else { return }
        noteSizes()
        snapshots.unverified.removeAll { attempt in !known.contains { !$0.isPart && $0.name == attempt.receipt.name } }
    }

    /// True for a partial file that an interrupted write has left, and that this member may remove.
    private func isLeftover(_ file: BackupFile, among names: [BackupName]) -> Bool {
        guard file.isPart else { return false }

        let name = file.name
        if let ended = member.lineage.ended.first(where: { $0.history == name.history }) {
            return !ended.livesOn(among: names) && !ended.branch.contradicts(name)
        }

        let mayBeOwnHistory = name.history == nil || name.history == member.lineage.history
        guard mayBeOwnHistory, forked(among: [name]).isEmpty else { return false }

        if name.chain == nil { return name.member == member.id || member.removed.contains { $0 == name.member } }
        let isAbandoned = name.kind == .snapshot || abs(member.seconds - name.end.seconds) > Self.leftoverSeconds
        return schedule.isContinuous && isAbandoned
    }

    func survey() -> BackupSurvey {
        guard let history = member.lineage.history else { invariantFailed("a round needs a history") }

        let known = snapshots.inventory?.files ?? []
        let files = known.map { file in
            var file = file
            if file.name.history == nil { file.name = snapshots.neighbours.identified[file.name.text] ?? file.name }
            return file
        }

        var survey = BackupSurvey(
            files, for: schedule.isContinuous ? .leader : .member(member.id), history: history, lineage: member.lineage)
        survey.abandoned = member.removed
        survey.doubted.formUnion(known.filter { !$0.isPart && !ledger.isSound($0) }.map(\.text))
        survey.doubted.formUnion(snapshots.unverified.map(\.receipt.name.text))
        return survey
    }

    // MARK: Removals

    /// Returns the next action of the pruning; nil if there is none, or if it is done.
    mutating func continuePruning() -> BackupAction? {
        guard var pruning = snapshots.round.pruning.take() else { return nil }
        if pruning.queue == nil, let name = unidentified() {
            snapshots.round.pruning = pruning
            return .identify(name)
        }

        if pruning.queue == nil {
            // After a change of settings the round chooses again. Files that it has removed must not count as kept.
            snapshots.inventory?.remove(pruning.removed)
            pruning.queue = expired(newest: pruning.newest, isFull: pruning.isFull)[...]
        }

        // A snapshot that could not be removed still needs its incremental files. There may be thousands of those, so a
        // stopping member leaves them too. But it finishes a thinning, which would else leave a hole like a lost file.
        let removesIncrementalFiles = pruning.refusals.isEmpty && (pruning.isThinning || !member.isStopping)
        let removesSnapshots = pruning.refusals.count < Self.refusalsMax
        if let next = pruning.queue?.first, next.kind == .changes ? removesIncrementalFiles : removesSnapshots {
            snapshots.round.pruning = pruning
            return .remove(next.text)
        }

        // A refused removal does not fail the backup, because the access key may be meant only to add files.
        if let text = pruning.refusals.first { effects.notices.append(.removalRefused(text)) }
        snapshots.inventory?.remove(pruning.removed)
        snapshots.round.hasRemoved = !pruning.removed.isEmpty
        noteRoom(after: pruning)

        let isWriteRefused = snapshots.round.isRefused || activeLink?.refusal != nil
        if pruning.newest == nil, isWriteRefused {
            snapshots.hasTriedRoom = pruning.removed.isEmpty
        }
        if snapshots.round.isListingWhole, snapshots.round.hasRemoved { reportOtherHistories() }
        return nil
    }

    mutating func noteRemoval(of text: String, _ event: BackupEvent) {
        guard snapshots.round.leftovers.isEmpty else {
            snapshots.round.leftovers.removeFirst()
            return
        }

        let name = snapshots.round.pruning?.queue?.removeFirst()
        if case .failed(let failure) = event {
            snapshots.round.pruning?.refusals.append(failure.text)
        } else {
            snapshots.round.pruning?.removed.insert(text)
            let isThinned = name?.kind == .changes && snapshots.round.pruning?.isThinning == true
            if isThinned { snapshots.round.pruning?.thinnedEnd = name?.end }
        }
    }

    private mutating func expired(newest: BackupName?, isFull: Bool) -> [BackupName] {
        // A single refusal without a reason may be transient, so it must not trigger the stricter retention.
        let isRefused = newest == nil && refusals.contains { $0.isFull || $0.count >= 2 }
        let isShortOfSpace = isFull || isRefused

        // When space is short, new backups matter more than old ones that an unreachable member may want to keep.
        let unheard = isShortOfSpace ? [] : peers.unheard(member)
        if !unheard.isEmpty, unheard != snapshots.neighbours.toldUnheard {
            snapshots.neighbours.toldUnheard = unheard
            effects.notices.append(.awaitsSettings(unheard))
        }

        let names = survey().expired(
            by: schedule.rule, and: unheard.isEmpty ? peers.knownRules(member) : nil, newest: newest,
            live: activeLink.flatMap { $0.hasSnapshot ? $0.chain : nil }, isShortOfSpace: isShortOfSpace)

        // Only a fresh listing of the whole location shows that an ended history has written nothing since.
        return names.filter { snapshots.round.isListingWhole || $0.history == member.lineage.history }
    }

    /// A snapshot of an earlier release that is not read yet. Only its content can prove its history.
    private func unidentified() -> BackupName? {
        snapshots.inventory?.files.first { file in
            guard file.name.history == nil, !file.isPart, !file.name.isEncrypted, let maker = file.name.member,
                snapshots.neighbours.identified[file.name.text] == nil
            else { return false }
            return schedule.isContinuous || maker == member.id || member.removed.contains(maker)
        }?.name
    }

    mutating func noteIdentity(of name: BackupName, _ event: BackupEvent) {
        snapshots.neighbours.identified[name.text] = if case .identified(let proven) = event { proven } else { name }
    }

    // MARK: The files of others

    private mutating func reportOtherHistories() {
        let names = (snapshots.inventory?.files ?? []).filter { !$0.isPart }.map(\.name)
        let fork = Branch.describe(forked(among: names)) ?? ""
        if facts.otherBranch.isEmpty, !fork.isEmpty { effects.notices.append(.forked(fork)) }
        facts.otherBranch = fork

        // Snapshots of earlier releases are most likely this member's own, unless it started with an empty store.
        let others = survey().others.filter { $0.history.id != nil || member.beganEmpty }
        for other in others where snapshots.neighbours.firstEnds[other.history.id] == nil {
            snapshots.neighbours.firstEnds[other.history.id] = other.history.end
        }

        let ownStart = names.filter { $0.history == member.lineage.history }.map(\.end.seconds).min()
        let mayHaveLostData = others.contains { mayBeLostData($0.history, ownStartSeconds: ownStart) }
        facts.others = others
        facts.mayHaveLostData = mayHaveLostData

        for id in others.filter(\.livesOn).compactMap(\.history.id) where !snapshots.neighbours.toldLiving.contains(id)
        {
            snapshots.neighbours.toldLiving.append(id)
            effects.notices.append(.endedHistoryLivesOn(id))
        }

        guard others.contains(where: { !snapshots.neighbours.told.contains($0.history.id) }) else { return }
        snapshots.neighbours.told = others.map(\.history.id)
        effects.notices.append(.otherHistories(others, mayHaveLostData: mayHaveLostData, beganEmpty: member.beganEmpty))
    }

    /// True if another history may be the data that this member had before it lost its disk. That is ruled out for a
    /// history that has written backups since this member's history began.
    private func mayBeLostData(_ other: BackupHistory, ownStartSeconds: Int?) -> Bool {
        let related = member.lineage.ancestors.map(\.history) + member.lineage.ended.map(\.history)
        if related.contains(where: { $0 == other.id }) { return false }

        if let seen = snapshots.neighbours.firstEnds[other.id], BackupMoment.precedes(seen, other.end) { return false }
        if member.beganEmpty { return true }

        // A time in the future shows that this member's clock is behind, and then proves nothing.
        if let ownStartSeconds, ownStartSeconds >= UTCTime.setClockMin, other.end.seconds > ownStartSeconds,
            other.end.seconds <= member.seconds + 60
        {
            return false
        }
        return other.end.revision > member.revision
    }
}
