package import MartletEtcdAPI
import MartletTransport
import MartletWire
import NIOCore

/// The unary calls, one method each. All throw `ClientError` with the server's code and text.
extension EtcdClient {
    // MARK: KV

    package func range(_ request: Etcdserverpb_RangeRequest) async throws(ClientError) -> Etcdserverpb_RangeResponse {
        try await unary(.range, request, isRepeatable: true)
    }

    package func put(_ request: Etcdserverpb_PutRequest) async throws(ClientError) -> Etcdserverpb_PutResponse {
        try await unary(.put, request, isRepeatable: false)
    }

    package func deleteRange(
        _ request: Etcdserverpb_DeleteRangeRequest
    ) async throws(ClientError) -> Etcdserverpb_DeleteRangeResponse {
        try await unary(.deleteRange, request, isRepeatable: false)
    }

    /// A transaction. After UNAVAILABLE it is repeated only if all its operations read.
    package func txn(_ request: Etcdserverpb_TxnRequest) async throws(ClientError) -> Etcdserverpb_TxnResponse {
        let isRepeatable = (request.success + request.failure).allSatisfy { operation in
            if case .requestRange = operation.request { true } else { false }
        }
        return try await unary(.txn, request, isRepeatable: isRepeatable)
    }

    package func compact(
        _ request: Etcdserverpb_CompactionRequest
    ) async throws(ClientError) -> Etcdserverpb_CompactionResponse {
        try await unary(.compact, request, isRepeatable: false)
    }

    // MARK: Lease

    package func leaseGrant(
        _ request: Etcdserverpb_LeaseGrantRequest
    ) async throws(ClientError) -> Etcdserverpb_LeaseGrantResponse {
        try await unary(.leaseGrant, request, isRepeatable: false)
    }

    package func leaseRevoke(
        _ request: Etcdserverpb_LeaseRevokeRequest
    ) async throws(ClientError) -> Etcdserverpb_LeaseRevokeResponse {
        try await unary(.leaseRevoke, request, isRepeatable: false)
    }

    package func leaseTimeToLive(
        _ request: Etcdserverpb_LeaseTimeToLiveRequest
    ) async throws(ClientError) -> Etcdserverpb_LeaseTimeToLiveResponse {
        try await unary(.leaseTimeToLive, request, isRepeatable: true)
    }

    package func leaseLeases() async throws(ClientError) -> Etcdserverpb_LeaseLeasesResponse {
        try await unary(.leaseLeases, Etcdserverpb_LeaseLeasesRequest(), isRepeatable: true)
    }

    // MARK: Cluster

    package func memberList(isLinearizable: Bool = true) async throws(ClientError) -> Etcdserverpb_MemberListResponse {
        var request = Etcdserverpb_MemberListRequest()
        request.linearizable = isLinearizable
        return try await unary(.memberList, request, isRepeatable: true)
    }

    package func memberAdd(
        _ request: Etcdserverpb_MemberAddRequest
    ) async throws(ClientError) -> Etcdserverpb_MemberAddResponse {
        try await unary(.memberAdd, request, isRepeatable: false)
    }

    package func memberRemove(id: UInt64) async throws(ClientError) -> Etcdserverpb_MemberRemoveResponse {
        var request = Etcdserverpb_MemberRemoveRequest()
        request.id = id
        return try await unary(.memberRemove, request, isRepeatable: false)
    }

    package func memberUpdate(
        id: UInt64, peerURLs: [String]
    ) async throws(ClientError) -> Etcdserverpb_MemberUpdateResponse {
        var request = Etcdserverpb_MemberUpdateRequest()
        request.id = id
        request.peerUrls = peerURLs
        return try await unary(.memberUpdate, request, isRepeatable: false)
    }

    package func memberPromote(id: UInt64) async throws(ClientError) -> Etcdserverpb_MemberPromoteResponse {
        var request = Etcdserverpb_MemberPromoteRequest()
        request.id = id
        return try await unary(.memberPromote, request, isRepeatable: false)
    }

    // MARK: Maintenance

    package func status() async throws(ClientError) -> Etcdserverpb_StatusResponse {
        try await unary(.status, Etcdserverpb_StatusRequest(), isRepeatable: true)
    }

    package func alarm(_ request: Etcdserverpb_AlarmRequest) async throws(ClientError) -> Etcdserverpb_AlarmResponse {
        try await unary(.alarm, request, isRepeatable: request.action == .get)
    }

    package func defragment() async throws(ClientError) -> Etcdserverpb_DefragmentResponse {
        try await unary(.defragment, Etcdserverpb_DefragmentRequest(), isRepeatable: false)
    }

    /// The hash of all revisions up to `revision`; 0 stands for the latest revision.
    package func hashKV(revision: Int64 = 0) async throws(ClientError) -> Etcdserverpb_HashKVResponse {
        var request = Etcdserverpb_HashKVRequest()
        request.revision = revision
        return try await unary(.hashKV, request, isRepeatable: true)
    }

    package func downgrade(
        _ request: Etcdserverpb_DowngradeRequest
    ) async throws(ClientError) -> Etcdserverpb_DowngradeResponse {
        try await unary(.downgrade, request, isRepeatable: request.action == .validate)
    }

    package func moveLeader(to target: UInt64) async throws(ClientError) -> Etcdserverpb_MoveLeaderResponse {
        var request = Etcdserverpb_MoveLeaderRequest()
        request.targetID = target
        return try await unary(.moveLeader, request, isRepeatable: false)
    }
}
