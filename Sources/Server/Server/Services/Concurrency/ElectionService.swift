import MartletPrimitives
import MartletStateMachine
import MartletTransport
import MartletWire

/// `v3electionpb.Election`, built on the server's other services. Owner: the event loop.
struct ElectionService {
    private static let notLeader = RPCStatus(.unknown, "election: not leader")
    private static let noLeader = RPCStatus(.unknown, "election: no leader")
    private static let missingKey = RPCStatus(.unknown, "\"leader\" field must be provided")

    let dispatcher: any RPCDispatcher

    func campaign(_ call: RPCCall, _ message: UnsafeRawBufferPointer, in contest: Contest) {
        guard let request = try? CampaignRequest(decoding: message) else { return call.fail(RPCStatus(.malformed)) }
        // A candidate whose lease ends while it waits gets an error. etcd would report it as the leader.
        let attempt = ContestCall(
            call, name: request.name, value: request.value, lost: Self.notLeader, contest: contest,
            dispatcher: dispatcher)
        attempt.begin(lease: request.lease) { contender, entry, _ in
            let leader = LeaderKey(
                name: request.name, key: contender.key, revision: contender.createRevision, lease: contender.lease)
            return CampaignResponse(header: entry, leader: leader).encoded()
        }
    }

    func proclaim(_ call: RPCCall, _ message: UnsafeRawBufferPointer) {
        guard let request = try? ProclaimRequest(decoding: message) else { return call.fail(RPCStatus(.malformed)) }
        guard let leader = request.leader else { return call.fail(Self.missingKey) }

        let client = ServiceClient(for: call, dispatcher: dispatcher)
        client.lease(leader.lease) { result in
            let lease: Int64
            switch result {
            case .success(let value): lease = value
            case .failure(let status): return call.fail(status)
            }

            client.change(leader.key, createdAt: leader.revision, to: request.value, lease: lease) { result in
                call.end(
                    result.flatMap { change in
                        guard change.isDone else { return .failure(Self.notLeader) }
                        return .success(HeaderResponse(header: change.header).encoded())
                    })
            }
        }
    }

    /// Gives up the leadership. Also succeeds if the client no longer leads.
    func resign(_ call: RPCCall, _ message: UnsafeRawBufferPointer) {
        guard let request = try? ProclaimRequest(decoding: message) else { return call.fail(RPCStatus(.malformed)) }
        guard let leader = request.leader else { return call.fail(Self.missingKey) }
        let client = ServiceClient(for: call, dispatcher: dispatcher)
        client.change(leader.key, createdAt: leader.revision, to: nil, lease: 0) { result in
            call.end(result.map { HeaderResponse(header: $0.header).encoded() })
        }
    }

    func leader(_ call: RPCCall, _ message: UnsafeRawBufferPointer) {
        guard let request = try? CampaignRequest(decoding: message) else { return call.fail(RPCStatus(.malformed)) }
        ServiceClient(for: call, dispatcher: dispatcher).leader(KeyPrefix(request.name)) { result in
            call.end(result.flatMap { $0.response.map { .success($0) } ?? .failure(Self.noLeader) })
        }
    }

    func observe(_ call: RPCCall, as user: Principal?) -> any RPCStreamHandler {
        ObserveCall(call, client: ServiceClient(for: call, dispatcher: dispatcher), user: user)
    }
}

extension ServiceClient {
    /// The leader of an election at one revision.
    struct Leader {
        /// The revision of the response's header.
        let revision: Int64
        /// The key of the election's leader; nil if there is no leader.
        let key: Bytes?
        /// A `LeaderResponse`; nil without a leader.
        let response: Bytes?
    }

    /// Finds the oldest key of an election.
    ///
    /// - Parameter revision: a revision that this member has reached, or 0 for the cluster's current revision.
    func leader(
        _ prefix: KeyPrefix, at revision: Int64 = 0, then action: @escaping (Result<Leader, RPCStatus>) -> Void
    ) {
        prefix.withBytes { start, end in
            // The keys are sorted in ascending order (1) of their create revisions (2).
            let request = RangeRequestView(
                key: start, rangeEnd: end, limit: 1, revision: revision, sortOrder: 1, sortTarget: 2,
                serializable: revision > 0)
            unary(.range, request) { result in
                action(
                    result.map { response in
                        response.withUnsafeBytes { bytes in
                            guard let range = try? RangeResponseView(decoding: bytes) else {
                                invariantFailed("a malformed internal response")
                            }
                            let leader = range.keyValues.first
                            return Leader(
                                revision: range.header.revision, key: leader.map { Bytes(copying: $0.key) },
                                response: leader.map { LeaderResponse(header: range.header, keyValue: $0).encoded() })
                        }
                    })
            }
        }
    }
}
