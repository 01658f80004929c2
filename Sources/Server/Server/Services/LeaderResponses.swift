import MartletIOInterfaces
import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
import MartletSystemIO
import Synchronization

/// Serves a `LeaderRequest` on the leader, whether a client of this member made it or another member forwarded it.
///
/// Owner: the event loop.
final class LeaderResponses {
    private let requests: LoopRequests
    private let leases: LeaseResponses
    private let membership: MembershipChanges
    private let headers: ResponseHeaders
    private let raft: RaftStatus
    private let applied: AppliedStatus
    private let clock = SystemClock()

    init(
        requests: LoopRequests, leases: LeaseResponses, membership: MembershipChanges, headers: ResponseHeaders,
        raft: RaftStatus, applied: AppliedStatus
    ) {
        self.requests = requests
        self.leases = leases
        self.membership = membership
        self.headers = headers
        self.raft = raft
        self.applied = applied
    }

    /// - Parameter action: called once, now or later on the same loop; with `.notLeader` when this member does not
    ///   lead.
    func respond(_ request: LeaderRequest, _ body: Bytes, then action: @escaping (Result<Bytes, RequestError>) -> Void)
    {
        if request.changesMembers { return membership.change(request, body, then: action) }

        do throws(RequestError) {
            try leases.begin(
                request, body, isCorrupt: applied.isCorrupt.load(ordering: .relaxed),
                isAlone: raft.servesReadsLocally.load(ordering: .relaxed), now: clock.now())
            requests.linearize { [self] error in
                if let error { return action(.failure(error)) }
                finish(request, body, then: action)
            }
        } catch {
            action(.failure(error))
        }
    }

    private func finish(_ request: LeaderRequest, _ body: Bytes, then action: (Result<Bytes, RequestError>) -> Void) {
        do throws(RequestError) {
            action(.success(try leases.finish(request, body, header: headers.current, now: clock.now())))
            if raft.servesReadsLocally.load(ordering: .relaxed), leases.needsReplica { requests.wakeReplica() }
        } catch {
            action(.failure(error))
        }
    }
}
