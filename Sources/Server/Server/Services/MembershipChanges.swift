import MartletMemberCore
import MartletPeers
import MartletPrimitives
import MartletStateMachine
import MartletTransport
import MartletTransportSecurity
import NIOCore
import Synchronization

/// Changes the membership on the leader. `MembershipProposal` makes the decisions, and gets the state of the
/// connections from here.
///
/// Owner: the event loop.
final class MembershipChanges {
    /// The values of `--strict-reconfig-check`, `--max-learners`, `--heartbeat-interval` and `--initial-cluster-token`.
    struct Settings {
        let isStrict: Bool
        let learnersMax: Int
        let heartbeat: TimeAmount
        let clusterToken: String

        init(_ configuration: ServerConfiguration) {
            isStrict = configuration.strictReconfigCheck
            learnersMax = configuration.learnersMax
            heartbeat = .milliseconds(Int64(configuration.heartbeatMilliseconds))
            clusterToken = configuration.initialClusterToken
        }
    }

    private let requests: LoopRequests
    private let settings: Settings
    private let stateMachine: StateMachine
    private let status: MemberStatus
    private let peers: PeerNetwork
    private let metrics: ServerMetrics
    private let addresses: MembershipProposal.Addresses

    init(
        requests: LoopRequests, settings: Settings, stateMachine: StateMachine, status: MemberStatus,
        peers: PeerNetwork, metrics: ServerMetrics
    ) {
        self.requests = requests
        self.settings = settings
        self.stateMachine = stateMachine
        self.status = status
        self.peers = peers
        self.metrics = metrics

        addresses = MembershipProposal.Addresses(
            normalize: { text in
                guard let url = try? ServerURL(text), url.host != "" else { return nil }
                let isInterimSpelling = url.host != nil && text == AddressChange.interimSpelling(of: url.description)
                return isInterimSpelling ? text : url.description
            },
            makeIdentity: { urls in
                let token = settings.clusterToken + "\(WallClock.nanoseconds() / 1_000_000_000)"
                return ClusterIdentity.memberID(peerURLs: urls, token: token, sha1: Digest.sha1)
            })
    }

    private var raft: RaftStatus { status.raft }
    private var own: MemberID { stateMachine.identity.memberID }

    /// True if this member has applied its own removal, or has been told of it.
    var isRemoved: Bool { peers.hasHeardRemoval || stateMachine.published.withLock { $0.removed.contains(own) } }

    /// Checks and proposes a change. Reads the state linearizably first, because a leader with a slow disk can apply
    /// later than other members.
    func change(_ request: LeaderRequest, _ body: Bytes, then respond: @escaping (Result<Bytes, RequestError>) -> Void)
    {
        let action = request == .memberPromote ? countingPromotion(respond) : respond
        let proposal: MembershipProposal
        do throws(RequestError) {
            proposal = try MembershipProposal(request, decoding: body, addresses: addresses)
        } catch {
            return action(.failure(error))
        }

        requests.linearize { [self] error in
            if let error { return action(.failure(error)) }
            advance(proposal, then: action)
        }
    }

    /// See `MembershipProposal.refusalWithoutLeader`. Nil while there is a leader.
    func refusalWithoutLeader(_ request: LeaderRequest, _ body: Bytes) -> RequestError? {
        guard raft.leader.load(ordering: .relaxed) == 0 else { return nil }
        return try? MembershipProposal(request, decoding: body, addresses: addresses).refusalWithoutLeader(situation())
    }

    private func advance(_ proposal: MembershipProposal, then action: @escaping (Result<Bytes, RequestError>) -> Void) {
        var proposal = proposal
        switch proposal.next(isLeader: raft.leader.load(ordering: .relaxed) == own.rawValue, situation()) {
        case .propose(let change): requests.proposeChange(change, then: action)
        case .refuse(let error): action(.failure(error))
        case .checkAgain:
            let next = proposal
            requests.eventLoop.assumeIsolated().scheduleTask(in: settings.heartbeat * 2) { [self] in
                advance(next, then: action)
            }
        }
    }

    private func countingPromotion(
        _ action: @escaping (Result<Bytes, RequestError>) -> Void
    ) -> (Result<Bytes, RequestError>) -> Void {
        return { [metrics] result in
            switch result {
            case .success: metrics.learnerPromotions.add()
            case .failure(let error): metrics.learnerPromotionFailures.add(RPCStatus(error).message)
            }
            action(result)
        }
    }

    /// The cluster as this member sees it. Only a leader knows the progress of the others.
    func situation() -> MembershipChecks.Situation {
        var situation = MembershipChecks.Situation(
            stateMachine.published.withLock { $0.table }, own: own,
            lastIndex: LogIndex(raft.lastIndex.load(ordering: .relaxed)), match: raft.matchIndexes.withLock { $0 })
        situation.isStrict = settings.isStrict
        situation.learnersMax = settings.learnersMax

        let now = NIODeadline.now()
        for peer in peers.statuses() {
            guard let since = peer.activeSince else { continue }
            situation.noteConnection(with: peer.member, ageNanoseconds: UInt64(clamping: (now - since).nanoseconds))
        }

        situation.noteAbsent(raft.recoveringPeers.withLock { $0 })
        situation.noteAbsent(raft.peerRepairs.withLock { $0 }.keys)
        situation.noteStalled(status.stalledMembers(own: own))
        return situation
    }
}
