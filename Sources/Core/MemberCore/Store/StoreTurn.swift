// The backend thread's decisions: when the store commits and how much, what happens on a full disk, and when disk space
// goes back to the file system.
//
// Callers: `BackendThread` in production and `MemberDriver` in the simulator. Each sleeps for `patienceMilliseconds`,
// then asks `nextCommit` and `nextSlice`. It does what they return with the `BackendWriter`, measures the time, and
// reports the result.
//
// Invariant: while the disk is full, only removals, and effects of entries that were acknowledged before, use the
// reserve. Removals are what makes room again.

package import MartletMVCC
import MartletPrimitives

/// State of other threads that `StoreTurn` needs.
package struct StoreView: Sendable {
    /// Free bytes on the store's disk; `.max` when the file system does not tell.
    package var freeBytes: UInt64
    /// The log's disk is full.
    package var isLogFull: Bool

    package init(freeBytes: UInt64, isLogFull: Bool) {
        self.freeBytes = freeBytes
        self.isLogFull = isLogFull
    }
}

/// Room on the store's disk, in bytes.
package struct StoreRoom: Sendable {
    /// The approximate bytes of records in one commit.
    package var commitBytes = CommitPacing.commitBytes
    /// The approximate bytes of records in one commit while the disk is full.
    package var fullCommitBytes = 256 << 10
    /// The disk counts as full when its free space is below this reserve plus twice the size of a commit.
    package var reserveBytes = 8 << 20
    /// The part of the reserve that only removals may use.
    package var removalReserveBytes = 4 << 20
    /// The extra free space that is needed before a full disk counts as having room. It keeps the state from flapping
    /// when space comes back in small amounts.
    package var returnBytes = 1 << 20

    package init() {}
}

/// One commit to make with `BackendWriter.persist`.
package struct StoreCommit: Sendable {
    /// The approximate limit of record bytes.
    package let bytesMax: Int
    /// The commit uses the part of the reserve that is meant for removals. Space is checked again after a pause.
    let usesLastReserve: Bool
}

/// The result of returning disk space, for the calls that asked for it.
package enum SpaceReturned: Equatable, Sendable {
    case done
    /// Carries the file system's error message.
    case failed(String)
}

/// A line for the server's log.
package enum StoreNote: Equatable, Sendable {
    case diskFull(freeBytes: UInt64, neededBytes: UInt64)
    case diskHasRoom
    case returnedSpace(bytes: Int)
    /// The file system cannot give back parts of a file. Reported once: free pages are used again all the same.
    case cannotReturnSpace(String)
    case returningSpaceFailed(String)
}

