import FoundationEssentials
import MartletClient
import MartletEtcdAPI
import MartletTransport
import MartletWire
import SwiftProtobuf
import Synchronization

/// How much of a store a case may change.
package enum StoreAccess: Sendable {
    /// The store may contain other clients' data. A case changes only the keys under its prefix, and its own leases.
    case shared
    /// The store has no keys from other clients, and no other client uses it. A case may change everything except
    /// users, roles and leases that it has not created.
    case exclusive
    /// The suite has started the server, so a case may change everything.
    case owned
}

/// Checks each request of one case before it is sent, so that a case with wrong `needs` cannot harm a store. It does
/// not rely on the server to reject an invalid request, because the server may be broken. Any task may use it.
final class RequestGuard: Sendable {
    enum Decision: Equatable {
        case allowed
        case refused
        /// The request names a lease that is not the case's. It is harmless only if that lease does not exist.
        case allowedIfMissing(lease: Int64)
    }

    private struct State {
        var leases: Set<Int64> = []
        var refusal: String?
        var isClosed = false
    }

    let access: StoreAccess
    private let prefix: String
    private let state = Mutex(State())

    init(_ access: StoreAccess, prefix: String) {
        self.access = access
        self.prefix = prefix
    }

    /// The leases that the server has granted to the case.
    var leases: Set<Int64> { state.withLock { $0.leases } }
    /// The reason for the first refusal. It is kept here, because a case may ignore the error of a call.
    var refusal: String? { state.withLock { $0.refusal } }
    /// True once the case is over. Tasks that it has left behind must not disturb the next case.
    var isClosed: Bool { state.withLock { $0.isClosed } }

    func close() { state.withLock { $0.isClosed = true } }

    /// Records that a request was not sent, and returns the error for its caller.
    func refuse(_ request: String) -> RPCStatus {
        let reason = "could change data that is not its own, so the suite did not send \(request)"
        state.withLock { $0.refusal = $0.refusal ?? reason }
        return RPCStatus(.aborted, reason)
    }

    /// Records the lease that a successful call has created, if there is one.
    func observe(_ method: Method, request: Payload, response: Payload) {
        guard let lease = try? grantedLease(method, request, response) else { return }
        state.withLock { _ = $0.leases.insert(lease) }
    }

    func decide(_ method: Method, _ request: Payload) -> Decision {
        guard access != .owned, let rpc = method.rpc else { return .allowed }

        // A write that cannot be decoded here might still mean something to the server.
        return (try? decide(rpc: rpc, request)) ?? .refused
    }

    func decide(_ request: HTTPClient.Request) -> Decision {
        let body = request.body ?? []
        if access == .owned || ["GET", "HEAD", "OPTIONS"].contains(request.method) { return .allowed }
        if let method = Method(gatewayTarget: request.target) { return decide(method, .json(body)) }

        let hasArguments = request.target.contains("?") || !(body.isEmpty || body == Array("{}".utf8))
        return allowed(if: request.method == "POST" && !hasArguments)
    }

