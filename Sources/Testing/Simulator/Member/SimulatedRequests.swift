import MartletMVCC
import MartletMemberCore
import MartletPrimitives

/// The event loop of one process, with the requests that wait for a response, like `LoopRequests` in production. It
/// ends with the process.
///
/// Owner: the simulation's thread.
struct SimulatedRequests {
    /// The time that a request may wait for its response.
    static let timeoutNanoseconds = SimulatedRequests.limits.timeoutNanoseconds
    private static let limits = RequestLimits(
        electionNanoseconds: 10 * MemberDriver.tickNanoseconds, requestBytesMax: 1 << 20)

    /// The receiver of a response from the replica or the state machine.
    enum Waiter {
        /// A client, by the number of its request.
        case client(UInt64)
        /// The leader's part of a `ForwardedCall`, by its number and attempt.
        case leader(UInt64, attempt: Int)
        /// A step of the `Publication`, by its number.
        case publication(step: Int)
        /// The writes that wait for the alarm NOSPACE.
        case admission
    }

    var pending: PendingRequests<Waiter>
    var admission = SpaceAdmission<UInt64>()
    /// Nil once the process serves clients.
    var startup: Startup?
    /// Requests that arrived while the process was suspended.
    var held: [UInt64] = []
    /// True if a check of the waiting proposals is in the event queue.
    var watchesBacklog = false

    /// - Parameter incarnation: the number of the member's current process.
    init(member: MemberID, incarnation: Int) {
        // These identities differ from those of proposals, which the simulation assigns.
        let identities = RequestIdentities(member: member, loop: 1, firstNumber: UInt64(incarnation) << 24)
        let backlog = ProposalBacklog(loopCount: 1, waitingBytes: ProposalBacklog.WaitingBytes())
        pending = PendingRequests(identities: identities, limits: Self.limits, backlog: backlog)
    }
}

/// Connects the event loop to the owners' inboxes.
struct OwnerPath: RequestPath {
    let driver: MemberDriver

    var storeHasRoom: Bool { !driver.core.store.isTailFull }
    var isStopping: Bool { false }
    var servesReadsLocally: Bool { driver.servesReadsAlone }

    func send(_ event: ReplicaEvent) -> Bool {
        guard driver.replicaInbox.count - driver.silentEvents < driver.options.replicaEventsMax else { return false }
        driver.deliver(event)
        return true
    }
}
