// A running member's decisions about who it is. The turn detects that the member is a stale copy, was removed or
// replaced, or belongs to a cluster that has split. It also ensures that only one process acts as each voter.
//
// In periodic rounds, the member exchanges introductions with the processes at the recorded peer URLs. It does the same
// with every process that calls. `Meeting`, `AddressSurvey` and `OldMachine` compare the introductions.
//
// Callers: `IdentityMonitor` in production, and the simulator. Each passes events to `step`, and executes the actions.
// One value lasts as long as the process, across the restarts of its member. Times are monotonic nanoseconds.
//
// Invariants:
// - The caller reports the result of every dial, call and survey, unless the member has stopped since.
// - A caller's own claim never stops this member. Only a response does.

import MartletPrimitives
import MartletStateMachine

/// See the head of this file.
package struct IdentityTurn: Sendable {
    /// The settings of one run of the member, and what its start has found.
    package struct Options: Sendable {
        package var hasJoinTokens = false
        package var electionNanoseconds: UInt64 = 1_000_000_000
        package var listenURLs: [String] = []
        /// See `AddressSurvey.predatesMove`. This target has no URL parser.
        package var isLocal: @Sendable (String) -> Bool = { _ in false }
        /// Returns false for the default URL, which every member has that expects no peers.
        package var identifiesMember: @Sendable (String) -> Bool = { _ in true }
        let storedAddress: AddressRecord?
        let canBeginRecovery: Bool
        /// Nil once a round has found the log applied.
        var logged: LoggedAddresses?

        package init(_ facts: StartFacts) {
            storedAddress = facts.storedAddress
            canBeginRecovery = facts.canBeginRecovery
            logged = facts.disk.flatMap(LoggedAddresses.init)
        }
    }

    /// The state that a restart of the member discards.
    struct Run: Sendable {
        var options = Options(StartFacts())
        var beganAt: UInt64 = 0
        var lastRoundAt: UInt64?
        /// The earliest time for the next check of each kind; the greatest number while one runs.
        var nextChecks: [IdentityCheck: UInt64] = [:]
        /// The peer URLs that are known to lead to this process. The rounds do not dial them.
        var ownURLs: Set<String> = []
        /// The peers that have been asked, and have not shown that this disk is from before a move.
        var askedPeers: Set<MemberID> = []
        var oldMachines: [MemberID: (machine: OldMachine, expiresAt: UInt64)] = [:]
        /// `mayPredateMove` at the beginning of the last survey. A leader that appears during a survey does not prove
        /// that the disk is current.
        var surveyMayFindMove = false
    }

    static let second: UInt64 = 1_000_000_000
    /// The least time between two rounds, and between two checks of one kind.
    private static let pauseMin: UInt64 = second
    /// The time between two rounds in the first minute, and while a split is suspected.
    private static let busyInterval: UInt64 = 5 * second
    private static let busyTime: UInt64 = 60 * second
    /// The time between two rounds otherwise. It is short enough for a split to be confirmed within a minute.
    private static let quietInterval: UInt64 = 20 * second

    private(set) var hasHadLeader = false
    var rivals = Rivals()
    var run = Run()
    /// The time and the actions of the current step.
    private(set) var now: UInt64 = 0
    var actions: [IdentityAction] = []

    package init() {}

    // MARK: State

    package var confirmedRivals: [Rival] { rivals.confirmed }

    /// Returns what the member says about itself, and where it dials its peers.
    ///
    /// - Parameter applied: the introduction according to the entries that it has applied.
    package func introduction(_ applied: MemberIntroduction) -> MemberIntroduction {
        var own: MemberIntroduction = applied
        run.options.logged?.update(&own)
        return own
    }

    /// Returns the time for the next round. Call it when the dials and calls of the last one have ended.
    package func nextRound(now: UInt64) -> UInt64 {
        let earliest: UInt64 = now + Self.pauseMin
        guard let last = run.lastRoundAt else { return earliest }

        let isBusy: Bool = last < run.beganAt + Self.busyTime || rivals.suspectSplit(now: now)
        if isBusy { return max(earliest, last + Self.busyInterval) }
        return max(earliest, last + Self.quietInterval)
    }

    // MARK: The turn

    /// Begins a run of the member, before it listens.
    package mutating func begin(_ options: Options, now: UInt64) {
        run = Run(options: options, beganAt: now, ownURLs: Set(options.listenURLs))
    }

    /// Notes that the member knows a leader.
    package mutating func noteLeader() { hasHadLeader = true }

    /// - Parameter applied: see `introduction`. It must be newer than any introduction in the event.
    package mutating func step(_ event: IdentityEvent, applied: MemberIntroduction, now: UInt64) -> [IdentityAction] {
        self.now = now
        actions = []
        let own: MemberIntroduction = introduction(applied)

        switch event {
        case .round(let linked, let former, let lastIndex):
            run.lastRoundAt = now
            dropLoggedAddresses(applied: applied, lastIndex: lastIndex)
            meetAll(linked: linked, former: former, as: own)
        case .caller(let caller, let urls, let expected): callBack(caller, at: urls, expected: expected, as: own)
        case .introduction(let other, let contact, let address): greet(other, contact, from: address, as: own)
        case .dialled(let dial, let response): finish(dial, response, as: own)
        case .called(let call, let response) where call.isForLoan: decideLoan(to: call.peer, response, as: own)
        case .called(let call, .introduction(let other)):
            hear(other, at: own.cluster.peerURLs(of: call.peer).first ?? "", .called, as: own)
        case .called: break
        case .surveyed(let survey):
            end(.survey)
            restartIfNeeded(after: survey, mayPredateMove: run.surveyMayFindMove)
        case .disconnected(let peer): disconnected(peer, as: own)
        case .peerRestored(let peer): peerWasRestored(peer, as: own)
        case .borrower(let peer, let isRepairing): considerLoan(to: peer, isRepairing: isRepairing)
        }
        return actions
    }

    /// Returns to the applied addresses once the log is applied. A leader may have replaced a logged move, and no
    /// membership change announces that.
    private mutating func dropLoggedAddresses(applied: MemberIntroduction, lastIndex: LogIndex) {
        guard let logged = run.options.logged, applied.index >= min(logged.index, lastIndex) else { return }
        run.options.logged = nil

        // A needless update would drop the URLs that peers have listed.
        if logged.differ(from: applied.cluster) { actions.append(.updateAddresses(listed: [])) }
    }

    // MARK: Checks

    /// Adds the first action of a check, unless it is too early for that. Returns whether the check has begun.
    @discardableResult
    mutating func start(_ check: IdentityCheck, with action: IdentityAction) -> Bool {
        guard now >= run.nextChecks[check] ?? 0 else { return false }
        run.nextChecks[check] = .max
        actions.append(action)
        return true
    }

    /// Begins a check that dials one URL after the other.
    mutating func start(
        _ check: IdentityCheck, dialling urls: [String], expected: MemberID = .none, suspect: OldMachine? = nil
    ) {
        guard !urls.isEmpty else { return }
        start(check, with: .dial(IdentityDial(urls: urls[...], check: check, expected: expected, suspect: suspect)))
    }

    mutating func end(_ check: IdentityCheck) { run.nextChecks[check] = now + Self.pauseMin }

    private mutating func finish(
        _ dial: IdentityDial, _ response: (other: MemberIntroduction, contact: Meeting.Contact)?,
        as own: MemberIntroduction
    ) {
        var isSettled = false
        if let (holder, contact) = response, let suspect = dial.suspect {
            isSettled = contact != .anonymous && suspect.isProven(by: holder)
            if isSettled { shutOut(suspect, holderURL: dial.url) }
        } else if let (other, contact) = response {
            isSettled = true
            if other.process == own.process { run.ownURLs.insert(dial.url) }
            hear(other, at: dial.url, contact, as: own)
        }

        var next: IdentityDial = dial
        next.urls.removeFirst()
        if !isSettled, !next.urls.isEmpty {
            actions.append(.dial(next))
        } else if let check = dial.check {
            end(check)
        }
    }
}
