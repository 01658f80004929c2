import FoundationEssentials
import MartletClient
import MartletEtcdAPI
package import MartletTransport
import MartletWire
import SwiftProtobuf

/// A method of the API, with its name in case files: `KV/Range`.
package struct Method: Sendable {
    package let name: String
    package let path: RPCPath
    package let isStream: Bool
    let encodeJSON: @Sendable (String) throws -> [UInt8]
    let decodeMessage: @Sendable ([UInt8]) throws -> Value

    /// Encodes a request. Throws if it names a field that the message does not have.
    package func encode(_ request: Value) throws -> [UInt8] {
        do { return try encodeJSON(request.json) } catch {
            throw SuiteError("\(name): \(request): \(error)")
        }
    }

    /// Decodes a response as a tree, with bytes fields decoded from base64.
    package func decode(_ message: [UInt8]) throws -> Value { try decodeMessage(message) }

    /// The method that a case file calls `name`.
    package static func named(_ name: String) throws -> Method {
        guard let method = all[name] else { throw SuiteError("there is no method \(name)") }
        return method
    }

    private init<Request: Message, Response: Message>(
        _ method: MartletWire.RPCMethod, _ request: Request.Type, _ response: Response.Type
    ) {
        let description = method.description
        let service = "\(description.service)".split(separator: ".").last ?? ""
        self.init(
            "\(service)/\(description.name)", RPCPath(method), request, response,
            isStream: description.streaming != .unary)
    }

    private init<Request: Message, Response: Message>(
        _ name: String, _ path: RPCPath, _: Request.Type, _: Response.Type, isStream: Bool = false
    ) {
        self.name = name
        self.path = path
        self.isStream = isStream
        encodeJSON = { text in try Request(jsonString: text).serializedBytes() }
        decodeMessage = { bytes in
            var options = JSONEncodingOptions()
            options.preserveProtoFieldNames = true
            options.alwaysPrintInt64sAsNumbers = true
            let response = try Response(serializedBytes: bytes)
            let json: [UInt8] = try response.jsonUTF8Bytes(options: options)
            return Method.withBytes(try Value(json: json), field: nil, method: name)
        }
    }

    /// Decodes the base64 text of bytes fields.
    static func withBytes(_ value: Value, field: String?, method: String) -> Value {
        switch value {
        case .text(let text) where FieldKind(field, method: method) != .plain:
            return .bytes(Value.decode(base64: text))
        case .list(let items): return .list(items.map { withBytes($0, field: field, method: method) })
        case .map(let fields):
            return .map(
                fields.map { .init(name: $0.name, value: withBytes($0.value, field: $0.name, method: method)) })
        default: return value
        }
    }

    private static let all: [String: Method] = {
        var methods: [Method] = [
            Method(.range, Etcdserverpb_RangeRequest.self, Etcdserverpb_RangeResponse.self),
            Method(.rangeStream, Etcdserverpb_RangeRequest.self, Etcdserverpb_RangeStreamResponse.self),
            Method(.put, Etcdserverpb_PutRequest.self, Etcdserverpb_PutResponse.self),
            Method(.deleteRange, Etcdserverpb_DeleteRangeRequest.self, Etcdserverpb_DeleteRangeResponse.self),
            Method(.txn, Etcdserverpb_TxnRequest.self, Etcdserverpb_TxnResponse.self),
            Method(.compact, Etcdserverpb_CompactionRequest.self, Etcdserverpb_CompactionResponse.self),
            Method(.watch, Etcdserverpb_WatchRequest.self, Etcdserverpb_WatchResponse.self),
            Method(.leaseGrant, Etcdserverpb_LeaseGrantRequest.self, Etcdserverpb_LeaseGrantResponse.self),
            Method(.leaseRevoke, Etcdserverpb_LeaseRevokeRequest.self, Etcdserverpb_LeaseRevokeResponse.self),
            Method(.leaseKeepAlive, Etcdserverpb_LeaseKeepAliveRequest.self, Etcdserverpb_LeaseKeepAliveResponse.self),
            Method(
                .leaseTimeToLive, Etcdserverpb_LeaseTimeToLiveRequest.self, Etcdserverpb_LeaseTimeToLiveResponse.self),
            Method(.leaseLeases, Etcdserverpb_LeaseLeasesRequest.self, Etcdserverpb_LeaseLeasesResponse.self),
            Method(.memberAdd, Etcdserverpb_MemberAddRequest.self, Etcdserverpb_MemberAddResponse.self),
            Method(.memberRemove, Etcdserverpb_MemberRemoveRequest.self, Etcdserverpb_MemberRemoveResponse.self),
            Method(.memberUpdate, Etcdserverpb_MemberUpdateRequest.self, Etcdserverpb_MemberUpdateResponse.self),
            Method(.memberList, Etcdserverpb_MemberListRequest.self, Etcdserverpb_MemberListResponse.self),
            Method(.memberPromote, Etcdserverpb_MemberPromoteRequest.self, Etcdserverpb_MemberPromoteResponse.self),
            Method(.alarm, Etcdserverpb_AlarmRequest.self, Etcdserverpb_AlarmResponse.self),
            Method(.status, Etcdserverpb_StatusRequest.self, Etcdserverpb_StatusResponse.self),
            Method(.defragment, Etcdserverpb_DefragmentRequest.self, Etcdserverpb_DefragmentResponse.self),
            Method(.hash, Etcdserverpb_HashRequest.self, Etcdserverpb_HashResponse.self),
            Method(.hashKV, Etcdserverpb_HashKVRequest.self, Etcdserverpb_HashKVResponse.self),
            Method(.snapshot, Etcdserverpb_SnapshotRequest.self, Etcdserverpb_SnapshotResponse.self),
            Method(.moveLeader, Etcdserverpb_MoveLeaderRequest.self, Etcdserverpb_MoveLeaderResponse.self),
            Method(.downgrade, Etcdserverpb_DowngradeRequest.self, Etcdserverpb_DowngradeResponse.self),
            Method(.authEnable, Etcdserverpb_AuthEnableRequest.self, Etcdserverpb_AuthEnableResponse.self),
            Method(.authDisable, Etcdserverpb_AuthDisableRequest.self, Etcdserverpb_AuthDisableResponse.self),
            Method(.authStatus, Etcdserverpb_AuthStatusRequest.self, Etcdserverpb_AuthStatusResponse.self),
            Method(.authenticate, Etcdserverpb_AuthenticateRequest.self, Etcdserverpb_AuthenticateResponse.self),
            Method(.authUserAdd, Etcdserverpb_AuthUserAddRequest.self, Etcdserverpb_AuthUserAddResponse.self),
            Method(.authUserGet, Etcdserverpb_AuthUserGetRequest.self, Etcdserverpb_AuthUserGetResponse.self),
            Method(.authUserList, Etcdserverpb_AuthUserListRequest.self, Etcdserverpb_AuthUserListResponse.self),
            Method(.authUserDelete, Etcdserverpb_AuthUserDeleteRequest.self, Etcdserverpb_AuthUserDeleteResponse.self),
            Method(
                .authUserChangePassword, Etcdserverpb_AuthUserChangePasswordRequest.self,
                Etcdserverpb_AuthUserChangePasswordResponse.self),
            Method(
                .authUserGrantRole, Etcdserverpb_AuthUserGrantRoleRequest.self,
                Etcdserverpb_AuthUserGrantRoleResponse.self),
            Method(
                .authUserRevokeRole, Etcdserverpb_AuthUserRevokeRoleRequest.self,
                Etcdserverpb_AuthUserRevokeRoleResponse.self),
            Method(.authRoleAdd, Etcdserverpb_AuthRoleAddRequest.self, Etcdserverpb_AuthRoleAddResponse.self),
            Method(.authRoleGet, Etcdserverpb_AuthRoleGetRequest.self, Etcdserverpb_AuthRoleGetResponse.self),
            Method(.authRoleList, Etcdserverpb_AuthRoleListRequest.self, Etcdserverpb_AuthRoleListResponse.self),
            Method(.authRoleDelete, Etcdserverpb_AuthRoleDeleteRequest.self, Etcdserverpb_AuthRoleDeleteResponse.self),
            Method(
                .authRoleGrantPermission, Etcdserverpb_AuthRoleGrantPermissionRequest.self,
                Etcdserverpb_AuthRoleGrantPermissionResponse.self),
            Method(
                .authRoleRevokePermission, Etcdserverpb_AuthRoleRevokePermissionRequest.self,
                Etcdserverpb_AuthRoleRevokePermissionResponse.self),
            Method(.lock, V3lockpb_LockRequest.self, V3lockpb_LockResponse.self),
            Method(.unlock, V3lockpb_UnlockRequest.self, V3lockpb_UnlockResponse.self),
            Method(.electionCampaign, V3electionpb_CampaignRequest.self, V3electionpb_CampaignResponse.self),
            Method(.electionProclaim, V3electionpb_ProclaimRequest.self, V3electionpb_ProclaimResponse.self),
            Method(.electionLeader, V3electionpb_LeaderRequest.self, V3electionpb_LeaderResponse.self),
            Method(.electionObserve, V3electionpb_LeaderRequest.self, V3electionpb_LeaderResponse.self),
            Method(.electionResign, V3electionpb_ResignRequest.self, V3electionpb_ResignResponse.self),
            Method(.healthCheck, Grpc_Health_V1_HealthCheckRequest.self, Grpc_Health_V1_HealthCheckResponse.self),
            Method(.healthWatch, Grpc_Health_V1_HealthCheckRequest.self, Grpc_Health_V1_HealthCheckResponse.self),
        ]
        // Methods that no server implements.
        methods += ["/etcdserverpb.KV/NoSuchMethod", "/etcdserverpb.NoSuchService/Range"].map { path in
            Method(
                String(path.split(separator: ".")[1]), RPCPath(immortal: path), Etcdserverpb_RangeRequest.self,
                Etcdserverpb_RangeResponse.self)
        }
        return Dictionary(uniqueKeysWithValues: methods.map { ($0.name, $0) })
    }()
}

extension Value {
    static func decode(base64 text: String) -> [UInt8] {
        Array(Data(base64Encoded: text) ?? Data())
    }
}
