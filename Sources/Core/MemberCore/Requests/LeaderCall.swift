package import MartletPrimitives
package import MartletStateMachine

/// Routes one `LeaderRequest` from the member that received it to the leader. Decides which member to ask, when to
/// retry, and with which error to give up.
///
/// Run by the event loop of that member, and by the simulator.
package struct LeaderCall {
    /// The next thing to do.
    package enum Step: Equatable {
        /// This member leads, and handles the request itself.
        case answer
        /// Ask this member.
        case ask(MemberID)
        /// Ask again after `retryNanoseconds`.
        case retry
        /// Tell the client that the request has failed.
        case fail(RequestError)
        /// Tell the client the error that the leader returned.
        case failWithResponse
    }

    /// The reason why an attempt has failed.
    package enum Failure {
        /// The request was not sent: no leader is known, or there is no connection to it.
        case notSent
        /// The member that was asked does not lead, and has done nothing.
        case notLeader
        /// The connection broke, or time ran out. The leader may have executed the request.
        case connectionLost
        /// The leader refused the request.
        case refused

        /// Classifies an error that the asked member returned.
        package init(_ error: RequestError) {
            self = error == .notLeader || error == .noLeader ? .notLeader : .refused
        }
    }

    /// The time between two attempts, and between two checks of whether the member that was asked still leads.
    package static let retryNanoseconds: UInt64 = 50_000_000

    package let request: LeaderRequest
    /// The request's deadline, in nanoseconds of the caller's monotonic clock.
    package let deadline: UInt64

    package init(_ request: LeaderRequest, deadline: UInt64) {
        self.request = request
        self.deadline = deadline
    }

    /// Begins an attempt.
    ///
    /// - Parameter leader: the leader that this member knows; `.none` without one.
    package func attempt(leader: MemberID, own: MemberID, now: UInt64) -> Step {
        if leader == own { return .answer }
        return leader == .none ? next(after: .notSent, now: now) : .ask(leader)
    }

    /// The step after an attempt that has failed.
    package func next(after failure: Failure, now: UInt64) -> Step {
        guard now < deadline else { return .fail(.timeout) }
        switch failure {
        case .notSent, .notLeader: return .retry
        case .connectionLost: return isRepeatable ? .retry : .fail(.connectionLost)
        case .refused: return .failWithResponse
        }
    }

    /// Returns whether to abandon an attempt that has no response yet, and ask the new leader. The old leader may hang
    /// and keep its connection open.
    package func isObsolete(asked: MemberID, leader: MemberID) -> Bool { isRepeatable && asked != leader }

    /// Asking twice does no harm.
    private var isRepeatable: Bool { !request.changesMembers }
}