/// See the head of this file. Owner: the backend thread.
package struct StoreTurn {
    /// The longest wait of a few writes for their commit. The log makes them durable, and each commit writes about 20
    /// KB of pages beside its records, which wears a flash disk. An API server compacts every five minutes, and that
    /// commit then is the only one of an idle store.
    package static let lazyDelay: UInt64 = 360_000_000_000
    /// How far the store's file can lag behind the log, for messages.
    package static var lagText: String { "\(lazyDelay / 60_000_000_000) minutes" }
    /// From this many waiting entries on, a commit costs little beside their syncs. Entries that change nothing have no
    /// waiting bytes, so this limits the log that a restart applies again.
    static let lazyEntriesMax: UInt64 = 2048
    /// The pause between two checks while a commit that was asked for waits for the log.
    private static let logPollMilliseconds = 10

    private let store: Store
    private let writer: BackendWriter
    private let room: StoreRoom
    private let commitDelay: UInt64
    private let lazyDelay: UInt64?
    private var pacing: CommitPacing
    private var releasing = SpaceReleasing()
    /// Commits follow each other without rests until this entry's effects are persisted: a caller waits for them.
    private var urgentThrough: LogIndex?
    /// An entry that has asked for an early commit, until it is persisted. Later requests do not replace it, because
    /// they could stay ahead of a slow log for ever.
    private var requestedThrough: LogIndex?
    /// True if the next commit for `urgentThrough` or `requestedThrough` must wait until the log has synced more.
    private var awaitsLog = false
    private var hasReportedUnsupportedRelease = false
    /// The disk has no room: writes that grow the store are refused.
    package private(set) var isFull = false
    /// The value of `StoreNumbers.liveBytes` at which the disk will count as full: what is persisted, and the room
    /// that is left. `.max` while the file system does not tell.
    package private(set) var capacityBytes = Int.max
    /// To be logged and removed by the owner.
    package var notes: [StoreNote] = []

    /// - Parameters:
    ///   - commitDelay: the longest wait for a commit while space is short or many entries wait, in nanoseconds.
    ///   - lazyDelay: the longest wait otherwise. With nil, everything waits for `commitDelay`.
    ///   - pollMillisecondsMax: the longest sleep; at least 20.
    package init(
        store: Store, writer: BackendWriter, room: StoreRoom = StoreRoom(), commitDelay: UInt64 = 1_000_000_000,
        lazyDelay: UInt64? = nil, pollMillisecondsMax: Int = 100
    ) {
        self.store = store
        self.writer = writer
        self.room = room
        self.commitDelay = commitDelay
        self.lazyDelay = lazyDelay
        pacing = CommitPacing(delay: commitDelay, pollMillisecondsMax: pollMillisecondsMax)
    }

    /// The time that the owner may sleep, unless a caller wakes it.
    package func patienceMilliseconds(now: UInt64) -> Int {
        if urgentThrough != nil, !awaitsLog { return 0 }

        let patience = min(pacing.patienceMilliseconds(now: now), releasing.patienceMilliseconds(now: now))
        if awaitsLog { return min(patience, Self.logPollMilliseconds) }
        return patience
    }

    // MARK: Commits

    /// Requests that everything applied so far is persisted without rests, because a caller is waiting.
    package mutating func hasten() { urgentThrough = urgentThrough ?? store.appliedIndex }

    /// The commit to make now; nil when none is due.
    package mutating func nextCommit(_ view: StoreView, now: UInt64) -> StoreCommit? {
        let numbers = store.numbers()
        followRequests(numbers)
        checkForSpace(numbers, view)
        capacityBytes = capacity(numbers, view)
        writer.hasRoomForCatalog = !isFull && view.freeBytes >= 8 * room.reserveBytes

        guard hasPendingWork(numbers) else {
            pacing.nothingWaits()
            return nil
        }

        pacing.delay = delay(numbers, view)
        let isAwaited = urgentThrough != nil || store.isTailFull
        guard pacing.mustCommit(bytes: waitingBytes(numbers), isUrgent: isAwaited, now: now) else { return nil }

        if hasRoom(for: numbers.unpersistedBytes, view) {
            return StoreCommit(bytesMax: room.commitBytes, usesLastReserve: false)
        }
        return commitOnFullDisk(numbers, view, now: now)
    }

    private mutating func followRequests(_ numbers: StoreNumbers) {
        if isUrgentDone(numbers) { urgentThrough = nil }
        if let index = requestedThrough, numbers.persistedIndex >= index { requestedThrough = nil }
        if requestedThrough == nil, numbers.wantsCommit { requestedThrough = numbers.commitRequestIndex }

        if urgentThrough != nil {
            awaitsLog = !hasPendingWork(numbers)
        } else {
            awaitsLog = (requestedThrough ?? .zero) > numbers.persistableIndex
        }
    }

    /// The time for which the waiting changes may stay in memory.
    private func delay(_ numbers: StoreNumbers, _ view: StoreView) -> UInt64 {
        guard let lazyDelay else { return commitDelay }

        // A full disk is noticed at a commit, and only commits let the log be cut.
        let isShort = isFull || view.isLogFull || view.freeBytes < 8 * room.reserveBytes
        // A compaction frees nothing before it is persisted, and a new member needs a snapshot that names it.
        let isRequested = requestedThrough != nil && !awaitsLog
        if isRequested || (numbers.isSwept && hasRemovals(numbers)) { return 0 }

        let entries = numbers.appliedIndex.rawValue - numbers.persistedIndex.rawValue
        let mustCommitSoon = isShort || hasRemovals(numbers) || entries >= Self.lazyEntriesMax
        return mustCommitSoon ? commitDelay : lazyDelay
    }

    /// Small commits go on while the disk is full. They let the log be cut, and removals make room. Below the reserve
    /// for removals, only removals and commits that a caller waits for are made.
    private mutating func commitOnFullDisk(_ numbers: StoreNumbers, _ view: StoreView, now: UInt64) -> StoreCommit? {
        let isUrgent = urgentThrough != nil
        urgentThrough = nil

        let usesLastReserve = view.freeBytes < UInt64(2 * room.fullCommitBytes + room.removalReserveBytes)
        // A compaction that is not swept yet counts too, because its removals begin only once it is persisted.
        let freesSpace = numbers.sweptRevision < numbers.compactRevision || hasRemovals(numbers)
        guard !usesLastReserve || isUrgent || freesSpace else {
            pacing.postponed(now: now)
            return nil
        }
        return StoreCommit(bytesMax: room.fullCommitBytes, usesLastReserve: usesLastReserve)
    }

    /// Notes the end of a commit.
    ///
    /// - Parameter foundRoom: false when the backend threw `.noSpace`.
    package mutating func committed(_ commit: StoreCommit, from start: UInt64, to end: UInt64, foundRoom: Bool) {
        if !foundRoom {
            urgentThrough = nil
            setFull(true, freeBytes: 0, neededBytes: UInt64(commit.bytesMax))
        }
        if commit.usesLastReserve || !foundRoom { return pacing.postponed(now: end) }

        let numbers = store.numbers()
        pacing.committed(from: start, to: end, bytes: waitingBytes(numbers))
        if !hasPendingWork(numbers) { pacing.nothingWaits() }
    }

    private func hasPendingWork(_ numbers: StoreNumbers) -> Bool {
        numbers.persistedIndex < numbers.persistableIndex || hasRemovals(numbers) || writer.hasCatalogWork
    }

    private func isUrgentDone(_ numbers: StoreNumbers) -> Bool {
        guard let urgentThrough else { return false }
        return numbers.persistedIndex >= urgentThrough && !hasRemovals(numbers)
    }

    private func hasRemovals(_ numbers: StoreNumbers) -> Bool { numbers.pendingDeletions > 0 || writer.hasUnfinished }

    private func waitingBytes(_ numbers: StoreNumbers) -> Int {
        numbers.unpersistedBytes + numbers.pendingDeletions * CommitPacing.removalBytes
            + (writer.hasCatalogWork ? CommitPacing.commitBytes : 0)
    }

    // MARK: Room

    /// Returns whether the disk, or the free pages of the store's file, have room for `bytes`. Notes the result in
    /// `isFull`.
    private mutating func hasRoom(for bytes: Int, _ view: StoreView) -> Bool {
        var needed = UInt64(2 * min(bytes, room.commitBytes) + room.reserveBytes)
        if isFull { needed = UInt64(2 * room.commitBytes + room.reserveBytes + room.returnBytes) }

        var free = view.freeBytes
        if free < needed {
            let sizes = writer.sizes
            free += UInt64(sizes.fileBytes - sizes.inUseBytes)
        }

        setFull(free < needed, freeBytes: free, neededBytes: needed)
        return free >= needed
    }

    private func capacity(_ numbers: StoreNumbers, _ view: StoreView) -> Int {
        guard view.freeBytes < UInt64(Int.max / 2) else { return .max }

        var roomBytes = Int(view.freeBytes) - 2 * room.commitBytes - room.reserveBytes
        // The file's free pages take a transaction to count, and decide nothing while the disk has plenty of room.
        if roomBytes < 4 * numbers.liveBytes {
            let sizes = writer.sizes
            roomBytes += sizes.fileBytes - sizes.inUseBytes
        }
        return max(0, numbers.liveBytes - numbers.unpersistedBytes + roomBytes)
    }

    /// Clears `isFull` once the disk has room. This check cannot wait for the next commit: writes are refused, so there
    /// may be nothing to commit.
    private mutating func checkForSpace(_ numbers: StoreNumbers, _ view: StoreView) {
        if isFull { _ = hasRoom(for: numbers.unpersistedBytes, view) }
    }

    private mutating func setFull(_ isFull: Bool, freeBytes: UInt64, neededBytes: UInt64) {
        guard isFull != self.isFull else { return }
        self.isFull = isFull
        notes.append(isFull ? .diskFull(freeBytes: freeBytes, neededBytes: neededBytes) : .diskHasRoom)
    }

    // MARK: Returning disk space

    /// True if `startReturningSpace` can accept new calls now.
    package var takesCallers: Bool { releasing.takesCallers }

    /// Begins to return disk space for clients' calls. They get their response when `finishedSlice` returns a result.
    package mutating func startReturningSpace(now: UInt64) {
        releasing.startForCallers(now: now)
        hasten()
    }

    /// Returns the pass whose next slice the owner must run with `BackendWriter.releaseSpace`; nil if no slice is due.
    package mutating func nextSlice(_ view: StoreView, now: UInt64) -> SpaceRelease? {
        if releasing.isCheckDue(now: now) {
            releasing.inspect(writer.sizes, isFull: isFull || view.isLogFull, now: now)
        }
        if releasing.isIdle { return nil }

        let numbers = store.numbers()
        let isRemoving = !numbers.isSwept || hasRemovals(numbers) || urgentThrough != nil
        switch releasing.next(hasRemovals: isRemoving, now: now) {
        case .nothing: return nil
        case .persist:
            hasten()
            return nil
        case .begin:
            releasing.begin(hasRoom: hasRoom(for: 0, view))
            return nil
        case .slice(let pass): return pass
        }
    }

    /// Records that the commits before the slices failed on a full disk. The pass continues without them.
    package mutating func sliceFoundNoRoom() { releasing.begin(hasRoom: false) }

    /// Notes the end of a slice.
    ///
    /// - Parameter view: taken after the slice.
    /// - Returns: the result for the callers at the end of the pass, else nil.
    package mutating func finishedSlice(
        _ pass: SpaceRelease, _ view: StoreView, from start: UInt64, to end: UInt64
    ) -> SpaceReturned? {
        releasing.didSlice(pass, from: start, to: end)
        guard pass.isFinished else { return nil }

        checkForSpace(store.numbers(), view)
        guard let failure = pass.failure else {
            notes.append(.returnedSpace(bytes: pass.releasedBytes))
            return .done
        }
        guard failure.isUnsupported else {
            notes.append(.returningSpaceFailed(failure.words))
            return .failed(failure.words)
        }

        if !hasReportedUnsupportedRelease { notes.append(.cannotReturnSpace(failure.words)) }
        hasReportedUnsupportedRelease = true
        return .done
    }
}
