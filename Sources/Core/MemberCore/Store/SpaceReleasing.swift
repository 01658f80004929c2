import MartletMVCC

/// Decides when disk space of free pages goes back to the file system, and in which steps. A pass begins for a client's
/// call, for a full disk, or when the store's file has been mostly free for a while.
///
/// Removals of compacted history are persisted first, unless nobody waits for the space. The pass then runs in slices.
/// Each slice is followed by a pause of the same duration, or a few times longer if the pass is not urgent.
///
/// Times are in nanoseconds. Owner: `StoreTurn`.
struct SpaceReleasing {
    /// The longest wait for removals before a pass begins without the rest of them.
    static let patience: UInt64 = 3_000_000_000
    /// The pause between two checks of the removals.
    static let pollMilliseconds = 5
    /// The longest rest between two slices.
    static let restMax: UInt64 = 100_000_000

    /// The bytes of free pages that trigger a pass on a full disk.
    static let ownBytesMin = 4 << 20
    /// The shortest time between two automatic passes.
    static let ownPeriod: UInt64 = 10_000_000_000
    /// The bytes of free pages that trigger a pass although the disk has room. They must also exceed half of the file.
    static let excessBytesMin = 64 << 20
    /// The time for which the excess of free pages must last before a pass begins. A busy store uses free pages again,
    /// which costs less than new space.
    static let excessPatience: UInt64 = 20_000_000_000
    /// The pause after a non-urgent pass that released little space. An old image may still hold the pages.
    static let excessPeriod: UInt64 = 600_000_000_000
    /// The rest after a slice when nobody waits, in multiples of the slice's duration.
    static let relaxedRestFactor: UInt64 = 4
    /// The pause between two checks of the file's sizes.
    static let checkPeriod: UInt64 = 1_000_000_000

    private enum Phase {
        case idle
        /// The pass waits until removals are persisted, or until this deadline.
        case waiting(until: UInt64)
        case releasing(SpaceRelease)
    }

    enum Step {
        case nothing
        /// Persist everything that waits.
        case persist
        /// Begin the pass, by `begin`.
        case begin
        /// Do a slice, then report it by `didSlice`.
        case slice(SpaceRelease)
    }

    private var phase = Phase.idle
    private var restsUntil: UInt64 = 0
    private var nextAutomaticPass: UInt64 = 0
    private var nextCheck: UInt64 = 0
    private var hasExcessSince: UInt64?
    /// A call waits for the space, or the disk is full.
    private(set) var isUrgent = false

    var isIdle: Bool { if case .idle = phase { true } else { false } }

    /// The time that the owner may sleep, in milliseconds.
    func patienceMilliseconds(now: UInt64) -> Int {
        switch phase {
        case .idle: .max
        case .waiting: Self.pollMilliseconds
        case .releasing: restsUntil > now ? Int((restsUntil - now + 999_999) / 1_000_000) : 0
        }
    }

    /// True if a pass can begin for calls that come now. Calls that come during an urgent pass wait for the next one.
    var takesCallers: Bool { isIdle || !isUrgent }

    /// Starts an urgent pass for clients' calls. It replaces a running non-urgent pass.
    mutating func startForCallers(now: UInt64) {
        guard takesCallers else { return }
        startPass(isUrgent: true, now: now)
    }

    /// Returns whether `inspect` wants the file's sizes.
    func isCheckDue(now: UInt64) -> Bool { isIdle && now >= nextCheck }

    /// Starts a pass automatically when enough of the file's pages are free.
    ///
    /// - Parameter isFull: the disk is full.
    mutating func inspect(_ sizes: BackendSizes, isFull: Bool, now: UInt64) {
        nextCheck = now + Self.checkPeriod
        let free = sizes.fileBytes - sizes.inUseBytes
        let hasExcess = free >= Self.excessBytesMin && free > sizes.inUseBytes
        hasExcessSince = hasExcess ? hasExcessSince ?? now : nil

        guard isIdle, now >= nextAutomaticPass else { return }
        if isFull {
            if free >= Self.ownBytesMin { startPass(isUrgent: true, now: now) }
        } else if let hasExcessSince, now - hasExcessSince >= Self.excessPatience {
            startPass(isUrgent: false, now: now)
        }
    }

    private mutating func startPass(isUrgent: Bool, now: UInt64) {
        self.isUrgent = isUrgent
        phase = .waiting(until: isUrgent ? now + Self.patience : now)
        nextAutomaticPass = now + Self.ownPeriod
    }

    /// The step to do now.
    ///
    /// - Parameter hasRemovals: removals of compacted history are not persisted yet.
    func next(hasRemovals: Bool, now: UInt64) -> Step {
        switch phase {
        case .idle: .nothing
        case .waiting(let until): hasRemovals && now < until ? .persist : .begin
        case .releasing(let pass): now >= restsUntil ? .slice(pass) : .nothing
        }
    }

    /// Begins the slices of the pass.
    ///
    /// - Parameter hasRoom: the disk has room for commits.
    mutating func begin(hasRoom: Bool) {
        phase = .releasing(
            SpaceRelease(
                agingCommits: hasRoom ? SpaceRelease.agingCommits : 0,
                sliceBytesMax: isUrgent ? SpaceRelease.sliceBytesMax : SpaceRelease.relaxedSliceBytesMax))
    }

    /// Notes a slice, which may have ended the pass.
    mutating func didSlice(_ pass: SpaceRelease, from start: UInt64, to end: UInt64) {
        guard pass.isFinished else {
            phase = .releasing(pass)
            restsUntil = end + min((end - start) * (isUrgent ? 1 : Self.relaxedRestFactor), Self.restMax)
            return
        }

        if !isUrgent, pass.releasedBytes < Self.ownBytesMin { nextAutomaticPass = end + Self.excessPeriod }
        phase = .idle
        restsUntil = 0
    }
}