    private func decide(rpc: MartletWire.RPCMethod, _ request: Payload) throws -> Decision {
        switch rpc {
        case .range, .rangeStream, .watch, .leaseGrant, .leaseTimeToLive, .leaseLeases, .memberList, .status, .hash,
            .hashKV, .snapshot, .authStatus, .authenticate, .authUserGet, .authUserList, .authRoleGet, .authRoleList,
            .electionLeader, .electionObserve, .healthCheck, .healthWatch:
            return .allowed

        case .put: return allowed(if: mayWrite(try request.decode(Etcdserverpb_PutRequest.self).key))
        case .deleteRange: return allowed(if: mayDelete(try request.decode(Etcdserverpb_DeleteRangeRequest.self)))
        case .txn: return allowed(if: mayRun(try request.decode(Etcdserverpb_TxnRequest.self)))

        case .leaseRevoke: return decide(lease: try request.decode(Etcdserverpb_LeaseRevokeRequest.self).id)
        case .leaseKeepAlive: return decide(lease: try request.decode(Etcdserverpb_LeaseKeepAliveRequest.self).id)

        case .lock:
            let lock = try request.decode(V3lockpb_LockRequest.self)
            return mayWrite(lock.name + "/".utf8) ? decide(lease: lock.lease) : .refused
        case .electionCampaign:
            let campaign = try request.decode(V3electionpb_CampaignRequest.self)
            return mayWrite(campaign.name + "/".utf8) ? decide(lease: campaign.lease) : .refused
        case .unlock: return allowed(if: mayWrite(try request.decode(V3lockpb_UnlockRequest.self).key))
        case .electionProclaim:
            return allowed(if: mayWrite(try request.decode(V3electionpb_ProclaimRequest.self).leader.key))
        case .electionResign:
            return allowed(if: mayWrite(try request.decode(V3electionpb_ResignRequest.self).leader.key))

        case .alarm:
            let action = try request.decode(Etcdserverpb_AlarmRequest.self).action
            return allowed(if: action == .get || access == .exclusive)
        case .downgrade:
            let action = try request.decode(Etcdserverpb_DowngradeRequest.self).action
            return allowed(if: action == .validate || access == .exclusive)
        case .compact, .defragment, .moveLeader, .memberAdd, .memberRemove, .memberUpdate, .memberPromote:
            return allowed(if: access == .exclusive)

        // Changes to users and roles are refused, and so is any method that is added to the API later.
        default: return .refused
        }
    }

    private func allowed(if isHarmless: Bool) -> Decision { isHarmless ? .allowed : .refused }

    private func decide(lease: Int64) -> Decision {
        lease == 0 || leases.contains(lease) ? .allowed : .allowedIfMissing(lease: lease)
    }

    /// The empty key belongs to nobody, because the API has no such key.
    private func mayWrite(_ key: Data) -> Bool { access == .exclusive || key.isEmpty || key.starts(with: prefix.utf8) }

    private func mayDelete(_ request: Etcdserverpb_DeleteRangeRequest) -> Bool {
        if access == .exclusive || request.rangeEnd.isEmpty { return mayWrite(request.key) }

        let endsWithinPrefix = request.rangeEnd.starts(with: prefix.utf8) || request.rangeEnd == Data(prefixEnd(prefix))
        return request.key.starts(with: prefix.utf8) && endsWithinPrefix
    }

    private func mayRun(_ txn: Etcdserverpb_TxnRequest) -> Bool {
        (txn.success + txn.failure).allSatisfy { operation in
            switch operation.request {
            case .requestPut(let put): mayWrite(put.key)
            case .requestDeleteRange(let delete): mayDelete(delete)
            case .requestTxn(let nested): mayRun(nested)
            case .requestRange, nil: true
            }
        }
    }

    private func grantedLease(_ method: Method, _ request: Payload, _ response: Payload) throws -> Int64? {
        switch method.rpc {
        case .leaseGrant: return try response.decode(Etcdserverpb_LeaseGrantResponse.self).id

        // Without a lease in the request, the server grants one. A lock's key ends in its hexadecimal ID.
        case .lock where try request.decode(V3lockpb_LockRequest.self).lease == 0:
            let key = String(decoding: try response.decode(V3lockpb_LockResponse.self).key, as: UTF8.self)
            return key.split(separator: "/").last.flatMap { Int64($0, radix: 16) }
        case .electionCampaign where try request.decode(V3electionpb_CampaignRequest.self).lease == 0:
            return try response.decode(V3electionpb_CampaignResponse.self).leader.lease

        default: return nil
        }
    }
}

/// An encoded message, of gRPC or of the JSON gateway.
enum Payload {
    case protobuf([UInt8])
    case json([UInt8])

    func decode<Decoded: Message>(_: Decoded.Type) throws -> Decoded {
        switch self {
        case .protobuf(let bytes): return try Decoded(serializedBytes: bytes)
        case .json(let bytes):
            var options = JSONDecodingOptions()
            options.ignoreUnknownFields = true
            return bytes.isEmpty ? Decoded() : try Decoded(jsonUTF8Bytes: bytes, options: options)
        }
    }
}
